package rowstore

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// fingerprintBytes is the size of a hashed fingerprint. A blind write cannot detect a collision, so the
// hash has 128 bits.
const fingerprintBytes = 16

// FingerprintTerm names the term of a table whose suffixes are fingerprints. An edit may remove it.
const FingerprintTerm = "suffix"

// Fingerprinted returns that term.
func Fingerprinted() *pb.Term { return &pb.Term{Name: FingerprintTerm, Value: "fingerprint"} }

// AppendFingerprint appends between 1 and 16 bytes that identify a row of the bound batch: equal rows have
// equal fingerprints, and other rows do not. The time counts as a part of the row; pass 0 to ignore it.
//
// A short row is its own fingerprint, which compresses better than a hash. Fingerprints are stored, so
// this function must not change. They follow the order of the stored columns, not that of the fields.
func (s *Rows) AppendFingerprint(dst []byte, row int32, time int64) []byte {
	start := len(dst)
	dst = appendCompact(dst, uint64(time), false)
	for i := range s.in.words {
		w := &s.in.words[i]
		if w.isNull(row) {
			dst = appendCompact(dst, 0, w.nullable)
		} else {
			dst = appendCompact(dst, w.canonical(w.values[row]), false)
		}
	}
	if len(s.in.strings) > 0 {
		from, n := len(dst), s.in.stringsSize(row)
		dst = slices.Grow(dst, n)[:from+n]
		s.in.encodeStrings(dst[from:], row)
	}
	return shorten(dst, start)
}

// appendCompact appends 0 for a null. Otherwise it appends one more than the number of significant bytes, and
// these bytes. Ascending integers, such as ids, thus have ascending fingerprints.
func appendCompact(dst []byte, v uint64, null bool) []byte {
	if null {
		return append(dst, 0)
	}
	n := (bits.Len64(v) + 7) / 8
	dst = binary.BigEndian.AppendUint64(append(dst, byte(n+1)), v<<(8*(8-n)))
	return dst[:len(dst)-8+n]
}

// shorten replaces dst[start:] by its hash, unless it is shorter than that.
func shorten(dst []byte, start int) []byte {
	if len(dst)-start < fingerprintBytes {
		return dst
	}
	hash := xxh3.Hash128(dst[start:]).Bytes()
	return append(dst[:start], hash[:]...)
}
