package operators

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// PreAggregator adds up the rows of a lane before they go to the worker that aggregates them. One row for each key,
// and for each window or pane, replaces all of them. Its columns are accumulators, so the aggregation can merge it.
type PreAggregator struct {
	aggs   *aggregates // of the operator, and the number of rows
	slide  int64       // between the ends of windows; 0: there are none
	schema *arrow.Schema
	panes  []*sums
	froms  timeNumbers // of panes
	spare  []*objstate.Table

	added, kept int64 // rows since the last Take: added, and left
	bytes       int64 // about the size of those left
	texts       bool  // some accumulators are text
	pause       int   // number of calls of Take for which rows are not added up, because few had the same key
	paused      int
	all         selection
	slots       []uint32
}

// sums is the rows of a pane.
type sums struct {
	from int64
	t    *objstate.Table
	rows []int32 // of the current batch
}

// sumsKey marks the schema of sums. Operators that can merge them look for it.
const sumsKey = "sabot.sums"

// NewPreAggregator returns nil if rows for the operator cannot be added up in advance: the order of rows matters, or
// some may be retracted.
func NewPreAggregator(n *Node) *PreAggregator {
	p := &PreAggregator{}
	specs := aggregatesOf(n.Spec)
	if specs == nil || n.In[0].Changelog {
		return nil
	}
	of := aggregated{timed: n.In[0].Timed}
	if w := n.Spec.Window; w != nil {
		of, p.slide = inWindows, w.Slide.Microseconds()
	}
	var err error
	p.aggs, err = newAggregates(append(slices.Clone(specs), plan.Agg{Func: plan.CountAgg, Name: rowsColumn}), n.In[0].Columns, of)
	if err != nil || len(p.aggs.values) > 0 {
		return nil
	}
	for _, a := range p.aggs.all {
		if _, ok := a.(unorderedAggregate); !ok {
			return nil
		}
	}
	p.texts = slices.ContainsFunc(p.aggs.schema, func(f arrow.Field) bool { return isText(f.Type) })
	mark := arrow.NewMetadata([]string{sumsKey}, []string{""})
	p.schema = arrow.NewSchema(p.aggs.schema, &mark)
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
	if _, err := p.aggs.bind(b, noDeadLetters{}); err != nil {
		return false
	}
	for _, a := range p.aggs.all {
		if !a.(unorderedAggregate).small() {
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
		p.aggs.updateChecked(s.t.Cols, s.rows, p.slots) // small values do not overflow
		p.aggs.updateUnchecked(s.t.Cols, s.rows, p.slots)
		p.added, p.kept = p.added+int64(len(s.rows)), p.kept+int64(s.t.Size()-before)
	}
	if n := int64(b.N); n > 0 {
		size := int64(32+8*len(p.aggs.schema)) + int64(len(b.Keys.Bytes))/n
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
type noDeadLetters struct{ Collector }

// Dead implements Collector.
func (noDeadLetters) Dead(*batch.Batch, int, string) error { return errors.New("a condition fails") }

// divide gives each pane its rows.
func (p *PreAggregator) divide(b *batch.Batch) {
	for _, s := range p.panes {
		s.rows = s.rows[:0]
	}
	if p.slide == 0 {
		p.pane(0).rows = p.all.first(b.N)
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
		s.t = objstate.NewTable(p.aggs.schema)
	}
	p.panes = append(p.panes, s)
	return s
}

// Bytes returns about the size of the sums.
func (p *PreAggregator) Bytes() int64 { return p.bytes }

// Take removes and returns the sums. If they are not far fewer than the rows, the next rows are not added up.
func (p *PreAggregator) Take() (out []*batch.Batch) {
	for _, s := range p.panes {
		out = append(out, p.batch(s))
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

// batch returns the sums of a pane.
func (p *PreAggregator) batch(s *sums) *batch.Batch {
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
		b.AppendString(col, c.Texts[slot])
	}
}

// areSums reports whether a batch comes from a PreAggregator.
func areSums(b *batch.Batch) bool {
	return b.Schema.HasMetadata() && b.Schema.Metadata().FindKey(sumsKey) >= 0
}

// columnsOfSums returns the accumulators in a batch of sums, by row. The last column is the number of rows.
func columnsOfSums(b *batch.Batch) []objstate.Column {
	out := make([]objstate.Column, len(b.Cols))
	for i, f := range b.Schema.Fields() {
		c := &out[i]
		c.Field = f
		if f.Nullable {
			c.Valid = make([]bool, b.N)
			for row := range c.Valid {
				c.Valid[row] = b.Cols[i].IsValid(row)
			}
		}
		switch a := b.Cols[i].(type) {
		case *array.Int64:
			c.Ints = a.Int64Values()
		case *array.Float64:
			c.Floats = a.Float64Values()
		case *array.Boolean:
			c.Bools = make([]bool, b.N)
			for row := range c.Bools {
				c.Bools[row] = a.Value(row)
			}
		case interface{ Value(int) string }:
			c.Texts = make([]string, b.N)
			for row := range c.Texts {
				c.Texts[row] = strings.Clone(a.Value(row)) // state keeps it
			}
		case interface{ Value(int) []byte }:
			c.Texts = make([]string, b.N)
			for row := range c.Texts {
				c.Texts[row] = string(a.Value(row))
			}
		}
	}
	return out
}

// mergeSums adds sums to the slots of their keys, and returns the rows that fit. A sum that overflows is left out.
func (g *aggregates) mergeSums(b *batch.Batch, cols []objstate.Column, slots []uint32, from []objstate.Column, rows []int32,
	out Collector) (fit []int32, in []uint32, err error) {
	fit, in = rows[:0:0], slots[:0:0]
	for j, row := range rows {
		if column := g.mergeSum(cols, slots[j], from, uint32(row)); column != "" {
			if err := deadSum(b, from, row, column, out); err != nil {
				return nil, nil, err
			}
			continue
		}
		fit, in = append(fit, row), append(in, slots[j])
	}
	g.mergeUnchecked(cols, in, from, fit)
	return fit, in, nil
}

// deadSum makes a sum that overflows a dead letter of its key, because its original rows are not known here.
func deadSum(b *batch.Batch, from []objstate.Column, row int32, column string, out Collector) error {
	return out.DeadKey(b.Keys.At(int(row)), base.Time(b.Times[row]), fmt.Sprintf(
		"the sum of column %q overflows with %d rows that were added up: convert it to a decimal or a float", column,
		from[len(from)-1].Ints[row]))
}

// mergeSum adds a row of sums in the aggregates that can overflow. If one does, mergeSum changes nothing and returns
// its column.
func (g *aggregates) mergeSum(cols []objstate.Column, slot uint32, from []objstate.Column, row uint32) (overflowing string) {
	for k, a := range g.checked {
		if a != nil && !a.merge(g.of(k, cols), slot, g.of(k, from), row) {
			g.splitSum(k+1, cols, slot, from, row)
			return g.specs[k].Column
		}
	}
	return ""
}

// splitSum undoes mergeSum for those of the first n aggregates that can overflow.
func (g *aggregates) splitSum(n int, cols []objstate.Column, slot uint32, from []objstate.Column, row uint32) {
	for k, a := range g.checked[:n] {
		if a != nil {
			a.split(g.of(k, cols), slot, g.of(k, from), row)
		}
	}
}

// mergeUnchecked adds rows of sums to slots in the aggregates that cannot overflow.
func (g *aggregates) mergeUnchecked(cols []objstate.Column, slots []uint32, from []objstate.Column, rows []int32) {
	for k, a := range g.all {
		if g.checked[k] != nil {
			continue
		}
		to, from := g.of(k, cols), g.of(k, from)
		for j, slot := range slots {
			a.merge(to, slot, from, uint32(rows[j]))
		}
	}
}
