package operators

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// aggregates is the aggregates of an operator. Their accumulators are the first columns of its table.
type aggregates struct {
	specs      []plan.Agg
	all        []aggregate
	checked    []checkedAggregate // nil if the aggregate cannot overflow
	at         []int              // the aggregate's first accumulator
	schema     segment.Schema     // of all accumulators
	conditions []*condition       // each of them once
	under      []*condition       // by aggregate; nil: it counts all rows
	values     []*distinctValues  // of running aggregates with distinct
	changelog  bool               // the input may retract rows
	texts      bool               // some aggregates read a column of text
	store      *objstate.Store    // for its memory limit; may be nil
}

// takesDictionaries reports whether the columns of text that no aggregate reads may be dictionaries.
func (g *aggregates) takesDictionaries() bool { return !g.texts }

func newAggregates(specs []plan.Agg, in *arrow.Schema, of aggregated) (*aggregates, error) {
	g := &aggregates{specs: specs, changelog: of.changelog}
	for i, a := range specs {
		agg, err := newAggregate(a, in, of)
		if err != nil {
			return nil, fmt.Errorf("aggregate %q: %w", a.Name, err)
		}
		for _, name := range []string{a.Column, a.By} {
			g.texts = g.texts || name != "" && isText(in.Field(in.FieldIndices(name)[0]).Type)
		}
		c, err := g.condition(a.Filter, in)
		if err != nil {
			return nil, fmt.Errorf("the condition of aggregate %q: %w", a.Name, err)
		}
		checked, _ := agg.(checkedAggregate)
		g.all, g.checked, g.under = append(g.all, agg), append(g.checked, checked), append(g.under, c)
		g.at = append(g.at, len(g.schema))
		for _, f := range agg.accumulators() {
			f.Name = fmt.Sprintf("%d.%s", i, f.Name)
			g.schema = append(g.schema, f)
		}
		if countsOnce(a) && !of.inWindow {
			if err := g.distinct(i, in.FieldIndices(a.Column)[0], in, of.changelog); err != nil {
				return nil, fmt.Errorf("aggregate %q: %w", a.Name, err)
			}
		}
	}
	return g, nil
}

// apart reports whether aggregate k gets its rows from distinctValues.
func (g *aggregates) apart(k int) bool { return len(g.values) > 0 && countsOnce(g.specs[k]) }

// bind sets the batch that the next updates read. It takes over the reference of b and returns one of
// the rows that can be aggregated: if a condition cannot be computed for a row, the row becomes a dead
// letter and counts nowhere.
func (g *aggregates) bind(b *batch.Batch, out Collector) (*batch.Batch, error) {
	b, err := g.evaluate(b, out)
	if err != nil {
		return b, err
	}
	for _, a := range g.all {
		a.bind(b)
	}
	var before *distinctValues
	for _, d := range g.values {
		d.bind(b, before)
		before = d
	}
	return b, nil
}

// of returns the accumulators of aggregate k.
func (g *aggregates) of(k int, cols []objstate.Column) []objstate.Column { return cols[g.at[k]:] }

// updateUnchecked adds rows[k] of the batch to slots[k], for each k, in the aggregates that cannot
// overflow. These come last: a row that the others refuse must not count in them.
func (g *aggregates) updateUnchecked(cols []objstate.Column, rows []int32, slots []uint32) {
	g.begin()
	g.updateOthers(cols, rows, slots)
}

// updateOthers is updateUnchecked in an update that has begun.
func (g *aggregates) updateOthers(cols []objstate.Column, rows []int32, slots []uint32) {
	one := areEqual(slots)
	for k, a := range g.all {
		if g.checked[k] != nil || g.apart(k) {
			continue
		}
		if n, ok := a.(*countAgg); ok && one && n.countsAll() {
			g.of(k, cols)[0].Ints[slots[0]] += int64(g.under[k].number(rows))
			continue
		}
		rows, slots := g.counted(k, rows, slots)
		a.update(g.of(k, cols), rows, slots)
	}
}

// areEqual reports whether there are slots and all of them are the same, as in batches whose rows have one key.
func areEqual(slots []uint32) bool {
	for _, s := range slots {
		if s != slots[0] {
			return false
		}
	}
	return len(slots) > 0
}

// updateChecked is updateUnchecked for the aggregates that can overflow. If one does, updateChecked
// undoes all of them and returns false.
func (g *aggregates) updateChecked(cols []objstate.Column, rows []int32, slots []uint32) (ok bool) {
	g.begin()
	for k, a := range g.checked {
		if a == nil || g.apart(k) {
			continue
		}
		counted, in := g.counted(k, rows, slots)
		if a.update(g.of(k, cols), counted, in); !a.inRange() {
			g.undo(k+1, cols, rows, slots)
			return false
		}
	}
	return true
}

