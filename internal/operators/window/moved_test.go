package window

import (
	"fmt"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/plan"
)

// Results do not depend on how many of a window's values have moved to a table.
func TestMovedValues(t *testing.T) {
	for seed := range optest.Seeds(20) {
		w := newWindowRun(t, seed, plan.HoppingWindow)
		w.spec.Aggs, w.Keys, w.maxBytes = nil, 3, 100
		for _, column := range []string{"i", "f", "m"} {
			for _, a := range []sabot.Agg{
				{Func: plan.SumAgg, Distinct: true},
				{Func: plan.PercentileContAgg, Quantile: 0.3},
				{Func: plan.PercentileDiscAgg, Quantile: 0.9},
				{Func: plan.ModeAgg},
			} {
				a.Column, a.Name = column, fmt.Sprint(a.Func, column)
				w.spec.Aggs = append(w.spec.Aggs, a)
			}
		}
		r := unmovedRun{w}
		w.model, w.disk.Spills = r.newModel(), seed%2 == 1
		optest.NewHistory(w.R, w.disk, r).Run(fmt.Sprintf("seed %d", seed), 40)
		w.Watermark(fmt.Sprintf("seed %d, end", seed), base.EndOfTime)
	}
}

// unmovedRun is a windowRun whose model is an unmovedWindow.
type unmovedRun struct{ *windowRun }

func (r unmovedRun) newModel() bruteForce {
	w := *r.windowRun
	w.disk, w.maxBytes = optest.NewDisk(w.Feed.T, w.Feed.KeyFields()), 0
	w.Open()
	return &unmovedWindow{w.op, w.Feed, base.NoTime}
}

func (r unmovedRun) Mark() (back func()) {
	steps := slices.Clone(r.steps)
	return func() {
		r.steps, r.model = slices.Clone(steps), r.newModel()
		for _, s := range steps {
			s(r.model)
		}
	}
}

// unmovedWindow is a window operator without a memory limit, which keeps all values in its accumulators.
type unmovedWindow struct {
	op        operator.Operator
	feed      *optest.Feed
	watermark base.Time
}

func (m *unmovedWindow) Reached() base.Time { return m.watermark }

func (m *unmovedWindow) Batch(rows []optest.Row) optest.Answer {
	return m.answer(func(out operator.Collector) error { return m.op.Batch(0, m.feed.Batch(rows, nil), out) })
}

func (m *unmovedWindow) Watermark(watermark base.Time) optest.Answer {
	m.watermark = watermark
	return m.answer(func(out operator.Collector) error { return m.op.Watermark(watermark, out) })
}

func (m *unmovedWindow) answer(step func(operator.Collector) error) optest.Answer {
	got := &optest.Recorder{T: m.feed.T}
	if err := step(got); err != nil {
		m.feed.T.Fatal(err)
	}
	return optest.Answer{Rows: got.Rows, Late: got.LateRows, Dead: got.DeadRows}
}
