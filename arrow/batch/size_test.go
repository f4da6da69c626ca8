package batch

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// entries returns the same strings as columns of every type for text, and a column of integers. Nil
// stands for null.
func entries(t *testing.T, values []*string) []arrow.Array {
	t.Helper()
	var cols []arrow.Array
	for _, typ := range []arrow.DataType{arrow.PrimitiveTypes.Int64, arrow.BinaryTypes.String, arrow.BinaryTypes.Binary,
		arrow.BinaryTypes.LargeString,
		arrow.BinaryTypes.StringView, &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32,
			ValueType: arrow.BinaryTypes.String}} {
		b := array.NewBuilder(memory.DefaultAllocator, typ)
		for i, v := range values {
			var err error
			switch b := b.(type) {
			case *array.Int64Builder:
				b.Append(int64(i))
			case *array.BinaryBuilder:
				if v == nil {
					b.AppendNull()
				} else {
					b.AppendString(*v)
				}
			default:
				if v == nil {
					b.AppendNull()
				} else {
					err = b.AppendValueFromString(*v)
				}
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		cols = append(cols, b.NewArray())
		b.Release()
	}
	return cols
}

// Fit returns the largest number of rows that does not exceed the limit, but at least one. This
// also holds for slices of columns.
func TestFit(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 300 {
		n, from := 1+r.IntN(30), r.IntN(5)
		values := make([]*string, from+n)
		sizes := make([]int64, from+n)
		for i := range values {
			sizes[i] = 8 + 4 + 4 + 8 // the integer and the offsets of three columns
			if r.IntN(6) > 0 {
				s := strings.Repeat("x", r.IntN(40)*r.IntN(10))
				values[i] = &s
				sizes[i] += 4*int64(len(s)) + int64(len(s)+4) // four columns of text, and the dictionary with an offset
			}
		}
		cols := entries(t, values)
		for i, c := range cols {
			cols[i] = array.NewSlice(c, int64(from), int64(from+n))
			c.Release()
		}
		limit := int64(r.IntN(5000))
		want, sum := 0, int64(0)
		for want < n && sum+sizes[from+want] <= limit {
			sum += sizes[from+want]
			want++
		}
		if got := Fit(cols, n, limit); got != max(1, want) {
			t.Errorf("%d rows of sizes %v from %d: %d fit into %d bytes, want %d", n, sizes[from:], from, got, limit,
				max(1, want))
		}
		for _, c := range cols {
			c.Release()
		}
	}
}

// Strings of the same length are not added up one by one.
func TestBytesOfDictionary(t *testing.T) {
	for _, words := range [][]string{{"JFK", "LAX"}, {"JFK", "LAX", "San Francisco"}, {""}} {
		var values []*string
		want := int64(0)
		for i := range 40 {
			s := words[i*i%len(words)]
			values = append(values, &s)
			want += 4 + int64(len(s))
		}
		for _, c := range entries(t, values) {
			if got := Bytes([]arrow.Array{c}); c.DataType().ID() == arrow.DICTIONARY && got != want {
				t.Errorf("%d rows of %q take %d bytes, want %d", len(values), words, got, want)
			}
			c.Release()
		}
	}
}

func TestBytesOfSelectedRows(t *testing.T) {
	b := random(t, 100, 1)
	defer b.Release()
	all := b.Bytes()
	b.Sel = []int32{1, 2, 3, 50, 99}
	if got := b.Bytes(); got != all/20 {
		t.Errorf("5 of 100 rows take %d of %d bytes", got, all)
	}
	if n := Fit(nil, 10, 1); n != 10 {
		t.Errorf("of 10 rows without columns %d fit", n)
	}
	if s := fmt.Sprint(Bytes(nil)); s != "0" {
		t.Errorf("no columns take %s bytes", s)
	}
}
