package window

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// A backfill holds the watermark back, so all of its windows are open at once.
func TestOpenWindowsMayExceedTheMemory(t *testing.T) {
	const windows, perBatch, limit = 3000, 100, 1 << 20
	in := optest.WindowInput(types.Int64)
	spec := plan.WindowSpec{Kind: plan.TumblingWindow, Size: time.Minute, Slide: time.Minute,
		Aggs: []sabot.Agg{sabot.Count().As("n")}}
	feed := optest.NewFeed(t, in, 0)
	disk := optest.NewDisk(t, feed.KeyFields())
	disk.Bound(limit)
	op, err := New(Config{Name: "w", Spec: spec, In: in, Out: windowOutput(in, spec), KeyFields: feed.KeyFields(), Timed: true},
		operator.Lane{Store: disk.Resume()})
	if err != nil {
		t.Fatal(err)
	}
	out := &optest.Recorder{T: t}
	for first := 0; first < 2*windows; first += perBatch {
		rows := make([]optest.Row, perBatch)
		for i := range rows {
			rows[i] = optest.Row{Time: int64((first+i)%windows) * time.Minute.Microseconds(), Vals: make([]any, in.NumFields())}
			rows[i].Vals[0] = int64(7)
		}
		if err := op.Batch(0, feed.Batch(rows, nil), out); err != nil {
			t.Fatal(err)
		}
		disk.Freeze(base.NoTime)()
		if err := disk.Store.Reclaim(); err != nil {
			t.Fatal(err)
		}
		if used := disk.Store.Bytes(); used > limit {
			t.Fatalf("after %d rows, the state takes %d bytes", first+perBatch, used)
		}
	}
	if err := op.Watermark(base.EndOfTime, out); err != nil {
		t.Fatal(err)
	}
	for _, row := range out.Rows {
		if row.Vals[3] != int64(2) {
			t.Fatalf("got the result %v, want a count of 2", row)
		}
	}
	if len(out.Rows) != windows {
		t.Errorf("got %d results, want %d", len(out.Rows), windows)
	}
}
