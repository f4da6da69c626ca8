package rowkey

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// Rows have the same keys and hashes, whether their strings come as a dictionary or not.
func TestDictionaryEncoder(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	e, err := NewEncoder([]arrow.Field{{Name: "s", Type: arrow.BinaryTypes.String, Nullable: true}})
	if err != nil {
		t.Fatal(err)
	}
	var coded DictionaryEncoder
	var got, want Column
	var hashes []uint64
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: arrow.BinaryTypes.String}
	for round := range 40 {
		var strs []string
		for i := range 1 + r.IntN(50) {
			strs = append(strs, strings.Repeat("a", r.IntN(4)*r.IntN(20))+fmt.Sprint(i, "\x00"[:r.IntN(2)]))
		}
		all := array.NewStringBuilder(memory.DefaultAllocator)
		all.AppendStringValues(strs, nil)
		dictionary := all.NewArray()
		for range 3 {
			index, plain := array.NewInt32Builder(memory.DefaultAllocator), array.NewStringBuilder(memory.DefaultAllocator)
			n := r.IntN(100)
			for range n {
				k := r.IntN(len(strs))
				if round%2 == 0 || r.IntN(5) > 0 {
					index.Append(int32(k))
					plain.Append(strs[k])
				} else {
					index.AppendNull()
					plain.AppendNull()
				}
			}
			rows := array.NewDictionaryArray(typ, index.NewArray(), dictionary)
			hashes = coded.Encode(e, rows, &got, hashes)
			e.Encode([]arrow.Array{plain.NewArray()}, n, &want)
			if !slices.Equal(got.Offsets, want.Offsets) || string(got.Bytes) != string(want.Bytes) || !slices.Equal(hashes, Hash(want, nil)) {
				t.Fatalf("round %d: keys %q with hashes %x, want %q", round, got.Bytes, hashes, want.Bytes)
			}
		}
	}
}
