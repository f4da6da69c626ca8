package rowkey

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// DictionaryEncoder encodes keys that consist of one dictionary-encoded string column. It encodes
// and hashes each entry once, and caches the results while batches share the dictionary. It is not
// safe for concurrent use.
type DictionaryEncoder struct {
	source arrow.ArrayData // identifies the cached dictionary
	keys   Column          // one key per entry, then the null key, then padding
	hashes []uint64
	width  int         // the common key length if it is at most 8; otherwise 0
	narrow []narrowKey // the keys, if width is set
}

// narrowKey stores a key of up to 8 bytes next to its hash, in the same cache line.
type narrowKey struct{ hash, bytes uint64 }

// shortKey is the size of the fixed-length copy that replaces a call to memmove for short keys.
const shortKey = 16

// Encode sets dst to the keys of the rows and returns their hashes, reusing dst and hashes.
func (t *DictionaryEncoder) Encode(e *Encoder, rows *array.Dictionary, dst *Column, hashes []uint64) []uint64 {
	if of := rows.Dictionary(); t.source != of.Data() {
		e.Encode([]arrow.Array{of}, of.Len(), &t.keys)
		t.width = t.keys.Width()
		t.keys.Bytes = AppendNull(t.keys.Bytes)
		t.keys.Offsets = append(t.keys.Offsets, int32(len(t.keys.Bytes)))
		t.source, t.hashes = of.Data(), Hash(t.keys, t.hashes[:0])
		t.keys.Bytes = append(t.keys.Bytes, make([]byte, shortKey)...)
		t.findNarrow()
	}
	of := DictionaryIndices(rows)
	if rows.NullN() == 0 && t.width > 0 {
		return t.pickNarrow(of, dst, hashes)
	}
	return t.pick(of, dst, hashes)
}

// DictionaryIndices returns the dictionary index of each row. Null rows get the index after the
// last entry. The result must not be modified.
func DictionaryIndices(rows *array.Dictionary) []int32 {
	numbers := rows.Indices().(*array.Int32).Int32Values()
	if rows.NullN() == 0 {
		return numbers
	}
	out := make([]int32, len(numbers))
	for i := range out {
		out[i] = numbers[i]
		if rows.IsNull(i) {
			out[i] = int32(rows.Dictionary().Len())
		}
	}
	return out
}

func (t *DictionaryEncoder) findNarrow() {
	t.narrow = t.narrow[:0]
	if t.width > 8 {
		t.width = 0
	}
	for i := 0; i < len(t.hashes)-1 && t.width > 0; i++ {
		t.narrow = append(t.narrow, narrowKey{t.hashes[i], binary.LittleEndian.Uint64(t.keys.Bytes[i*t.width:])})
	}
}

// pickNarrow is the fast path of pick that writes each key as one word.
func (t *DictionaryEncoder) pickNarrow(of []int32, dst *Column, hashes []uint64) []uint64 {
	dst.resize(len(of), t.width)
	if cap(dst.Bytes) < len(dst.Bytes)+8 {
		dst.Bytes = uncleared.Make(len(dst.Bytes) + 8)[:len(dst.Bytes)]
	}
	if cap(hashes) < len(of) {
		hashes = uncleared.WithCap[uint64](len(of))
	}
	hashes = hashes[:len(of)]
	b := dst.Bytes[:len(dst.Bytes)+8]
	for i, x := range of {
		k := &t.narrow[x]
		hashes[i] = k.hash
		binary.LittleEndian.PutUint64(b, k.bytes)
		b = b[t.width:]
	}
	return hashes
}

// pick sets dst to the cached keys at the given indices, and returns their hashes.
func (t *DictionaryEncoder) pick(of []int32, dst *Column, hashes []uint64) []uint64 {
	if cap(hashes) < len(of) {
		hashes = uncleared.WithCap[uint64](len(of))
	}
	if cap(dst.Offsets) < len(of)+1 {
		dst.Offsets = uncleared.WithCap[int32](len(of) + 1)
	}
	hashes, dst.Offsets = hashes[:len(of)], dst.Offsets[:len(of)+1]
	at := int32(0)
	for i, x := range of {
		hashes[i], dst.Offsets[i] = t.hashes[x], at
		at += t.keys.Offsets[x+1] - t.keys.Offsets[x]
	}
	dst.Offsets[len(of)] = at
	if cap(dst.Bytes) < int(at)+shortKey {
		dst.Bytes = uncleared.Make(int(at) + shortKey)
	}
	b := dst.Bytes[:int(at)+shortKey]
	for i, x := range of {
		key, to := t.keys.Bytes[t.keys.Offsets[x]:], b[dst.Offsets[i]:]
		*(*[shortKey]byte)(to) = *(*[shortKey]byte)(key)
		if n := t.keys.Offsets[x+1] - t.keys.Offsets[x]; n > shortKey {
			copy(to[shortKey:n], key[shortKey:n])
		}
	}
	dst.Bytes = b[:at]
	return hashes
}