// update adds rows of b to the slots of their keys, and returns those that fit. A row with which a sum
// would overflow becomes a dead letter and counts nowhere.
func (g *aggregates) update(b *batch.Batch, cols []objstate.Column, rows []int32, slots []uint32, out Collector) (
	fit []int32, in []uint32, err error) {
	if g.updateChecked(cols, rows, slots) {
		g.updateOthers(cols, rows, slots)
	} else {
		if rows, slots, err = g.updateEach(b, cols, rows, slots, out); err != nil {
			return nil, nil, err
		}
		g.updateUnchecked(cols, rows, slots)
	}
	return rows, slots, g.updateDistinct(cols, rows, slots)
}

// updateEach is updateChecked row by row.
func (g *aggregates) updateEach(b *batch.Batch, cols []objstate.Column, rows []int32, slots []uint32, out Collector) (
	fit []int32, in []uint32, err error) {
	for k, row := range rows {
		if g.updateChecked(cols, rows[k:k+1], slots[k:k+1]) {
			fit, in = append(fit, row), append(in, slots[k])
			continue
		}
		reason := fmt.Sprintf("the sum of column %q overflows", g.overflowing(cols, row, slots[k]))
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

// revert undoes the last updates of those of the first n aggregates that can overflow.
func (g *aggregates) revert(n int, cols []objstate.Column, rows []int32, slots []uint32) {
	g.begin()
	g.undo(n, cols, rows, slots)
}

// undo is revert in an update that has begun.
func (g *aggregates) undo(n int, cols []objstate.Column, rows []int32, slots []uint32) {
	for k, a := range g.checked[:n] {
		if a != nil && !g.apart(k) {
			rows, slots := g.counted(k, rows, slots)
			a.revert(g.of(k, cols), rows, slots)
		}
	}
}

// overflowing returns the column whose sum cannot take a row, or "" if all can.
func (g *aggregates) overflowing(cols []objstate.Column, row int32, slot uint32) string {
	for k, a := range g.checked {
		if a != nil && !g.apart(k) && g.under[k].holds(row) && !a.fits(g.of(k, cols), row, slot) {
			return g.specs[k].Column
		}
	}
	return ""
}

// merge adds the accumulators of slot j to those of slot i, provided that a row fits into the sum of
// both. Otherwise it changes nothing, and returns the column whose sum overflows.
func (g *aggregates) merge(cols []objstate.Column, i, j uint32, row int32) (overflowing string) {
	for k, a := range g.checked {
		if a != nil && !a.merge(g.of(k, cols), i, g.of(k, cols), j) {
			g.split(k+1, cols, i, j)
			return g.specs[k].Column
		}
	}
	if column := g.overflowing(cols, row, i); column != "" {
		g.split(len(g.checked), cols, i, j)
		return column
	}
	for k, a := range g.all {
		if g.checked[k] == nil {
			a.merge(g.of(k, cols), i, g.of(k, cols), j)
		}
	}
	return ""
}

// mergeAll adds the accumulators of another table to those of slots, given one for each slot of that table. No
// sum can overflow, because all values were small.
func (g *aggregates) mergeAll(cols []objstate.Column, slots []uint32, from []objstate.Column) {
	for k, a := range g.all {
		to, from := g.of(k, cols), g.of(k, from)
		for j, i := range slots {
			a.merge(to, i, from, uint32(j))
		}
	}
}

// splitAll undoes mergeAll, for aggregates that are divisible.
func (g *aggregates) splitAll(cols []objstate.Column, slots []uint32, from []objstate.Column) {
	for k, a := range g.all {
		to, from, a := g.of(k, cols), g.of(k, from), a.(divisibleAggregate)
		for j, i := range slots {
			a.split(to, i, from, uint32(j))
		}
	}
}

// split undoes merge for those of the first n aggregates that can overflow.
func (g *aggregates) split(n int, cols []objstate.Column, i, j uint32) {
	for k, a := range g.checked[:n] {
		if a != nil {
			a.split(g.of(k, cols), i, g.of(k, cols), j)
		}
	}
}

// listCopies is about how often a collected list is copied on its way into a batch.
const listCopies = 8

// emit appends the results of slots to the output, from column col on.
func (g *aggregates) emit(cols []objstate.Column, slots []uint32, out *batch.Builder, col int) {
	for k, a := range g.all {
		acc := g.of(k, cols)
		switch a := a.(type) {
		case *countAgg: // the most common aggregate
			a.emitAll(acc, slots, out, col+k)
		case *objectAgg:
			if _, list := a.f.(*collect); list && g.store != nil {
				g.store.ReserveCopies(&acc[0], slots, listCopies)
			}
			a.emitAll(acc, slots, out, col+k)
		default:
			for _, slot := range slots {
				a.emit(acc, slot, out, col+k)
			}
		}
	}
}
