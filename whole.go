package sabot

import (
	"slices"

	"github.com/sabot-stream/sabot/plan"
)

// allRows is the column that brings all rows of a stream together: they have the same value in it.
const allRows = "_all"

// Aggregate computes the aggregates of all rows of the stream so far, such as their number. The result is a
// single row, which changes while rows arrive: see Keyed.Aggregate. As in SQL, the row also exists if the
// stream is empty: counts are then 0, and sums null.
func (s *Stream) Aggregate(name string, aggs ...Agg) *Stream {
	out := s.whole(aggs).Aggregate(name, aggs...)
	out.node.Aggregate.Global = true
	return out.Select(resultsOf(out.node.Aggregate.Aggs)...)
}

// Top returns the first n rows of the whole stream in an order: see Keyed.Top. One lane keeps them.
func (s *Stream) Top(name string, n int, options ...TopOption) *Stream {
	return s.together().Top(name, n, options...).Drop(allRows)
}

// Over returns each row with aggregates over a frame of the rows before it: see Keyed.Over. One lane keeps them.
func (s *Stream) Over(name string, f Frame, aggs ...Agg) *Stream {
	return s.together().Over(name, f, aggs...).Drop(allRows)
}

// together returns the rows under a key that all of them share.
func (s *Stream) together() *Keyed { return s.Add(Lit(0).As(allRows)).KeyBy(allRows) }

// Window assigns all rows of the stream to windows. Late rows have only the columns that the aggregates read.
func (s *Stream) Window(w Window) *Windowed { return &Windowed{w: w, whole: s} }

// aggregateWhole is Aggregate for the windows of a whole stream.
func (w *Windowed) aggregateWhole(name string, aggs []Agg) *Aggregated {
	out := w.whole.whole(aggs).Window(w.w).Aggregate(name, aggs...)
	columns := []Expr{Col("window_start"), Col("window_end")}
	columns = append(columns, resultsOf(out.node.Window.Aggs)...)
	if w.w.spec.Lateness > 0 {
		columns = append(columns, Col("pane"))
	}
	return &Aggregated{Stream: out.Select(columns...), windows: out.Stream}
}

// whole returns the columns that aggregates read, under a key that all rows share.
func (s *Stream) whole(aggs []Agg) *Keyed {
	var reads []string
	for _, a := range aggs {
		reads = append(reads, a.Columns()...)
	}
	slices.Sort(reads)
	columns := []Expr{Lit(0).As(allRows)}
	for _, c := range slices.Compact(reads) {
		columns = append(columns, Col(c))
	}
	return s.Select(columns...).KeyBy(allRows)
}

func resultsOf(aggs []plan.Agg) []Expr {
	columns := make([]Expr, len(aggs))
	for i, a := range aggs {
		columns[i] = Col(a.Name)
	}
	return columns
}
