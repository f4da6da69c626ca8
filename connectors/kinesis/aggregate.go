package kinesis

import (
	"bytes"
	"crypto/md5"
	"math/big"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// message is one user record.
type message struct {
	key  string
	data []byte
}

// aggregateMagic starts an aggregated record of the Kinesis Producer Library (KPL). A Protobuf
// message and its MD5 checksum follow.
var aggregateMagic = []byte{0xF3, 0x89, 0x9A, 0xC2}

// hashRange is a shard's inclusive range of hash keys.
type hashRange struct{ from, to [16]byte }

func parseRange(text string) (r hashRange, err error) {
	from, to, ok := strings.Cut(text, "-")
	for _, end := range []struct {
		text string
		to   *[16]byte
	}{{from, &r.from}, {to, &r.to}} {
		n, valid := new(big.Int).SetString(end.text, 10)
		if !ok || !valid || n.Sign() < 0 || n.BitLen() > 128 {
			return r, invalid("the version of the shard has no range of hash keys: %q", text)
		}
		n.FillBytes(end.to[:])
	}
	return r, nil
}

func (r hashRange) contains(hash [16]byte) bool {
	return bytes.Compare(r.from[:], hash[:]) <= 0 && bytes.Compare(hash[:], r.to[:]) <= 0
}

// deaggregate appends a record's messages to out. A plain record is one message.
//
// After a reshard, an aggregated record may hold messages outside the shard's range. The KPL
// resends such messages, so they are dropped here.
func deaggregate(out []message, key string, data []byte, shard hashRange) []message {
	body, packed := bytes.CutPrefix(data, aggregateMagic)
	if !packed || len(body) < md5.Size {
		return append(out, message{key, data})
	}
	body, sum := body[:len(body)-md5.Size], body[len(body)-md5.Size:]
	if md5.Sum(body) != [md5.Size]byte(sum) {
		return append(out, message{key, data})
	}
	// The envelope has a table of partition keys, a table of explicit hash keys, and the messages.
	var keys, hashes []string
	var records [][]byte
	if !fields(body, func(number protowire.Number, value []byte, _ uint64) {
		switch number {
		case 1:
			keys = append(keys, string(value))
		case 2:
			hashes = append(hashes, string(value))
		case 3:
			records = append(records, value)
		}
	}) {
		return append(out, message{key, data})
	}
	// Each message refers to the tables by index.
	for _, r := range records {
		m, keyAt, hashAt := message{}, uint64(0), -1
		if !fields(r, func(number protowire.Number, value []byte, n uint64) {
			switch number {
			case 1:
				keyAt = n
			case 2:
				hashAt = int(n)
			case 3:
				m.data = value
			}
		}) || keyAt >= uint64(len(keys)) || hashAt >= len(hashes) {
			return append(out, message{key, data})
		}
		m.key = keys[keyAt]
		hash := md5.Sum([]byte(m.key))
		if hashAt >= 0 {
			if n, ok := new(big.Int).SetString(hashes[hashAt], 10); ok && n.Sign() >= 0 && n.BitLen() <= 128 {
				n.FillBytes(hash[:])
			}
		}
		if shard.contains(hash) {
			out = append(out, m)
		}
	}
	return out
}

// fields calls f for each bytes or varint field, and reports whether the Protobuf message is valid.
func fields(b []byte, f func(protowire.Number, []byte, uint64)) bool {
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return false
		}
		b = b[n:]
		switch kind {
		case protowire.BytesType:
			v, size := protowire.ConsumeBytes(b)
			if size < 0 {
				return false
			}
			f(number, v, 0)
			n = size
		case protowire.VarintType:
			v, size := protowire.ConsumeVarint(b)
			if size < 0 {
				return false
			}
			f(number, nil, v)
			n = size
		default:
			if n = protowire.ConsumeFieldValue(number, kind, b); n < 0 {
				return false
			}
		}
		b = b[n:]
	}
	return true
}
