package aggfunc

import (
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// MergePartials adds sums to the slots of their keys, and returns the rows that fit. A sum that overflows is left out.
func (g *List) MergePartials(b *batch.Batch, cols []objstate.Column, slots []uint32, from []objstate.Column, rows []int32,
	out operator.Collector) (fit []int32, in []uint32, err error) {
	fit, in = rows[:0:0], slots[:0:0]
	for j, row := range rows {
		if column := g.MergeChecked(cols, slots[j], from, uint32(row)); column != "" {
			if err := DeadSum(b, from, row, column, out); err != nil {
				return nil, nil, err
			}
			continue
		}
		fit, in = append(fit, row), append(in, slots[j])
	}
	g.MergeUnchecked(cols, in, from, fit)
	return fit, in, nil
}

// MergeChecked adds a row of sums in the aggregates that can overflow. If one does, MergeChecked changes nothing and returns
// its column.
func (g *List) MergeChecked(cols []objstate.Column, slot uint32, from []objstate.Column, row uint32) (overflowing string) {
	for k, a := range g.Checked {
		if a != nil && !a.Merge(g.of(k, cols), slot, g.of(k, from), row) {
			g.SubtractChecked(k+1, cols, slot, from, row)
			return g.Specs[k].Column
		}
	}
	return ""
}

// SubtractChecked undoes MergeChecked for those of the first n aggregates that can overflow.
func (g *List) SubtractChecked(n int, cols []objstate.Column, slot uint32, from []objstate.Column, row uint32) {
	for k, a := range g.Checked[:n] {
		if a != nil {
			a.split(g.of(k, cols), slot, g.of(k, from), row)
		}
	}
}

// MergeUnchecked adds rows of sums to slots in the aggregates that cannot overflow.
func (g *List) MergeUnchecked(cols []objstate.Column, slots []uint32, from []objstate.Column, rows []int32) {
	for k, a := range g.All {
		if g.Checked[k] != nil {
			continue
		}
		to, from := g.of(k, cols), g.of(k, from)
		for j, slot := range slots {
			a.Merge(to, slot, from, uint32(rows[j]))
		}
	}
}

// IsPartial reports whether a batch comes from a PreAggregator.
func IsPartial(b *batch.Batch) bool {
	return b.Schema.HasMetadata() && b.Schema.Metadata().FindKey(SumsKey) >= 0
}

// PartialColumns returns the accumulators in a batch of sums, by row. The last column is the number of rows.
func PartialColumns(b *batch.Batch) []objstate.Column {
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
			c.Strings = make([]string, b.N)
			for row := range c.Strings {
				c.Strings[row] = strings.Clone(a.Value(row)) // state keeps it
			}
		case interface{ Value(int) []byte }:
			c.Strings = make([]string, b.N)
			for row := range c.Strings {
				c.Strings[row] = string(a.Value(row))
			}
		}
	}
	return out
}

// DeadSum makes a sum that overflows a dead letter of its key, because its original rows are not known here.
func DeadSum(b *batch.Batch, from []objstate.Column, row int32, column string, out operator.Collector) error {
	return out.DeadKey(b.Keys.At(int(row)), base.Time(b.Times[row]), fmt.Sprintf(
		"the sum of column %q overflows with %d rows that were added up: convert it to a decimal or a float", column,
		from[len(from)-1].Ints[row]))
}

// SumsKey marks the schema of sums. Operators that can merge them look for it.
const SumsKey = "sabot.sums"
