package window

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// PreAggregator adds up the rows of a lane before they go to the worker that aggregates them. One row for each key,
// and for each window or pane, replaces all of them. Its columns are accumulators, so the aggregation can merge it.
type PreAggregator struct {
	aggs   *aggfunc.List // of the operator, and the number of rows
	slide  int64         // between the ends of windows; 0: there are none
	schema *arrow.Schema
	panes  []*sums
	froms  timeNumbers // of panes
	spare  []*objstate.Table

	added, kept int64 // rows since the last Take: added, and left
	bytes       int64 // about the size of those left
	texts       bool  // some accumulators are text
	pause       int   // number of calls of Take for which rows are not added up, because few had the same key
	paused      int
	all         operator.Selection
	slots       []uint32
}

// sums is the rows of a pane.
type sums struct {
	from int64
	t    *objstate.Table
	rows []int32 // of the current batch
}

// NewPreAggregator returns nil if rows for the operator cannot be added up in advance: the order of rows matters, or
// some may be retracted.
func NewPreAggregator(n *operator.Node) *PreAggregator {
	p := &PreAggregator{}
	specs := aggregatesOf(n.Spec)
	if specs == nil || n.In[0].Changelog {
		return nil
	}
	of := aggfunc.Context{Timed: n.In[0].Timed}
	if w := n.Spec.Window; w != nil {
		of, p.slide = aggfunc.InWindows, w.Slide.Microseconds()
	}
	var err error
	p.aggs, err = aggfunc.NewList(append(slices.Clone(specs), plan.Agg{Func: plan.CountAgg, Name: aggfunc.RowsColumn}), n.In[0].Columns, of)
	if err != nil || len(p.aggs.Values) > 0 {
		return nil
	}
	for _, a := range p.aggs.All {
		if _, ok := a.(aggfunc.Commutative); !ok {
			return nil
		}
	}
	p.texts = slices.ContainsFunc(p.aggs.Schema, func(f arrow.Field) bool { return operator.IsBytes(f.Type) })
	mark := arrow.NewMetadata([]string{aggfunc.SumsKey}, []string{""})
	p.schema = arrow.NewSchema(p.aggs.Schema, &mark)
	return p
}

// aggregatesOf returns the aggregates of an operator that can merge sums, or nil.
func aggregatesOf(n *plan.Node) []plan.Agg {
	switch n.Kind {
	case plan.KindWindow:
		return n.Window.Aggs
	case plan.KindAggregate:
		return n.Aggregate.Aggs
	}
	return nil
}

// Schema returns the columns of the sums.
func (p *PreAggregator) Schema() *arrow.Schema { return p.schema }

// Add adds up the rows of b, which must be compact and have keys, and releases it. It returns false if b has to be
// sent as it is.
func (p *PreAggregator) Add(b *batch.Batch) bool {
	if p.pause > 0 || len(p.panes) >= maxPanes || b.Signs != nil {
		return false
	}
	if _, err := p.aggs.Bind(b, noDeadLetters{}); err != nil {
		return false
	}
	for _, a := range p.aggs.All {
		if !a.(aggfunc.Commutative).Small() {
			return false
		}
	}
	p.divide(b)
	kept := p.kept
	for _, s := range p.panes {
		if len(s.rows) == 0 {
			continue
		}
		before := s.t.Size()
		p.slots = s.t.Slots(b.Hashes, b.Keys, s.rows, p.slots)
		p.aggs.UpdateChecked(s.t.Cols, s.rows, p.slots) // small values do not overflow
		p.aggs.UpdateUnchecked(s.t.Cols, s.rows, p.slots)
		p.added, p.kept = p.added+int64(len(s.rows)), p.kept+int64(s.t.Size()-before)
	}
	if n := int64(b.N); n > 0 {
		size := int64(32+8*len(p.aggs.Schema)) + int64(len(b.Keys.Bytes))/n
		if p.texts {
			size += b.Bytes() / n
		}
		p.bytes += (p.kept - kept) * size
	}
	b.Release()
	return true
}

// maxPanes is the number of panes from which on rows are not added up any more. Each pane has a table of its own,
// which does not pay if a snapshot has few rows of each: days of history, for example, and windows of a second.
const maxPanes = 1024

// noDeadLetters refuses batches with rows for which the condition of an aggregate fails.
type noDeadLetters struct{ operator.Collector }

// Dead implements Collector.
func (noDeadLetters) Dead(*batch.Batch, int, string) error { return errors.New("a condition fails") }

// divide gives each pane its rows.
func (p *PreAggregator) divide(b *batch.Batch) {
	for _, s := range p.panes {
		s.rows = s.rows[:0]
	}
	if p.slide == 0 {
		p.pane(0).rows = p.all.First(b.N)
		return
	}
	var s *sums
	for i, t := range b.Times {
		if s == nil || t < s.from || t-s.from >= p.slide {
			s = p.pane(t - (t%p.slide+p.slide)%p.slide)
		}
		s.rows = append(s.rows, int32(i))
	}
}

// pane returns the sums of a pane.
func (p *PreAggregator) pane(from int64) *sums {
	i, fresh := p.froms.of(from)
	if !fresh {
		return p.panes[i]
	}
	s := &sums{from: from}
	if n := len(p.spare); n > 0 {
		s.t, p.spare = p.spare[n-1], p.spare[:n-1]
	} else {
		s.t = objstate.NewTable(p.aggs.Schema)
	}
	p.panes = append(p.panes, s)
	return s
}

// Bytes returns about the size of the sums.
func (p *PreAggregator) Bytes() int64 { return p.bytes }

// Take removes and returns the sums. If they are not far fewer than the rows, the next rows are not added up.
func (p *PreAggregator) Take() (out []*batch.Batch) {
	for _, s := range p.panes {
		out = append(out, p.Batch(s))
		s.t.Reset()
		p.spare = append(p.spare, s.t)
	}
	p.panes = p.panes[:0]
	p.froms.reset()
	switch {
	case p.pause > 0:
		p.pause--
	case p.kept > p.added/2:
		p.paused = min(2*p.paused+1, maxPause)
		p.pause = p.paused
	default:
		p.paused = 0
	}
	p.added, p.kept, p.bytes = 0, 0, 0
	return out
}

// maxPause is the largest number of snapshots for which rows are not added up before it is tried again.
const maxPause = 63

// Batch returns the sums of a pane.
func (p *PreAggregator) Batch(s *sums) *batch.Batch {
	n, b := s.t.Size(), batch.NewBuilder(p.schema)
	for i, c := range s.t.Cols {
		for slot := range n {
			appendStored(b, i, c, slot)
		}
	}
	out := batch.New(p.schema, b.Build(), n, nil)
	out.Hashes, out.Keys = s.t.AppendKeys(nil, out.Keys)
	out.Times = slices.Repeat([]int64{s.from}, n)
	return out
}

// appendStored appends a value of state.
func appendStored(b *batch.Builder, col int, c objstate.Column, slot int) {
	switch {
	case c.Valid != nil && !c.Valid[slot]:
		b.AppendNull(col)
	case c.Ints != nil:
		b.AppendInt(col, c.Ints[slot])
	case c.Floats != nil:
		b.AppendFloat(col, c.Floats[slot])
	case c.Bools != nil:
		b.AppendBool(col, c.Bools[slot])
	default:
		b.AppendString(col, c.Strings[slot])
	}
}
