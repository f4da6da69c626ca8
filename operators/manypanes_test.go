package operators

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/plan"
)

// If the rows between two watermarks or snapshots lie far apart in time, few of them wait in panes. The others take the
// direct way, because each pane has a table.
func TestRowsFarApartDoNotWaitInPanes(t *testing.T) {
	in := windowInput(int64Type)
	spec := plan.WindowSpec{Kind: plan.HoppingWindow, Size: 2 * time.Minute, Slide: time.Minute,
		Aggs: []sabot.Agg{sabot.Count().As("n")}}
	feed := newFeed(t, in, 0)
	op, err := NewWindow(WindowConfig{Name: "w", Spec: spec, In: in, Out: windowOutput(in, spec), KeyFields: feed.keyFields(), Timed: true},
		Lane{Store: newDisk(t, feed.keyFields()).resume()})
	if err != nil {
		t.Fatal(err)
	}
	sums := NewPreAggregator(&Node{
		In:   []RowType{{Columns: in, Timed: true, Key: []string{"key"}}},
		Spec: &plan.Node{Name: "w", Kind: plan.KindWindow, Window: &spec},
	})
	minute, refused := int64(0), 0
	batchOf := func(n int) []plainRow {
		rows := make([]plainRow, n)
		for i := range rows {
			minute++
			rows[i] = plainRow{time: minute * time.Minute.Microseconds(), vals: make([]any, in.NumFields())}
			rows[i].vals[0], rows[i].vals[1], rows[i].vals[2] = int64(7), minute, int64(1)
		}
		return rows
	}
	for range 20 {
		rows := batchOf(200)
		if err := op.Batch(0, feed.batch(rows, nil), &recorder{t: t}); err != nil {
			t.Fatal(err)
		}
		if b := feed.batch(rows, nil); !sums.Add(b) {
			refused += b.N
			b.Release()
		}
	}
	if n := len(op.(*window).panes.all); n > maxPanes+200 {
		t.Errorf("the window has %d panes", n)
	}
	if n := len(sums.Take()); n > maxPanes+200 || n+refused != 4000 {
		t.Errorf("%d panes were added up, and %d rows were not", n, refused)
	}
}
