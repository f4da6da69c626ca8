package sabot

import (
	"github.com/sabot-stream/sabot/internal/plan"
)

// Aggregate is [Keyed.Aggregate] over the whole stream. The result is a single, updating row. As in
// SQL, the row exists even for empty input: counts are then 0, and sums are null.
func (s *Stream) Aggregate(name string, aggs ...Agg) *Stream {
	keyed := s.globalInputs(aggs).KeyBy(plan.GlobalKey)
	return keyed.aggregate(name, aggs, true).Select(plan.SplitAggregates(aggs).Columns()...).Label(name)
}

// Top is [Keyed.Top] over the whole stream. It runs on a single lane.
func (s *Stream) Top(name string, n int, options ...TopOption) *Stream {
	return s.global().Top(name, n, options...).Drop(plan.GlobalKey).Label(name)
}

// Over is [Keyed.Over] over the whole stream. It runs on a single lane.
func (s *Stream) Over(name string, f Frame, aggs ...Agg) *Stream {
	keyed := s.global().Over(name, f, aggs...)
	out := keyed.Drop(plan.GlobalKey)
	out.endsOperator(func() *Stream { return keyed.Late().Drop(plan.GlobalKey) })
	return out
}

func (s *Stream) global() *Keyed { return s.Add(Lit(0).As(plan.GlobalKey)).KeyBy(plan.GlobalKey) }

// Window is [Keyed.Window] over the whole stream.
func (s *Stream) Window(w Window) *Windowed { return &Windowed{w: w, global: s} }

func (w *Windowed) aggregateGlobal(name string, aggs []Agg) *Aggregated {
	inputs := w.global.globalInputs(aggs)
	out := inputs.KeyBy(plan.GlobalKey).Window(w.w).Aggregate(name, aggs...)
	columns := []Expr{Col("window_start"), Col("window_end")}
	columns = append(columns, plan.SplitAggregates(aggs).Columns()...)
	if w.w.spec.Lateness > 0 {
		columns = append(columns, Col("pane"))
	}
	results := out.Select(columns...)
	results.endsOperator(func() *Stream {
		inputs.node().Others = &plan.OthersSpec{} // late rows keep all their columns
		return out.Late().Drop(plan.GlobalKey)
	})
	return &Aggregated{results}
}

// globalInputs projects the aggregates' input columns and plan.GlobalKey.
func (s *Stream) globalInputs(aggs []Agg) *Stream {
	return s.Select(plan.SplitAggregates(aggs).GlobalInputs()...)
}
