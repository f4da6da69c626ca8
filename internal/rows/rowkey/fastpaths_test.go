package rowkey

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// mixedColumns returns a column of integers, and two of text: one with the same text in runs of rows, and one with
// different strings of equal length.
func mixedColumns(r *rand.Rand, n int, strs []string) ([]arrow.Array, func(i int) []byte) {
	ints, runs, indices := array.NewInt64Builder(memory.DefaultAllocator), array.NewStringBuilder(memory.DefaultAllocator),
		array.NewStringBuilder(memory.DefaultAllocator)
	text := strs[0]
	keys := make([][]byte, n)
	for i := range n {
		if r.IntN(10) == 0 {
			text = strs[r.IntN(len(strs))]
		}
		v, code := r.Int64(), fmt.Sprintf("%04d", r.IntN(5000))
		ints.Append(v)
		runs.Append(text)
		indices.Append(code)
		keys[i] = AppendString(AppendString(AppendInt64(nil, v), text), code)
	}
	return []arrow.Array{ints.NewArray(), runs.NewArray(), indices.NewArray()}, func(i int) []byte { return keys[i] }
}

// Keys are the same however the columns are encoded: all rows at once if the keys have one length, or row by row.
func TestMixedKeys(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	e, err := NewEncoder([]arrow.Field{{Name: "i", Type: arrow.PrimitiveTypes.Int64},
		{Name: "s", Type: arrow.BinaryTypes.String}, {Name: "t", Type: arrow.BinaryTypes.String}})
	if err != nil {
		t.Fatal(err)
	}
	var got Column
	for name, strs := range map[string][]string{
		"equal":      {"2026-12-23"},
		"empty":      {""},
		"uniform":    {"monday", "friday", "sunday"},
		"zero bytes": {"a\x00", "ab"},
		"one zero":   {"a\x00"},
		"mixed":      {"", "monday", "a text of more than sixteen bytes", "x"},
	} {
		for _, n := range []int{0, 1, 2, 3, 100} {
			cols, want := mixedColumns(r, n, strs)
			e.Encode(cols, n, &got)
			if got.Len() != n {
				t.Errorf("%s: %d keys of %d rows", name, got.Len(), n)
			}
			for i := range got.Len() {
				if !bytes.Equal(got.At(i), want(i)) {
					t.Fatalf("%s, row %d of %d: %x, want %x", name, i, n, got.At(i), want(i))
				}
			}
		}
	}
}

// Equal keys are hashed once, and keys that only have the same bytes one by one.
func TestHashOfEqualKeys(t *testing.T) {
	for _, keys := range [][]string{{"aa", "aa", "aa"}, {"aa", "a", "aaa", "aa"}, {"", ""}, {"ab", "ba", "ab"}, {"a"}} {
		c := Column{Offsets: []int32{0}}
		for _, k := range keys {
			c.Bytes = append(c.Bytes, k...)
			c.Offsets = append(c.Offsets, int32(len(c.Bytes)))
		}
		for i, h := range Hash(c, nil) {
			if h != HashOf([]byte(keys[i])) {
				t.Errorf("key %d of %q has the hash of another one", i, keys)
			}
		}
	}
}
