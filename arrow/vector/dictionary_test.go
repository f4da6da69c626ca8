package vector

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

var dictionarySchema = arrow.NewSchema([]arrow.Field{{Name: "s", Type: arrow.BinaryTypes.String, Nullable: true}}, nil)

// Columns have the appended strings, whether they become dictionaries or not, and also if a dictionary is full or given up
// within a batch.
func TestDictionary(t *testing.T) {
	long := strings.Repeat("x", shortString)
	for _, c := range []struct {
		name  string
		strs  int // number of distinct values
		size  int
		rows  int  // of each batch
		coded bool // the last one is a dictionary
	}{
		{"few", 20, 0, 5000, true},
		{"many", 1000, 0, 5000, true},
		{"too many", 1 << 40, 0, 5000, false},
		{"large", 40, maxDictionaryBytes / 30, 100, false},
		{"larger than a dictionary", 2, maxDictionaryBytes + 1, 5, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, b := rand.New(rand.NewPCG(1, 2)), NewBuilder(dictionarySchema)
			b.EnableDictionaries()
			var last arrow.Array
			for range 4 {
				var want []string
				for range c.rows {
					v := fmt.Sprint(r.IntN(c.strs), long, strings.Repeat("y", c.size))
					switch r.IntN(10) {
					case 0:
						b.AppendNull(0)
						want = append(want, array.NullValueStr)
					case 1:
						b.AppendStrings(0, 2, []string{v, "", long}, 2)
						want = append(want, v, long)
					case 2:
						b.AppendString(0, v)
						b.Truncate(b.Len() - 1)
					default:
						b.AppendBytes(0, []byte(v))
						want = append(want, v)
					}
				}
				size := 0
				for _, v := range want {
					if v != array.NullValueStr {
						size += len(v)
					}
				}
				if b.StringBytes() != size {
					t.Errorf("the builder has %d bytes of text, want %d", b.StringBytes(), size)
				}
				last = b.Build()[0]
				if last.Len() != len(want) {
					t.Fatalf("the column has %d rows, want %d", last.Len(), len(want))
				}
				for i, v := range want {
					if got := last.ValueStr(i); got != v {
						t.Fatalf("row %d is %.50q, want %.50q", i, got, v)
					}
				}
			}
			if coded := last.DataType().ID() == arrow.DICTIONARY; coded != c.coded {
				t.Errorf("the last batch has the type %s", last.DataType())
			}
		})
	}
}

// A column of nulls has no dictionary, for which readers would have to be prepared.
func TestDictionaryOfNulls(t *testing.T) {
	b := NewBuilder(dictionarySchema)
	b.EnableDictionaries()
	b.AppendNull(0)
	if c := b.Build()[0]; c.DataType().ID() != arrow.STRING || c.NullN() != 1 {
		t.Errorf("the column is %v of type %s, want a null string", c, c.DataType())
	}
}
