package window

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// PreAggregator is the local phase of two-phase aggregation, also known as a combiner. Before a
// shuffle, it reduces a lane's rows to one row of accumulators per key and pane.
// The downstream window or group aggregation merges these partial aggregates.
//
// A count(DISTINCT x) has no partial aggregate. The first row with each value is sent as it is, and
// only the repeats, which cannot change that count, are reduced.
//
// Between workers, every row passes through the bucket, so sending fewer rows saves both requests
// and CPU time. Within one worker, it spreads the work of a few groups over all lanes.
type PreAggregator struct {
	aggs   *aggfunc.List     // the operator's aggregates without distinct counts, then a row count
	bounds *calendar.Windows // nil without windows
	schema *arrow.Schema
	panes  []*partialPane
	starts timeIndex // maps a start time to an index into panes
	free   []*objstate.Table

	repeats   *aggfunc.Repeats
	firsts    []*batch.Batch // the rows that are not repeats
	unreduced int64          // number of these rows

	rowsIn, rowsOut int64 // input and output rows since the last Take
	bytes           int64 // estimated size of the output rows
	varWidth        bool  // an accumulator has variable width
	pause           int   // number of Take calls until pre-aggregation resumes
	backoff         int
	all             operator.Selection
	slots           []uint32
}

// partialPane holds the partial aggregates of one slice.
type partialPane struct {
	from int64
	t    *objstate.Table
	rows []int32 // its rows in the current batch
}

// NewPreAggregator returns a PreAggregator for the input of n. It returns nil unless n computes
// commutative aggregates and distinct counts over append-only input.
func NewPreAggregator(n *operator.Node) *PreAggregator {
	if p := newPreAggregator(n); p != nil && p.aggs.Commutative() {
		return p
	}
	return nil
}

func newPreAggregator(n *operator.Node) *PreAggregator {
	p := &PreAggregator{}
	specs := aggregatesOf(n.Spec)
	if specs == nil || n.In[0].Changelog {
		return nil
	}
	of := aggfunc.Context{Timed: n.In[0].Timed}
	var err error
	if w := n.Spec.Window; w != nil {
		of = aggfunc.InWindows
		if p.bounds, err = w.Bounds(); err != nil {
			return nil // opening the window operator reports the error
		}
	}
	merged := append(slices.Clone(specs), plan.Agg{Func: plan.CountAgg, Name: aggfunc.RowsColumn})
	for k, name := range plan.StateNames(merged) { // a default name depends on the position
		merged[k].State = name
	}
	p.aggs, err = aggfunc.NewList(slices.DeleteFunc(merged, aggfunc.CountsDistinct), n.In[0].Columns, of)
	if err != nil {
		return nil
	}
	if p.repeats = p.aggs.NewRepeats(specs); p.repeats == nil {
		return nil
	}
	p.varWidth = slices.ContainsFunc(p.aggs.Schema, func(f arrow.Field) bool { return types.IsString(f.Type) })
	p.schema = p.aggs.PartialSchema()
	return p
}

// aggregatesOf returns the aggregates of n, or nil if n cannot merge partial aggregates.
func aggregatesOf(n *plan.Node) []plan.Agg {
	switch n.Kind {
	case plan.KindWindow:
		return n.Window.Aggs
	case plan.KindAggregate:
		return n.Aggregate.Aggs
	}
	return nil
}

// Schema returns the schema of the partial aggregates.
func (p *PreAggregator) Schema() *arrow.Schema { return p.schema }

// Add aggregates and releases b, which must have keys and no selection. If Add returns false, the
// caller still owns b and must send it unaggregated.
func (p *PreAggregator) Add(b *batch.Batch) bool {
	if p.pause > 0 || len(p.panes) >= maxPanes || b.Signs != nil {
		return false
	}
	if p.unreduced > max(trialRows, p.rowsIn/2) {
		return false
	}
	if _, err := p.aggs.Bind(b, noDeadLetters{}); err != nil || !p.aggs.SmallValues() {
		return false
	}
	p.assign(b)
	p.repeats.Bind(b)
	kept := p.rowsOut
	var firsts []int32
	for pane, s := range p.panes {
		if len(s.rows) == 0 {
			continue
		}
		before := s.t.Size()
		p.slots = s.t.Slots(b.Hashes, b.Keys, s.rows, p.slots)
		var n int
		if n, firsts = p.repeats.Separate(uint32(pane), s.rows, p.slots, firsts); n > 0 {
			p.aggs.UpdateChecked(s.t.Cols, s.rows[:n], p.slots[:n]) // small values do not overflow
			p.aggs.UpdateUnchecked(s.t.Cols, s.rows[:n], p.slots[:n])
		}
		p.rowsIn, p.rowsOut = p.rowsIn+int64(len(s.rows)), p.rowsOut+int64(s.t.Size()-before)
	}
	// Estimate the size of the new groups from the average input row.
	if n := int64(b.N); n > 0 {
		size := int64(32+8*len(p.aggs.Schema)) + int64(len(b.Keys.Bytes))/n
		if p.varWidth {
			size += b.Bytes() / n
		}
		p.bytes += (p.rowsOut - kept) * size
	}
	p.keepFirsts(b, firsts)
	return true
}

