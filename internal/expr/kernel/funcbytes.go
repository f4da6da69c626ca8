package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"math/bits"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
)

func digestFunction(newHash func() hash.Hash) function {
	return rowFunction(types.Binary, func(a arguments) (string, error) {
		h := newHash()
		h.Write([]byte(a.str(0)))
		return string(h.Sum(nil)), nil
	}, binaryParam)
}

// checkIndex checks argument 1, which counts from 0.
func checkIndex(a arguments, count int, unit string) error {
	if a.int(1) < 0 || a.int(1) >= count {
		return sqlstate.ArraySubscript.Errorf("the index %d is out of range for %d %s: the first is 0",
			a.int64(1), count, unit)
	}
	return nil
}

func byteAt(a arguments) (int64, error) {
	s := a.str(0)
	if err := checkIndex(a, len(s), "bytes"); err != nil {
		return 0, err
	}
	return int64(s[a.int(1)]), nil
}

func withByte(a arguments) (string, error) {
	b := []byte(a.str(0))
	if err := checkIndex(a, len(b), "bytes"); err != nil {
		return "", err
	}
	b[a.int(1)] = byte(a.int64(2))
	return string(b), nil
}

// bitAt counts from the least significant bit of the first byte.
func bitAt(a arguments) (int64, error) {
	s, i := a.str(0), a.int(1)
	if err := checkIndex(a, 8*len(s), "bits"); err != nil {
		return 0, err
	}
	return int64(s[i/8] >> (i % 8) & 1), nil
}

func withBit(a arguments) (string, error) {
	b, i, bit := []byte(a.str(0)), a.int(1), a.int64(2)
	if err := checkIndex(a, 8*len(b), "bits"); err != nil {
		return "", err
	}
	if bit != 0 && bit != 1 {
		return "", sqlstate.InvalidParameter.Errorf("a bit must be 0 or 1, not %d", bit)
	}
	b[i/8] = b[i/8]&^(1<<(i%8)) | byte(bit)<<(i%8)
	return string(b), nil
}

func countBits(a arguments) (count int64, err error) {
	for _, b := range []byte(a.str(0)) {
		count += int64(bits.OnesCount8(b))
	}
	return count, nil
}

// rowDigestOf compiles plan.Digest.
func rowDigestOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	for k, t := range argTypes {
		args[k] = verbatim(args[k], t)
	}
	return &rowwise{args, 0, types.Bytes, func(r *rowCall) error {
		start := len(r.dst)
		for k, t := range argTypes {
			length := -1 // The lengths separate the values.
			if !r.null(k) {
				length = -len(r.dst)
				r.dst = types.Describe(t).Format(r.dst, t, r.value(k, t))
				length += len(r.dst)
			}
			r.dst = binary.BigEndian.AppendUint32(r.dst, uint32(length))
		}
		sum := sha256.Sum256(r.dst[start:])
		r.dst = hex.AppendEncode(r.dst[:start], sum[:16])
		return nil
	}}, types.String, nil
}
