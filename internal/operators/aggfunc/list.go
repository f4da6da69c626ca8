package aggfunc

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// List evaluates the aggregates of one operator in one lane. The operator owns the table, whose
// leading columns are the accumulators, and passes its columns to each call as cols.
type List struct {
	Schema segment.Schema  // the accumulators
	Store  *objstate.Store // value tables need it; if it is set, Emit reserves memory for large results

	in       *arrow.Schema
	ctx      Context
	filters  []*filter       // without duplicates
	distinct []*deduplicator // only in group aggregation

	// Indexed by aggregate.
	specs       []plan.Agg
	names       []string // see plan.StateNames
	aggs        []aggregate
	checked     []checked     // nil if the aggregate cannot overflow
	overflowing []overflowing // nil unless its result can, although it accepts all rows
	lists       []bool        // see function.list
	offsets     []int         // index of the first accumulator
	markers     []int         // index of its segment.MarkerField; -1 without plan.Agg.NullIfPartial
	filterOf    []*filter     // nil if the aggregate receives all rows
}

// Features returns ConsumesDictionaries unless an aggregate reads a string column.
func Features(specs []plan.Agg, in *arrow.Schema) operator.Features {
	for _, f := range in.Fields() {
		reads := func(a plan.Agg) bool {
			a.Filter = nil // expressions accept dictionaries
			return slices.Contains(a.Columns(), f.Name)
		}
		if types.IsString(f.Type) && slices.ContainsFunc(specs, reads) {
			return 0
		}
	}
	return operator.ConsumesDictionaries
}

// NewList builds aggregates that ResultFields has accepted.
func NewList(specs []plan.Agg, in *arrow.Schema, ctx Context) (*List, error) {
	g := &List{specs: specs, names: plan.StateNames(specs), in: in, ctx: ctx}
	for k, a := range specs {
		if first := slices.Index(g.names, g.names[k]); first < k {
			return nil, fmt.Errorf("aggregates %q and %q are both stored as %q", specs[first].Name, a.Name, g.names[k])
		}
		if err := g.add(k, ctx); err != nil {
			return nil, fmt.Errorf("aggregate %q: %w", a.Name, err)
		}
	}
	return g, g.disableUnusedBits()
}

func accumulatorPrefix(state string) string { return state + "." }

func (g *List) add(k int, ctx Context) error {
	agg, err := newAggregate(g.specs[k], g.in, ctx)
	if err != nil {
		return err
	}
	f, err := g.filterFor(g.specs[k].Filter, g.in)
	if err != nil {
		return fmt.Errorf("compile the condition: %w", err)
	}
	if a, ok := agg.(*distinctInGroup); ok {
		slot := plan.DistinctSlotOf(g.names[k])
		d, err := g.deduplicatorFor(k, slot)
		if err != nil {
			return err
		}
		d.attach(a, slot.Bit, f)
		f = nil // d applies the filter
	}
	c, _ := agg.(checked)
	g.aggs, g.checked, g.filterOf = append(g.aggs, agg), append(g.checked, c), append(g.filterOf, f)
	g.overflowing = append(g.overflowing, overflowingOf(agg))
	g.lists = append(g.lists, functions[g.specs[k].Func].list)
	g.offsets = append(g.offsets, len(g.Schema))
	for _, field := range agg.accumulators() {
		field.Name = accumulatorPrefix(g.names[k]) + field.Name
		g.Schema = append(g.Schema, field)
	}
	g.markers = append(g.markers, -1)
	if g.specs[k].NullIfPartial {
		g.markers[k] = len(g.Schema)
		g.Schema = append(g.Schema, segment.MarkerField(g.names[k]))
	}
	return nil
}

// isUnknown reports whether a slot had rows before an edit added aggregate k.
func (g *List) isUnknown(k int, cols []objstate.Column, slot uint32) bool {
	return g.markers[k] >= 0 && cols[g.markers[k]].Ints[slot] != 0
}

