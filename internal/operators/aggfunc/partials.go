package aggfunc

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// MergePartials is like Update for a batch of partial aggregates, whose PartialColumns are from.
func (g *List) MergePartials(b *batch.Batch, cols []objstate.Column, slots []uint32, from []objstate.Column,
	rows []int32, out operator.Collector) (fit []int32, in []uint32, err error) {
	fit, in = rows[:0:0], slots[:0:0]
	for j, row := range rows {
		if column := g.MergeChecked(cols, slots[j], from, uint32(row)); column != "" {
			if err := RejectPartial(b, from, row, column, out); err != nil {
				return nil, nil, err
			}
			continue
		}
		fit, in = append(fit, row), append(in, slots[j])
	}
	g.MergeUnchecked(cols, in, from, fit)
	return fit, in, nil
}

// MergeChecked merges one row of from into the aggregates that can overflow. On overflow, it
// changes nothing and returns the name of the input column.
func (g *List) MergeChecked(cols []objstate.Column, slot uint32, from []objstate.Column, row uint32) string {
	for k, a := range g.checked {
		if a != nil && !a.merge(g.acc(k, cols), slot, g.acc(k, from), row) {
			g.subtract(k+1, cols, slot, from, row)
			return g.specs[k].Column
		}
	}
	return ""
}

// SubtractChecked undoes MergeChecked.
func (g *List) SubtractChecked(cols []objstate.Column, slot uint32, from []objstate.Column, row uint32) {
	g.subtract(len(g.aggs), cols, slot, from, row)
}

// subtract undoes a merge in the checked aggregates among the first n.
func (g *List) subtract(n int, cols []objstate.Column, slot uint32, from []objstate.Column, row uint32) {
	for k, a := range g.checked[:n] {
		if a != nil {
			a.subtract(g.acc(k, cols), slot, g.acc(k, from), row)
		}
	}
}

// MergeUnchecked merges the partial aggregate rows[k] of from into slots[k], in the aggregates that
// cannot overflow.
func (g *List) MergeUnchecked(cols []objstate.Column, slots []uint32, from []objstate.Column, rows []int32) {
	for k, a := range g.aggs {
		if g.checked[k] != nil || CountsDistinct(g.specs[k]) {
			continue
		}
		to, from := g.acc(k, cols), g.acc(k, from)
		for j, slot := range slots {
			a.merge(to, slot, from, uint32(rows[j]))
		}
	}
}

// MergeAll merges row j of from into slots[j], for each j. It does not check for overflow, so from
// must have been built from SmallValues.
func (g *List) MergeAll(cols []objstate.Column, slots []uint32, from []objstate.Column) {
	for k, a := range g.aggs {
		to, from := g.acc(k, cols), g.acc(k, from)
		for j, i := range slots {
			a.merge(to, i, from, uint32(j))
		}
	}
}

// SubtractAll undoes MergeAll. The list must be Invertible.
func (g *List) SubtractAll(cols []objstate.Column, slots []uint32, from []objstate.Column) {
	for k, a := range g.aggs {
		to, from, a := g.acc(k, cols), g.acc(k, from), a.(invertible)
		for j, i := range slots {
			a.subtract(to, i, from, uint32(j))
		}
	}
}

// MergeSlots merges slot j into slot i, provided that row can then be added without overflow.
// Otherwise it changes nothing and returns the name of the overflowing input column.
func (g *List) MergeSlots(cols []objstate.Column, i, j uint32, row int32) string {
	if column := g.MergeChecked(cols, i, cols, j); column != "" {
		return column
	}
	if column := g.Overflowing(cols, row, i); column != "" {
		g.SubtractChecked(cols, i, cols, j)
		return column
	}
	for k, a := range g.aggs {
		if g.checked[k] == nil {
			a.merge(g.acc(k, cols), i, g.acc(k, cols), j)
		}
	}
	for k, marker := range g.markers { // only stored slots have it set, so the other merges ignore it
		if g.isUnknown(k, cols, j) {
			cols[marker].Ints[i] = 1
		}
	}
	return ""
}

// PartialSchema returns the schema of batches that carry the list's accumulators.
func (g *List) PartialSchema() *arrow.Schema {
	mark := arrow.NewMetadata([]string{partialKey}, []string{""})
	return arrow.NewSchema(g.Schema, &mark)
}

// PartialBatch copies the first n slots of cols to a batch with a PartialSchema. The caller must
// release it.
func PartialBatch(schema *arrow.Schema, cols []objstate.Column, n int) *batch.Batch {
	b := batch.NewBuilder(schema)
	for i := range cols {
		for slot := range uint32(n) {
			appendStored(b, i, &cols[i], slot)
		}
	}
	return batch.New(schema, b.Build(), n, nil)
}

// IsPartial reports whether b holds partial aggregates rather than input rows.
func IsPartial(b *batch.Batch) bool {
	return b.Schema.HasMetadata() && b.Schema.Metadata().FindKey(partialKey) >= 0
}

// InputRows returns the number of selected rows of b or, if they are partial aggregates, of the rows that they stand for.
func InputRows(b *batch.Batch) (n int64) {
	if !IsPartial(b) {
		return int64(b.Len())
	}
	weights := batch.Int64s(b.Cols[len(b.Cols)-1])
	for _, i := range operator.Selected(b, nil) {
		n += weights[i]
	}
	return n
}

// PartialColumns returns a batch of partial aggregates as accumulators, indexed by row. The last
// column is the input row count. The result is valid until b is released.
func (g *List) PartialColumns(b *batch.Batch) []objstate.Column {
	out := make([]objstate.Column, len(b.Cols))
	for i, f := range b.Schema.Fields() {
		c, v := &out[i], vector.Of(b.Cols[i])
		c.Field, c.Ints, c.Floats = f, v.Ints, v.Floats
		if f.Nullable {
			c.Valid = make([]bool, b.N)
			for row := range c.Valid {
				c.Valid[row] = !v.IsNull(row)
			}
		}
		if v.Layout == types.Bytes {
			c.Strings = make([]string, b.N)
			for row := range c.Strings {
				c.Strings[row] = string(v.Bytes(row)) // a copy, because state may keep it
			}
		}
	}
	for k, a := range g.specs {
		if !CountsDistinct(a) {
			continue
		}
		end := len(g.Schema)
		if k+1 < len(g.offsets) {
			end = g.offsets[k+1]
		}
		// Placeholders keep the other accumulators at their offsets.
		out = slices.Insert(out, g.offsets[k], make([]objstate.Column, end-g.offsets[k])...)
	}
	return out
}

// RejectPartial reports an overflowing partial aggregate as a dead letter. Only its key is
// reported, because the original rows are gone.
func RejectPartial(b *batch.Batch, from []objstate.Column, row int32, column string, out operator.Collector) error {
	return out.DeadKey(b.Keys.At(int(row)), base.Time(b.Times[row]), sqlstate.OutOfRange.Errorf(
		"the sum of column %q overflows with %d pre-aggregated rows: convert it to a decimal or a float", column,
		from[len(from)-1].Ints[row]))
}

// partialKey is the schema metadata key that marks partial aggregates.
const partialKey = "sabot.sums"
