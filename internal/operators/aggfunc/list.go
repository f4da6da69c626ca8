package aggfunc

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// List is the aggregates of an operator. Their accumulators are the first columns of its table.
type List struct {
	Specs      []plan.Agg
	All        []Aggregate
	Checked    []Checked         // nil if the aggregate cannot overflow
	At         []int             // the aggregate's first accumulator
	Schema     segment.Schema    // of all accumulators
	conditions []*condition      // each of them once
	under      []*condition      // by aggregate; nil: it counts all rows
	Values     []*distinctValues // of running aggregates with distinct
	changelog  bool              // the input may retract rows
	Store      *objstate.Store   // for its memory limit; may be nil
}

// Features returns ConsumesDictionaries unless an aggregate reads a string column.
func Features(specs []plan.Agg, in *arrow.Schema) operator.Features {
	for _, f := range in.Fields() {
		if operator.IsBytes(f.Type) && slices.ContainsFunc(specs, func(a plan.Agg) bool { return a.Column == f.Name || a.By == f.Name }) {
			return 0
		}
	}
	return operator.ConsumesDictionaries
}

func NewList(specs []plan.Agg, in *arrow.Schema, of Context) (*List, error) {
	g := &List{Specs: specs, changelog: of.Changelog}
	for i, a := range specs {
		agg, err := NewAggregate(a, in, of)
		if err != nil {
			return nil, fmt.Errorf("aggregate %q: %w", a.Name, err)
		}
		c, err := g.condition(a.Filter, in)
		if err != nil {
			return nil, fmt.Errorf("the condition of aggregate %q: %w", a.Name, err)
		}
		checked, _ := agg.(Checked)
		g.All, g.Checked, g.under = append(g.All, agg), append(g.Checked, checked), append(g.under, c)
		g.At = append(g.At, len(g.Schema))
		for _, f := range agg.accumulators() {
			f.Name = fmt.Sprintf("%d.%s", i, f.Name)
			g.Schema = append(g.Schema, f)
		}
		if CountsOnce(a) && !of.InWindow {
			if err := g.distinct(i, in.FieldIndices(a.Column)[0], in, of.Changelog); err != nil {
				return nil, fmt.Errorf("aggregate %q: %w", a.Name, err)
			}
		}
	}
	return g, nil
}

// apart reports whether aggregate k gets its rows from distinctValues.
func (g *List) apart(k int) bool { return len(g.Values) > 0 && CountsOnce(g.Specs[k]) }

// Bind sets the batch that the next updates read. It takes over the reference of b and returns one of
// the rows that can be aggregated: if a condition cannot be computed for a row, the row becomes a dead
// letter and counts nowhere.
func (g *List) Bind(b *batch.Batch, out operator.Collector) (*batch.Batch, error) {
	b, err := g.evaluate(b, out)
	if err != nil {
		return b, err
	}
	for _, a := range g.All {
		a.Bind(b)
	}
	var before *distinctValues
	for _, d := range g.Values {
		d.Bind(b, before)
		before = d
	}
	return b, nil
}

// of returns the accumulators of aggregate k.
func (g *List) of(k int, cols []objstate.Column) []objstate.Column { return cols[g.At[k]:] }

// UpdateUnchecked adds rows[k] of the batch to slots[k], for each k, in the aggregates that cannot
// overflow. These come last: a row that the others refuse must not count in them.
func (g *List) UpdateUnchecked(cols []objstate.Column, rows []int32, slots []uint32) {
	g.begin()
	g.updateOthers(cols, rows, slots)
}

// updateOthers is UpdateUnchecked in an update that has begun.
func (g *List) updateOthers(cols []objstate.Column, rows []int32, slots []uint32) {
	one := SingleGroup(slots)
	for k, a := range g.All {
		if g.Checked[k] != nil || g.apart(k) {
			continue
		}
		if n, ok := a.(*CountAgg); ok && one && n.countsAll() {
			g.of(k, cols)[0].Ints[slots[0]] += int64(g.under[k].number(rows))
			continue
		}
		rows, slots := g.counted(k, rows, slots)
		a.Update(g.of(k, cols), rows, slots)
	}
}

// SingleGroup reports whether there are slots and all of them are the same, as in batches whose rows have one key.
func SingleGroup(slots []uint32) bool {
	for _, s := range slots {
		if s != slots[0] {
			return false
		}
	}
	return len(slots) > 0
}

// UpdateChecked is UpdateUnchecked for the aggregates that can overflow. If one does, UpdateChecked
// undoes all of them and returns false.
func (g *List) UpdateChecked(cols []objstate.Column, rows []int32, slots []uint32) (ok bool) {
	g.begin()
	for k, a := range g.Checked {
		if a == nil || g.apart(k) {
			continue
		}
		counted, in := g.counted(k, rows, slots)
		if a.Update(g.of(k, cols), counted, in); !a.inRange() {
			g.undo(k+1, cols, rows, slots)
			return false
		}
	}
	return true
}