// keepFirsts copies some rows of b for Take, and releases b.
func (p *PreAggregator) keepFirsts(b *batch.Batch, rows []int32) {
	if len(rows) == 0 {
		b.Release()
		return
	}
	slices.Sort(rows)
	b = batch.Compact(batch.Select(b, rows))
	p.firsts = append(p.firsts, b)
	p.unreduced += int64(b.N)
	p.bytes += b.Bytes()
}

// trialRows is the number of rows with new values after which at least half of all rows must have
// been repeats. Otherwise the search for repeats stops until the next Take.
const trialRows = 1 << 16

// maxPanes limits the number of panes. Each has its own table, which is wasteful for many sparse
// panes, as when days of history are replayed into one-second windows.
const maxPanes = 1024

// noDeadLetters fails on any dead letter, so that the batch is sent unaggregated and the downstream
// operator reports the row.
type noDeadLetters struct{ operator.Collector }

// Dead implements Collector.
func (noDeadLetters) Dead(*batch.Batch, int, error) error {
	return errors.New("filter evaluation failed")
}

// assign distributes the rows of b to panes.
func (p *PreAggregator) assign(b *batch.Batch) {
	for _, s := range p.panes {
		s.rows = s.rows[:0]
	}
	if p.bounds == nil {
		s := p.pane(0)
		s.rows = append(s.rows, p.all.First(b.N)...) // a copy, because Add modifies it
		return
	}
	var s *partialPane
	var from, to int64
	for i, t := range b.Times {
		if t < from || t >= to {
			// A time that is out of range has no slice. The window operator counts it as late.
			from, to = t, t
			if calendar.InRange(t) {
				from, to = p.bounds.Slice(t)
			}
			s = p.pane(from)
		}
		s.rows = append(s.rows, int32(i))
	}
}

// pane returns the pane that starts at from, creating it if necessary.
func (p *PreAggregator) pane(from int64) *partialPane {
	i, fresh := p.starts.intern(from)
	if !fresh {
		return p.panes[i]
	}
	s := &partialPane{from: from}
	if n := len(p.free); n > 0 {
		s.t, p.free = p.free[n-1], p.free[:n-1]
	} else {
		s.t = objstate.NewTable(p.aggs.Schema)
	}
	p.panes = append(p.panes, s)
	return s
}

// Bytes estimates the size of the buffered partial aggregates.
func (p *PreAggregator) Bytes() int64 { return p.bytes + p.repeats.Bytes() }

// Take removes and returns the first rows and the partial aggregates. The caller releases them. If
// pre-aggregation did not at least halve the row count, it pauses with exponential backoff.
func (p *PreAggregator) Take() (out []*batch.Batch) {
	hasManyValues := p.Bytes() >= fewValuesBytes && p.unreduced > p.rowsIn/minRepeats
	out, p.firsts = p.firsts, nil
	p.repeats.Reset()
	for _, s := range p.panes {
		if b := p.build(s); b != nil {
			out = append(out, b)
		}
		s.t.Reset()
		p.free = append(p.free, s.t)
	}
	p.panes = p.panes[:0]
	p.starts.reset()
	switch {
	case p.pause > 0:
		p.pause--
	case p.rowsOut+p.unreduced > p.rowsIn/2, hasManyValues:
		p.backoff = min(2*p.backoff+1, maxPause)
		p.pause = p.backoff
		p.free = nil // No memory budget counts these tables.
	default:
		p.backoff = 0
	}
	p.rowsIn, p.rowsOut, p.bytes = 0, 0, 0
	p.unreduced = 0
	return out
}

// Once the values outgrow the CPU's cache, finding a repeat costs more than the operator's own set.
// The search then pauses, unless each value occurs minRepeats times on average.
const (
	fewValuesBytes = 1 << 20
	minRepeats     = 32
)

// maxPause is the longest backoff, in calls of Take.
const maxPause = 63

// build converts a pane to a batch, or returns nil if it has reduced no rows.
func (p *PreAggregator) build(s *partialPane) *batch.Batch {
	n := s.t.Size()
	used := make([]int32, 0, n) // a group is empty if none of its rows was a repeat
	for slot, rows := range s.t.Cols[len(p.aggs.Schema)-1].Ints[:n] {
		if rows > 0 {
			used = append(used, int32(slot))
		}
	}
	if len(used) == 0 {
		return nil
	}
	out := aggfunc.PartialBatch(p.schema, s.t.Cols, n)
	out.Hashes, out.Keys = s.t.AppendKeys(nil, out.Keys)
	out.Times = slices.Repeat([]int64{s.from}, n)
	if len(used) < n {
		return batch.Compact(batch.Select(out, used))
	}
	return out
}
