package window

import (
	"fmt"
	"maps"
	"testing"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// earlyRun is a windowRun whose operator emits early. It is also the collector of that operator.
type earlyRun struct {
	*windowRun
	*optest.Tally
}

// Emit checks that the changelog settles: no change may be behind the watermark.
func (e earlyRun) Emit(b *batch.Batch) error {
	for _, t := range b.Times {
		if reached := e.model.Reached(); base.Time(t) < reached {
			e.T.Fatalf("a change at %d follows the watermark %d", t, reached)
		}
	}
	return e.Tally.Emit(b)
}

// Open implements optest.Rig.
func (e earlyRun) Open() {
	e.windowRun.Open()
	e.disk.FlushEarly = func() error { return e.op.(operator.EarlyFlusher).FlushEarly(e) }
}

// Mark implements optest.Rig. It passes a barrier, after which the results must be those of an input that ends now.
func (e earlyRun) Mark() (back func()) {
	if e.op != nil {
		if err := e.op.(operator.Flusher).Flush(e); err != nil {
			e.T.Fatal(err)
		}
	}
	model := e.newModel()
	var want []optest.Row
	for _, step := range e.steps {
		want = append(want, step(model).Rows...)
	}
	want = append(want, model.Watermark(base.EndOfTime).Rows...)
	optest.Same(e.T, "results at a barrier", e.Text(), optest.TallyOf(e.T, want, e.Timed).Text())

	restore, rows := e.windowRun.Mark(), maps.Clone(e.Tally.Rows)
	return func() {
		restore()
		e.Tally.Rows = maps.Clone(rows)
	}
}

func TestEarlyWindowsEqualTheirModelAtEachBarrier(t *testing.T) {
	tier.Integration(t)
	for _, kind := range []plan.WindowKind{plan.HoppingWindow, plan.CumulatingWindow, plan.SessionWindow, plan.ClockWindow} {
		for seed := range optest.Seeds(24) {
			t.Run(fmt.Sprint(kind, seed), func(t *testing.T) {
				w := newWindowRun(t, 20_000+seed, kind)
				w.spec.Early, w.spec.Lateness, w.op = true, 0, nil
				w.model = w.newModel()
				e := earlyRun{w, optest.NewTally(t, kind != plan.ClockWindow)}
				w.got, w.disk.Spills = e, seed%2 == 0
				optest.NewHistory(w.R, w.disk, e).Run("history", 60)
				e.Mark()
				w.Watermark("end", base.EndOfTime)
				e.Mark()
			})
		}
	}
}
