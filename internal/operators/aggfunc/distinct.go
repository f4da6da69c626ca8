package aggfunc

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// distinctValues is the different values of a column for each key. It passes only those rows on to
// aggregates with distinct that add a value, or remove the last row with one. All of these aggregates
// over the column share the values: each has a bit for every condition under which it has been seen,
// or over a changelog the number of its rows.
type distinctValues struct {
	col        int
	column     string
	changelog  bool
	conditions []*condition // at most 63
	of         [][]int      // by condition: the aggregates

	encoder *rowkey.Encoder
	codes   rowkey.Column
	null    arrow.Array
	signs   []int8
	under   []uint64 // by row: the conditions that hold
	always  bool     // one holds for all rows
	values  *objstate.Entries
	counts  []int32    // result of counted
	in      []uint32   // result of counted
	at      []uint32   // by row of the update: its value
	Sets    *intSets   // of integers that are never retracted, instead of an entry for each value
	ints    []int64    // by row: its value for sets
	fresh   []newFlags // the conditions under which values are new
	rows    [][]int32  // by condition: rows of the current update that change the set of values
	slots   [][]uint32
}

// seenColumn has the bits of the conditions.
const seenColumn = "seen"

// changesColumn has the changes of a set of integers. Such a row has no bits of its own.
const changesColumn = "changes"

var changesField = arrow.Field{Name: changesColumn, Type: arrow.BinaryTypes.Binary, Nullable: true}

// maxConditions is the number of conditions that share a table of values.
const maxConditions = 63

// distinct adds aggregate k, which is over column col, to the values that it can share.
func (g *List) distinct(k, col int, in *arrow.Schema, changelog bool) error {
	c := g.under[k]
	i := slices.IndexFunc(g.Values, func(d *distinctValues) bool {
		return d.col == col && (len(d.conditions) < maxConditions || slices.Contains(d.conditions, c))
	})
	if i < 0 {
		e, err := rowkey.NewEncoder([]arrow.Field{in.Field(col)})
		if err != nil {
			return err
		}
		i = len(g.Values)
		d := &distinctValues{col: col, column: in.Field(col).Name, changelog: changelog, encoder: e}
		if code := integerCode(in.Field(col).Type); code != nil && !changelog {
			d.Sets = &intSets{code: code, barrier: 1}
		}
		g.Values = append(g.Values, d)
	}
	d := g.Values[i]
	at := slices.Index(d.conditions, c)
	if at < 0 {
		at = len(d.conditions)
		d.conditions, d.of = append(d.conditions, c), append(d.of, nil)
		d.rows, d.slots = append(d.rows, nil), append(d.slots, nil)
	}
	d.of[at] = append(d.of[at], k)
	if d.Sets != nil {
		d.Sets.all = 1<<len(d.conditions) - 1
	}
	return nil
}

// schema returns the columns of a value.
func (d *distinctValues) schema() segment.Schema {
	if d.Sets != nil {
		return segment.Schema{{Name: seenColumn, Type: types.Int64}, changesField}
	}
	if !d.changelog {
		return segment.Schema{{Name: seenColumn, Type: types.Int64}}
	}
	out := make(segment.Schema, len(d.conditions))
	for i := range out {
		out[i] = arrow.Field{Name: fmt.Sprintf("%d.rows", i), Type: types.Int64}
	}
	return out
}

// open sets the table of values.
func (d *distinctValues) open(e *objstate.Entries) {
	if d.values = e; d.Sets != nil {
		d.Sets.runs = e
	} else {
		e.Sparse()
	}
}

