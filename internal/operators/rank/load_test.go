package rank

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// With ranks, each flush replaces most of the result, so the emitted changes measure its work.
func TestLargeLimitLoadsInLinearTime(t *testing.T) {
	const batchRows = 10
	for _, ties := range []bool{false, true} {
		emitted := func(rows int) float64 {
			spec := &plan.TopSpec{N: rows / 2, By: []plan.Order{{Column: "n"}}, Rank: "rank", Ties: ties}
			n := optest.NodeOverChangelog(t, TopKind{}, &plan.Node{Name: "top", Top: spec})
			op, err := TopKind{}.Open(n, operator.Lane{Store: optest.NewDisk(t, n.Key).Resume(), Now: time.Now})
			if err != nil {
				t.Fatal(err)
			}
			optest.SetRound(op, batchRows)
			feed, r, got := optest.NewFeed(t, optest.ChangeSchema, 0), rand.New(rand.NewPCG(1, 2)), &optest.Discard{}
			for range rows / batchRows {
				batch := make([]optest.Row, batchRows)
				for i := range batch {
					batch[i].Vals = []any{int64(0), r.Int64(), 0.0, "s"}
				}
				if err := op.Batch(0, feed.Batch(batch, nil), got); err != nil {
					t.Fatal(err)
				}
				// A lane does this after each batch while a barrier is on its way.
				if _, err := op.(operator.Flusher).FlushSome(got); err != nil {
					t.Fatal(err)
				}
			}
			if err := op.(operator.Flusher).Flush(got); err != nil {
				t.Fatal(err)
			}
			return float64(got.Rows) / float64(rows)
		}
		if small, large := emitted(4000), emitted(16_000); large > 1.5*small || large > 6 {
			t.Errorf("ties: %t: a row causes %.1f changes, and %.1f in four times as many", ties, small, large)
		}
	}
}