// deduplicatorFor returns the deduplicator of the set of aggregate k, creating it if necessary.
func (g *List) deduplicatorFor(k int, slot plan.DistinctSlot) (*deduplicator, error) {
	var prev *deduplicator
	for _, d := range g.distinct {
		if d.name == slot.Set {
			return d, nil
		}
		prev = d
	}
	col := g.in.FieldIndices(g.specs[k].Column)[0]
	set, err := newValueSet(g.in.Field(col), col, g.ctx)
	d := &deduplicator{name: slot.Set, col: col, user: k, set: set, prev: prev,
		filters: make([]*filter, slot.Bits), output: make([]selection, slot.Bits)}
	g.distinct = append(g.distinct, d)
	return d, err
}

// disableUnusedBits gives a filter that no row passes to the bits whose aggregates an edit has removed.
func (g *List) disableUnusedBits() (err error) {
	for _, d := range g.distinct {
		for bit := range d.filters {
			if d.used>>bit&1 != 0 {
				continue
			}
			if d.filters[bit], err = g.filterFor(new(plan.Lit(false)), g.in); err != nil {
				return err
			}
		}
	}
	return nil
}

// UsesEventTime reports whether some result depends on the event times of the rows.
func (g *List) UsesEventTime() bool {
	for k, a := range g.aggs {
		if o, ok := a.(*objectAgg); (ok && o.timed) || functions[g.specs[k].Func].byTime {
			return true
		}
	}
	return false
}

// Commutative reports whether all results are independent of row order, and can therefore be
// computed from partial aggregates.
func (g *List) Commutative() bool { return implement[commutative](g.aggs...) }

// Invertible reports whether SubtractAll is supported.
func (g *List) Invertible() bool { return implement[invertible](g.aggs...) }

// CanOverflow reports whether UpdateChecked can fail.
func (g *List) CanOverflow() bool {
	return slices.ContainsFunc(g.checked, func(a checked) bool { return a != nil })
}

// SmallValues reports whether the bound batch's values are too small to overflow a sum in practice.
// The list must be Commutative.
func (g *List) SmallValues() bool {
	return !slices.ContainsFunc(g.aggs, func(a aggregate) bool { return !a.(commutative).small() })
}

// Bind sets the input batch for the following updates. Rows for which a filter cannot be evaluated
// become dead letters and are deselected. Bind takes ownership of b. The caller must release the
// returned batch, even after an error.
func (g *List) Bind(b *batch.Batch, out operator.Collector) (*batch.Batch, error) {
	b, err := g.EvaluateFilters(b, out)
	if err != nil {
		return b, err
	}
	for _, a := range g.aggs {
		a.Bind(b)
	}
	return b, nil
}

// acc returns the accumulators of aggregate k.
func (g *List) acc(k int, cols []objstate.Column) []objstate.Column { return cols[g.offsets[k]:] }

// UpdateUnchecked completes a successful UpdateChecked by updating all other aggregates.
func (g *List) UpdateUnchecked(cols []objstate.Column, rows []int32, slots []uint32) {
	g.beginUpdate()
	g.updateUnchecked(cols, rows, slots)
}

// updateUnchecked is like UpdateUnchecked, but reuses the filters' cached selections.
func (g *List) updateUnchecked(cols []objstate.Column, rows []int32, slots []uint32) {
	one := SingleGroup(slots)
	for k, a := range g.aggs {
		if g.checked[k] != nil {
			continue
		}
		if n, ok := a.(*count); ok && one && n.countsAll() {
			g.acc(k, cols)[0].Ints[slots[0]] += int64(g.filterOf[k].count(rows))
			continue
		}
		rows, slots := g.filtered(k, rows, slots)
		a.update(g.acc(k, cols), rows, slots)
	}
}

// UpdateChecked adds rows[k] to slots[k], for each k, in the aggregates that can overflow. On
// overflow, it changes nothing and returns false.
func (g *List) UpdateChecked(cols []objstate.Column, rows []int32, slots []uint32) (ok bool) {
	g.beginUpdate()
	for k, a := range g.checked {
		if a == nil {
			continue
		}
		passing, in := g.filtered(k, rows, slots)
		a.update(g.acc(k, cols), passing, in)
		if !a.inRange() {
			g.undo(k+1, cols, rows, slots)
			return false
		}
	}
	return true
}