// Update adds rows of b to the slots of their keys, and returns those that fit. A row with which a sum
// would overflow becomes a dead letter and counts nowhere.
func (g *List) Update(b *batch.Batch, cols []objstate.Column, rows []int32, slots []uint32, out operator.Collector) (
	fit []int32, in []uint32, err error) {
	if g.UpdateChecked(cols, rows, slots) {
		g.updateOthers(cols, rows, slots)
	} else {
		if rows, slots, err = g.updateEach(b, cols, rows, slots, out); err != nil {
			return nil, nil, err
		}
		g.UpdateUnchecked(cols, rows, slots)
	}
	return rows, slots, g.updateDistinct(cols, rows, slots)
}

// updateEach is UpdateChecked row by row.
func (g *List) updateEach(b *batch.Batch, cols []objstate.Column, rows []int32, slots []uint32, out operator.Collector) (
	fit []int32, in []uint32, err error) {
	for k, row := range rows {
		if g.UpdateChecked(cols, rows[k:k+1], slots[k:k+1]) {
			fit, in = append(fit, row), append(in, slots[k])
			continue
		}
		reason := fmt.Sprintf("the sum of column %q overflows", g.Overflowing(cols, row, slots[k]))
		if g.changelog || b.Signs != nil { // the row, or the one that it retracts, must count later
			return nil, nil, base.WithKind(base.Invalid, fmt.Errorf("%s: convert it to a decimal or a float, or correct the "+
				"rows of a captured table and start the job with --resnapshot SOURCE", reason))
		}
		if err := out.Dead(b, int(row), reason); err != nil {
			return nil, nil, err
		}
	}
	return fit, in, nil
}

// Revert undoes the last updates of those of the first n aggregates that can overflow.
func (g *List) Revert(n int, cols []objstate.Column, rows []int32, slots []uint32) {
	g.begin()
	g.undo(n, cols, rows, slots)
}

// undo is revert in an update that has begun.
func (g *List) undo(n int, cols []objstate.Column, rows []int32, slots []uint32) {
	for k, a := range g.Checked[:n] {
		if a != nil && !g.apart(k) {
			rows, slots := g.counted(k, rows, slots)
			a.Revert(g.of(k, cols), rows, slots)
		}
	}
}

// Overflowing returns the column whose sum cannot take a row, or "" if all can.
func (g *List) Overflowing(cols []objstate.Column, row int32, slot uint32) string {
	for k, a := range g.Checked {
		if a != nil && !g.apart(k) && g.under[k].holds(row) && !a.fits(g.of(k, cols), row, slot) {
			return g.Specs[k].Column
		}
	}
	return ""
}

// MergeSlots adds the accumulators of slot j to those of slot i, provided that a row fits into the sum of
// both. Otherwise it changes nothing, and returns the column whose sum overflows.
func (g *List) MergeSlots(cols []objstate.Column, i, j uint32, row int32) (overflowing string) {
	for k, a := range g.Checked {
		if a != nil && !a.Merge(g.of(k, cols), i, g.of(k, cols), j) {
			g.split(k+1, cols, i, j)
			return g.Specs[k].Column
		}
	}
	if column := g.Overflowing(cols, row, i); column != "" {
		g.split(len(g.Checked), cols, i, j)
		return column
	}
	for k, a := range g.All {
		if g.Checked[k] == nil {
			a.Merge(g.of(k, cols), i, g.of(k, cols), j)
		}
	}
	return ""
}

// MergeAll adds the accumulators of another table to those of slots, given one for each slot of that table. No
// sum can overflow, because all values were small.
func (g *List) MergeAll(cols []objstate.Column, slots []uint32, from []objstate.Column) {
	for k, a := range g.All {
		to, from := g.of(k, cols), g.of(k, from)
		for j, i := range slots {
			a.Merge(to, i, from, uint32(j))
		}
	}
}

// SubtractAll undoes MergeAll, for aggregates that are divisible.
func (g *List) SubtractAll(cols []objstate.Column, slots []uint32, from []objstate.Column) {
	for k, a := range g.All {
		to, from, a := g.of(k, cols), g.of(k, from), a.(Invertible)
		for j, i := range slots {
			a.split(to, i, from, uint32(j))
		}
	}
}

// split undoes merge for those of the first n aggregates that can overflow.
func (g *List) split(n int, cols []objstate.Column, i, j uint32) {
	for k, a := range g.Checked[:n] {
		if a != nil {
			a.split(g.of(k, cols), i, g.of(k, cols), j)
		}
	}
}

// listCopies is about how often a collected list is copied on its way into a batch.
const listCopies = 8

// Emit appends the results of slots to the output, from column col on.
func (g *List) Emit(cols []objstate.Column, slots []uint32, out *batch.Builder, col int) {
	for k, a := range g.All {
		acc := g.of(k, cols)
		switch a := a.(type) {
		case *CountAgg: // the most common aggregate
			a.emitAll(acc, slots, out, col+k)
		case *objectAgg:
			if _, list := a.f.(*collect); list && g.Store != nil {
				g.Store.ReserveCopies(&acc[0], slots, listCopies)
			}
			a.emitAll(acc, slots, out, col+k)
		default:
			for _, slot := range slots {
				a.Emit(acc, slot, out, col+k)
			}
		}
	}
}
