package inline

import (
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

const (
	maxFilterKeys = 1 << 21 // a larger build input gets no filter
	maxFilterBits = 1 << 24
	bitsPerKey    = 1 << 12 // keeps the bitmap of a few scattered keys small
)

// keyFilter drops rows that cannot match the build input of a join, as close to their source as
// possible (sideways information passing). It covers one integer column of the key.
//
// It is a bitmap over the range of the keys. A range that is too wide wraps around, which only lets
// more rows pass. So do nulls, whose values are arbitrary.
type keyFilter struct {
	key    int     // index among the key columns
	values []int64 // of the build input, until it ends

	column      int // in the batches that are filtered
	first, span uint64
	words       []uint64
	ints        vector.Vector
}

// newKeyFilters returns a filter for each integer column of the key of a join.
func newKeyFilters(in []operator.RowType) (filters []*keyFilter) {
	left, right := in[0].KeyFields(), in[1].KeyFields()
	for k := range left {
		if types.LayoutOf(left[k].Type) == types.Int && types.LayoutOf(right[k].Type) == types.Int {
			filters = append(filters, &keyFilter{key: k})
		}
	}
	return filters
}

// add records the keys in a column of the build input, and reports whether the filter still has room.
func (f *keyFilter) add(column arrow.Array, sel []int32) bool {
	f.ints.Reset(column)
	if sel == nil {
		f.values = append(f.values, f.ints.Ints...)
	}
	for _, row := range sel {
		f.values = append(f.values, f.ints.Ints[row])
	}
	return len(f.values) <= maxFilterKeys
}

// seal turns the keys into the bitmap.
func (f *keyFilter) seal() {
	if len(f.values) > 0 {
		f.first = uint64(slices.Min(f.values))
		f.span = uint64(slices.Max(f.values)) - f.first
	}
	last := min(f.span, maxFilterBits-1, bitsPerKey*uint64(len(f.values)))
	f.words = make([]uint64, 1<<bits.Len64(last/64))
	for _, v := range f.values {
		at := uint64(v) - f.first
		f.words[at/64&uint64(len(f.words)-1)] |= 1 << (at % 64)
	}
	f.values = nil
}

// apply narrows the selection of b, which it consumes.
func (f *keyFilter) apply(b *batch.Batch, rows []int32) *batch.Batch {
	f.ints.Reset(b.Cols[f.column])
	ints, words, first, span, n := f.ints.Ints, f.words, f.first, f.span, 0
	sel := make([]int32, len(rows))
	for _, row := range rows {
		at := uint64(ints[row]) - first
		_, outside := bits.Sub64(span, at, 0)
		sel[n] = row
		n += int(words[at/64&uint64(len(words)-1)] >> (at % 64) & 1 &^ outside) // without a branch to mispredict
	}
	if n == len(rows) {
		return b
	}
	return batch.Select(b, sel[:n])
}

// install moves the filter from a column of n towards the source of its values.
func (f *keyFilter) install(n *node, column string) {
	n, column = n.trace(column)
	f.column = n.Out.Columns.FieldIndices(column)[0]
	n.filters = append(n.filters, f)
}

// trace follows a column towards the source of its values. It stops before rows that another
// consumer needs, and at an operator that has already taken some.
func (n *node) trace(column string) (*node, string) {
	for !n.started {
		input, name := n.origin(column)
		if name == "" || len(n.from[input].to) > 1 {
			break
		}
		n, column = n.from[input], name
	}
	return n, column
}

// origin returns the input column that an output column copies. Dropping the input rows with some value
// there only removes the output rows with that value. The name is empty if there is no such column.
func (n *node) origin(column string) (input int, name string) {
	switch spec := n.Spec; {
	case spec.Filter != nil || spec.Kind == plan.KindKeyBy:
		return 0, column
	case spec.Aggregate != nil && !spec.Aggregate.Global && slices.Contains(n.In[0].Key, column):
		return 0, column
	case (spec.Join != nil && n.join != nil) || spec.Kind == plan.KindProject:
		for _, c := range n.Out.Copies {
			if c.Name == column && (spec.Join == nil || !pads(spec.Join.How, c.Input)) {
				return c.Input, c.Column
			}
		}
		for _, e := range spec.Project {
			if e.Name == column && e.Op == plan.OpCol {
				return 0, e.Column
			}
			if e.Name == column && n.castsInteger(e) {
				return 0, e.Args[0].Column
			}
		}
	}
	return 0, ""
}

// castsInteger reports whether a projection converts an integer column to another width, and cannot
// fail. A correlated subquery does so to compare an integer with a bigint.
func (n *node) castsInteger(e plan.Expr) bool {
	if e.Op != plan.OpCast || e.Args[0].Op != plan.OpCol {
		return false
	}
	isSigned := func(t arrow.DataType) bool { return t != nil && arrow.IsSignedInteger(t.ID()) }
	from, err := n.In[0].Field(e.Args[0].Column)
	to := types.Named(e.Type)
	return err == nil && isSigned(from.Type) && isSigned(to) && (e.Try || to.ID() == arrow.INT64)
}

// pads reports whether a join replaces missing rows of an input with nulls.
func pads(how plan.JoinKind, input int) bool {
	return how == plan.FullJoin || (how == plan.LeftJoin && input == 1) || (how == plan.RightJoin && input == 0)
}