// Update adds rows[k] of the bound batch b to slots[k], for each k, and returns the accepted rows
// and their slots. A row that would overflow a sum becomes a dead letter. Over a changelog or with
// DISTINCT, all rows are accepted instead; see Failure.
func (g *List) Update(b *batch.Batch, cols []objstate.Column, rows []int32, slots []uint32,
	out operator.Collector) (fit []int32, in []uint32, err error) {
	if g.UpdateChecked(cols, rows, slots) {
		g.updateUnchecked(cols, rows, slots)
	} else {
		if rows, slots, err = g.updateRowByRow(b, cols, rows, slots, out); err != nil {
			return nil, nil, err
		}
		g.UpdateUnchecked(cols, rows, slots)
	}
	return rows, slots, nil
}

// updateRowByRow retries a failed UpdateChecked to isolate the rows that overflow.
func (g *List) updateRowByRow(b *batch.Batch, cols []objstate.Column, rows []int32, slots []uint32,
	out operator.Collector) (fit []int32, in []uint32, err error) {
	for k, row := range rows {
		if g.UpdateChecked(cols, rows[k:k+1], slots[k:k+1]) {
			fit, in = append(fit, row), append(in, slots[k])
			continue
		}
		reason := sqlstate.OutOfRange.Errorf("the sum of column %q overflows", g.Overflowing(cols, row, slots[k]))
		if err := out.Dead(b, int(row), reason); err != nil {
			return nil, nil, err
		}
	}
	return fit, in, nil
}

// Revert undoes a successful UpdateChecked.
func (g *List) Revert(cols []objstate.Column, rows []int32, slots []uint32) {
	g.beginUpdate()
	g.undo(len(g.aggs), cols, rows, slots)
}

// undo reverts the checked aggregates among the first n.
func (g *List) undo(n int, cols []objstate.Column, rows []int32, slots []uint32) {
	for k, a := range g.checked[:n] {
		if a != nil {
			rows, slots := g.filtered(k, rows, slots)
			a.revert(g.acc(k, cols), rows, slots)
		}
	}
}

// Overflowing returns the input column whose sum would overflow if row were added to slot, or "".
func (g *List) Overflowing(cols []objstate.Column, row int32, slot uint32) string {
	for k, a := range g.checked {
		if a != nil && g.filterOf[k].holds(row) && !a.fits(g.acc(k, cols), row, slot) {
			return g.specs[k].Column
		}
	}
	return ""
}

// listCopies estimates how many copies of a collected list exist while it is emitted.
const listCopies = 8

// Emit appends the results for slots to out, starting at column col.
func (g *List) Emit(cols []objstate.Column, slots []uint32, out *batch.Builder, col int) {
	for k, a := range g.aggs {
		acc := g.acc(k, cols)
		if g.Store != nil && g.lists[k] {
			g.Store.ReserveCopies(&acc[0], slots, listCopies)
		}
		if g.markers[k] < 0 {
			emitAll(a, acc, slots, out, col+k)
			continue
		}
		for _, slot := range slots {
			if g.isUnknown(k, cols, slot) {
				out.AppendNull(col + k)
			} else {
				a.emit(acc, slot, out, col+k)
			}
		}
	}
}

// MayFail reports whether Failure can return a reason.
func (g *List) MayFail() bool {
	return slices.ContainsFunc(g.overflowing, func(a overflowing) bool { return a != nil })
}

// Failure returns the reason that a slot has no result, or "" if it has one.
func (g *List) Failure(cols []objstate.Column, slot uint32) string {
	for k, a := range g.overflowing {
		if a != nil && a.overflows(g.acc(k, cols), slot) {
			return fmt.Sprintf("the sum of column %q overflows", g.specs[k].Column)
		}
	}
	return ""
}
