package iceberg

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"sort"

	"github.com/apache/arrow-go/v18/arrow/decimal128"
	ice "github.com/apache/iceberg-go"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// keySet is an immutable set of encoded keys.
type keySet struct {
	sorted rowkey.Column
	filter []uint64 // a blocked Bloom filter with two bits for each key; most probes miss
}

func newKeySet(sorted rowkey.Column) keySet {
	s := keySet{sorted, make([]uint64, 1<<bits.Len(uint(sorted.Len()/4)))}
	for _, hash := range rowkey.Hash(sorted, nil) {
		word, mask := s.bitsOf(hash)
		*word |= mask
	}
	return s
}

func (s keySet) bitsOf(hash uint64) (word *uint64, mask uint64) {
	return &s.filter[(hash>>12)&uint64(len(s.filter)-1)], 1<<(hash&63) | 1<<(hash>>6&63)
}

func (s keySet) bytes() int64 {
	return int64(len(s.sorted.Bytes) + 4*len(s.sorted.Offsets) + 8*len(s.filter))
}

// ceiling returns the least key that is not less than key, or nil.
func (s keySet) ceiling(key []byte) []byte {
	i := sort.Search(s.sorted.Len(), func(i int) bool { return bytes.Compare(s.sorted.At(i), key) >= 0 })
	if i == s.sorted.Len() {
		return nil
	}
	return s.sorted.At(i)
}

// probe calls found with the index of each of the keys that is in the set.
func (s keySet) probe(keys rowkey.Column, hashes []uint64, found func(i int)) {
	for i, hash := range hashes {
		if word, mask := s.bitsOf(hash); *word&mask == mask && bytes.Equal(s.ceiling(keys.At(i)), keys.At(i)) {
			found(i)
		}
	}
}

// overlaps reports whether a file may have one of the keys, judging by the bounds of their first field.
func (s keySet) overlaps(f ice.DataFile, first ice.NestedField) bool {
	lower := encodeBound(first.Type, f.LowerBoundValues()[first.ID])
	upper := encodeBound(first.Type, f.UpperBoundValues()[first.ID])
	if lower == nil || upper == nil || s.sorted.Len() == 0 || bytes.HasPrefix(s.sorted.At(0), rowkey.AppendNull(nil)) {
		return s.sorted.Len() > 0
	}
	key := s.ceiling(lower)
	return key != nil && (bytes.Compare(key, upper) <= 0 || bytes.HasPrefix(key, upper))
}

// encodeBound converts a bound in a manifest to a key field. It returns nil if there is none, or for a type
// that is rare in keys.
func encodeBound(t ice.Type, bound []byte) []byte {
	if bound == nil {
		return nil
	}
	switch t.(type) {
	case ice.StringType, ice.BinaryType, ice.UUIDType:
		return rowkey.AppendString(nil, bound)
	case ice.DecimalType: // it is big-endian, in two's complement
		if len(bound) == 0 || len(bound) > 16 {
			return nil
		}
		full := append(bytes.Repeat([]byte{byte(int8(bound[0]) >> 7)}, 16-len(bound)), bound...)
		high, low := binary.BigEndian.Uint64(full), binary.BigEndian.Uint64(full[8:])
		return rowkey.AppendDecimal(nil, decimal128.New(int64(high), low))
	case ice.Int32Type, ice.Int64Type, ice.DateType, ice.TimestampType, ice.TimestampTzType:
		// It is little-endian, and shorter if the column has been widened since.
		var v int64
		for i, b := range bound {
			v |= int64(b) << (8 * i)
		}
		if unused := 64 - 8*len(bound); unused == 0 || unused == 32 {
			return rowkey.AppendInt64(nil, v<<unused>>unused)
		}
	}
	return nil
}
