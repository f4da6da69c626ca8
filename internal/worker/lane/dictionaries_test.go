package lane

import (
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
)

// A section stores a growing dictionary once, and stores plain strings if they are smaller.
func TestUnifyDictionaries(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "s", Type: arrow.BinaryTypes.String}}, nil)
	build := batch.NewBuilder(schema)
	build.EnableDictionaries()
	next := func(from, rows int) (*batch.Batch, []string) {
		var want []string
		for i := range rows {
			want = append(want, fmt.Sprint(strings.Repeat("text ", 10), from+i%100))
			build.AppendString(0, want[i])
		}
		cols := build.Build()
		return batch.New(batch.SchemaOf(schema, cols), cols, rows, nil), want
	}
	for _, c := range []struct {
		rows int
		want arrow.Type
	}{{1000, arrow.DICTIONARY}, {1, arrow.STRING}} {
		var batches []*batch.Batch
		var want [][]string
		for i := range 4 {
			b, values := next(50*i, c.rows)
			batches, want = append(batches, b), append(want, values)
		}
		if err := unifyDictionaries(schema, batches); err != nil {
			t.Fatal(err)
		}
		for k, b := range batches {
			col := b.Cols[0]
			if col.DataType().ID() != c.want || b.Schema.Field(0).Type.ID() != c.want {
				t.Errorf("batches of %d rows have the type %s and the schema %s", c.rows, col.DataType(), b.Schema)
			}
			if d, ok := col.(*array.Dictionary); ok && d.Dictionary().Data() != batches[0].Cols[0].(*array.Dictionary).Dictionary().Data() {
				t.Errorf("batch %d has another dictionary than the first", k)
			}
			for i, v := range want[k] {
				if col.ValueStr(i) != v {
					t.Fatalf("row %d of batch %d is %q, want %q", i, k, col.ValueStr(i), v)
				}
			}
		}
	}
}
