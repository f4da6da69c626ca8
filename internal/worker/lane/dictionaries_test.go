package lane

import (
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// A section keeps a dictionary that its batches share, unless plain strings are smaller.
func TestDecodeLargeDictionaries(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "s", Type: arrow.BinaryTypes.String}}, nil)
	build := batch.NewBuilder(schema)
	for i := range 100 {
		build.AppendString(0, fmt.Sprint(strings.Repeat("text ", 10), i))
	}
	entries := build.Build()[0]
	defer entries.Release()
	next := func(from, rows int) (*batch.Batch, []string) {
		var indices []int32
		var want []string
		for i := range rows {
			at := (from + i) % entries.Len()
			indices, want = append(indices, int32(at)), append(want, entries.ValueStr(at))
		}
		entries.Retain()
		cols := []arrow.Array{optest.DictionaryOf(entries, indices)}
		return batch.New(batch.SchemaOf(schema, cols), cols, rows, nil), want
	}
	for _, c := range []struct {
		rows int
		want arrow.Type
	}{{50, arrow.DICTIONARY}, {1, arrow.STRING}} {
		var batches []*batch.Batch
		var want [][]string
		for i := range 4 {
			b, values := next(50*i, c.rows)
			batches, want = append(batches, b), append(want, values)
		}
		if err := decodeLargeDictionaries(schema, batches); err != nil {
			t.Fatal(err)
		}
		for k, b := range batches {
			col := b.Cols[0]
			if col.DataType().ID() != c.want || b.Schema.Field(0).Type.ID() != c.want {
				t.Errorf("batches of %d rows have the type %s and the schema %s", c.rows, col.DataType(), b.Schema)
			}
			for i, v := range want[k] {
				if col.ValueStr(i) != v {
					t.Fatalf("row %d of batch %d is %q, want %q", i, k, col.ValueStr(i), v)
				}
			}
		}
	}
}
