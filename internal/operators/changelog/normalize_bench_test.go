package changelog

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// dropRows is a Collector that ignores its batches.
type dropRows struct{ optest.Recorder }

func (*dropRows) Emit(b *batch.Batch) error {
	b.Release()
	return nil
}

// BenchmarkNormalize applies 65,536 upserts of random keys to an empty table.
func BenchmarkNormalize(b *testing.B) {
	const upserts = 1 << 16
	spec := &plan.Node{Name: "t", Kind: plan.KindNormalize, Normalize: &plan.NormalizeSpec{Versioned: true}}
	in := []operator.RowType{{Columns: upsertSchema, Key: []string{"id"}}}
	out, err := NormalizeKind{}.Bind(spec, in)
	if err != nil {
		b.Fatal(err)
	}
	feed := optest.NewFeed(b, upsertSchema, 0)
	node := &operator.Node{Spec: spec, In: in, Out: out, Key: feed.KeyFields()}
	for _, keys := range []int64{1000, 1 << 17} {
		for _, size := range []int{1, 32, 8192} {
			b.Run(fmt.Sprintf("keys=%d/batch=%d", keys, size), func(b *testing.B) {
				batches := randomUpserts(feed, keys, upserts/size, size)
				for b.Loop() {
					store := optest.NewDisk(b, feed.KeyFields()).Resume()
					op, err := NormalizeKind{}.Open(node, operator.Lane{Store: store, Now: time.Now})
					for i := 0; i < len(batches) && err == nil; i++ {
						batches[i].Retain()
						err = op.Batch(0, batches[i], &dropRows{})
						store.Trim()
					}
					if err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

func randomUpserts(feed *optest.Feed, keys int64, batches, size int) (all []*batch.Batch) {
	r, position := rand.New(rand.NewPCG(1, 0)), uint64(0)
	for range batches {
		rows := make([]optest.Row, size)
		for i := range rows {
			position++
			version := connectors.ChangeVersion{Position: [2]uint64{0, position}, Emitted: 1}.Append(nil)
			rows[i].Vals = []any{r.Int64N(keys), r.Int64(), "shipped", nil, string(version), connectors.OpUpdate}
		}
		all = append(all, feed.Batch(rows, nil))
	}
	return all
}