// Bind sets the batch that the next updates read. Before is other values that have been bound, or nil.
func (d *distinctValues) Bind(b *batch.Batch, before *distinctValues) {
	if d.Sets != nil {
		d.ints, _ = operator.Integers(b.Cols[d.col])
	} else {
		d.encoder.Encode(b.Cols[d.col:d.col+1], b.N, &d.codes)
	}
	d.signs, d.null = b.Signs, nil
	if b.Cols[d.col].NullN() > 0 {
		d.null = b.Cols[d.col]
	}
	if before != nil && slices.Equal(d.conditions, before.conditions) {
		d.under, d.always = before.under, before.always
		return
	}
	d.under = bitsOf(d.conditions, b.N, d.under)
	d.always = slices.Contains(d.conditions, nil)
}

// Update updates the sets of values, and then the aggregates with the rows that have changed them.
func (d *distinctValues) Update(g *List, cols []objstate.Column, rows []int32, slots []uint32) error {
	for i := range d.rows {
		d.rows[i], d.slots[i] = d.rows[i][:0], d.slots[i][:0]
	}
	if rows, slots = d.counted(rows, slots); len(rows) == 0 {
		return nil
	}
	switch {
	case d.Sets != nil:
		d.fresh = d.Sets.see(slots, rows, d.ints, d.under, d.fresh)
		for _, f := range d.fresh {
			d.change(slots[f.k], rows[f.k], f.flags)
		}
	case d.changelog:
		if d.values.Paged() { // all together, instead of one by one
			d.at = d.values.EnsureAll(slots, d.codes, rows, d.at)
		}
		for k, slot := range slots {
			d.change(slot, rows[k], d.count(slot, rows[k]))
		}
	default:
		d.see(rows, slots)
	}
	for i, all := range d.of {
		for _, k := range all {
			g.All[k].Update(g.of(k, cols), d.rows[i], d.slots[i])
			if c := g.Checked[k]; c != nil && !c.inRange() {
				return base.WithKind(base.Invalid, fmt.Errorf(
					"the sum of the distinct values of column %q overflows: convert it to a decimal or a float", d.column))
			}
		}
	}
	return nil
}

// counted returns the rows that have a value and fulfil a condition, with their slots.
func (d *distinctValues) counted(rows []int32, slots []uint32) ([]int32, []uint32) {
	if d.always && d.null == nil {
		return rows, slots
	}
	d.counts, d.in = d.counts[:0], d.in[:0]
	for k, slot := range slots {
		if row := rows[k]; d.under[row] != 0 && (d.null == nil || d.null.IsValid(int(row))) {
			d.counts = append(d.counts, row)
			d.in = append(d.in, slot)
		}
	}
	return d.counts, d.in
}

// change passes a row on to the aggregates whose sets of values it has changed, given their conditions.
func (d *distinctValues) change(slot uint32, row int32, changed uint64) {
	for ; changed != 0; changed &= changed - 1 {
		i := bits.TrailingZeros64(changed)
		d.rows[i] = append(d.rows[i], row)
		d.slots[i] = append(d.slots[i], slot)
	}
}

// see adds the values of rows that are never retracted.
func (d *distinctValues) see(rows []int32, slots []uint32) {
	d.at = d.values.EnsureAll(slots, d.codes, rows, d.at) // a new value has been seen under no condition
	all := d.values.Cols[0].Ints
	for k, x := range d.at {
		row, slot := rows[k], slots[k]
		if changed := d.under[row] &^ uint64(all[x]); changed != 0 {
			all[x] |= int64(changed)
			d.values.TouchOf(slot, x)
			d.change(slot, row, changed)
		}
	}
}

// count adds or removes a row with a value, and returns the conditions under which it is the first or
// was the last one.
func (d *distinctValues) count(slot uint32, row int32) (changed uint64) {
	x := d.values.Put(slot, d.codes.At(int(row)))
	sign, none := operator.SignAt(d.signs, row), true
	for i := range d.conditions {
		n := &d.values.Cols[i].Ints[x]
		if d.under[row]>>i&1 != 0 {
			if *n += sign; *n == (1+sign)/2 {
				changed |= 1 << i
			}
		}
		none = none && *n == 0
	}
	if none {
		d.values.Delete(x)
	}
	return changed
}
