package operators

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// offers returns rows of four numbers and 100 bytes of text, in order of time, whose keys come a given
// number of times.
func offers(b *testing.B, times int) (*feed, []*batch.Batch) {
	f := newFeed(b, arrow.NewSchema([]arrow.Field{
		{Name: "key", Type: int64Type},
		{Name: "who", Type: int64Type},
		{Name: "price", Type: int64Type},
		{Name: "at", Type: types.Timestamp},
		{Name: "url", Type: arrow.BinaryTypes.String},
		{Name: "extra", Type: arrow.BinaryTypes.String},
	}, nil), 0)
	r := rand.New(rand.NewPCG(1, 2))
	url, extra := strings.Repeat("u", 40), strings.Repeat("e", 60)
	var out []*batch.Batch
	for k := range benchBatches {
		rows := make([]plainRow, benchBatch)
		for i := range rows {
			at := int64(k*benchBatch + i)
			rows[i] = plainRow{at, []any{r.Int64N(int64(benchRows / times)), r.Int64N(1000), r.Int64N(1e6), at, url, extra}}
		}
		out = append(out, f.batch(rows, nil))
	}
	return f, out
}

// The latest row of each key, and the ten highest with their ranks.
func BenchmarkTop(b *testing.B) {
	for _, times := range []int{1, 3, 15, 1000} {
		f, batches := offers(b, times)
		for name, spec := range map[string]plan.TopSpec{
			"latest": {N: 1, Latest: true},
			"ten":    {N: 10, By: []plan.Order{{Column: "price", Descending: true}}, Rank: "rank"},
		} {
			b.Run(fmt.Sprintf("%s/%d-times", name, times), func(b *testing.B) {
				b.ReportAllocs()
				in := RowType{Columns: f.schema, Timed: true, Key: []string{"key"}}
				node := &plan.Node{Name: "top", Kind: plan.KindTop, Top: &spec}
				out, err := topKind{}.Bind(node, []RowType{in})
				if err != nil {
					b.Fatal(err)
				}
				for range b.N {
					n := &Node{Spec: node, In: []RowType{in}, Out: out, Key: f.keyFields()}
					op, err := topKind{}.Open(n, Lane{Store: newDisk(b, f.keyFields()).resume(), Now: time.Now})
					if err != nil {
						b.Fatal(err)
					}
					got := &discard{}
					for _, x := range batches {
						x.Retain()
						if err := op.Batch(0, x, got); err != nil {
							b.Fatal(err)
						}
					}
					if err := op.(Flusher).Flush(got); err != nil || got.rows == 0 {
						b.Fatal(got.rows, err)
					}
				}
				perRow(b)
			})
		}
	}
}
