package algebra

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// The functions in this file divide the conditions of an optimized plan among the operators that evaluate them.

// SplitScanFilter returns the conditions of a filter over a scan in terms of the columns of Table.Source. The guards
// precede Table.Complete, so that a row which they exclude does not fail for a value in another column.
func (c *Columns) SplitScanFilter(scan *Node, conditions []plan.Expr) (guards, others []plan.Expr) {
	if len(conditions) == 0 {
		return nil, nil
	}
	definitions := definitionsOf(&Node{Exprs: scan.StoredExprs()})
	mayFail := func(column string) bool {
		checks, isPlain := scan.Table.Plain(column)
		return !isPlain || len(checks) > 0
	}
	needsGuards := scan.Table.Complete != nil && slices.ContainsFunc(ColumnsOf(scan.Exprs...), mayFail)
	for i, e := range Substitute(conditions, definitions) {
		if needsGuards && c.IsTotal(conditions[i]) && !slices.ContainsFunc(e.Columns(), mayFail) {
			guards = append(guards, e)
		} else {
			others = append(others, e)
		}
	}
	return guards, others
}

// SplitJoinCondition returns the pairs of values, one over each input, by which a join partitions its inputs, and the
// rest of its condition. It also accepts an as-of join, whose comparison of times it leaves out.
func (c *Columns) SplitJoinCondition(join *Node) (keys [][2]plan.Expr, residual []plan.Expr) {
	if join.Op == AsOfOp {
		join = join.with(join.Inputs...)
		join.Exprs = join.Exprs[1:]
	}
	equalities, residual := joinKeys(join)
	for _, k := range equalities {
		if sides, ok := c.keyValues(k); ok {
			keys = append(keys, sides)
		} else {
			residual = append(residual, k.condition)
		}
	}
	if join.Moving != "" || join.Sorted {
		residual = splitBetween(residual)
	}
	return keys, residual
}

// Equality is a conjunct of a join that equates a value over each input.
type Equality struct {
	Sides    [2]plan.Expr
	NullSafe bool // it is IS NOT DISTINCT FROM
}

// Equalities returns the equalities of a join.
func Equalities(join *Node) (all []Equality) {
	keys, _ := joinKeys(join)
	for _, k := range keys {
		all = append(all, Equality{k.sides, k.nullSafe})
	}
	return all
}

// SplitLookupCondition returns the pairs of a value over the first input of a LookupOp and a column of the table that
// its connector looks up, and the rest of its condition.
func (n *Node) SplitLookupCondition() (keys [][2]plan.Expr, residual []plan.Expr) {
	columns := definitionsOf(n.Inputs[1])
	equalities, residual := joinKeys(n)
	for _, k := range equalities {
		if column, isPlain := columns[k.sides[1].Column]; isPlain && !k.nullSafe {
			keys = append(keys, [2]plan.Expr{k.sides[0], column})
		} else {
			residual = append(residual, k.condition)
		}
	}
	return keys, residual
}

// keyValues returns expressions whose encodings are equal exactly if the condition of k is true. A key
// with a null matches nothing, but a struct with a null field does.
func (c *Columns) keyValues(k joinKey) (sides [2]plan.Expr, ok bool) {
	sides = k.sides
	x, y := c.MustTypeOf(sides[0]), c.MustTypeOf(sides[1])
	sameEncoding := rowkey.Common([]arrow.Field{{Type: x}}, []arrow.Field{{Type: y}}) != nil
	if !arrow.TypeEqual(x, y) && (k.nullSafe || !sameEncoding) {
		common, err := c.TypeOf(plan.Coalesce(plan.Cast(nil, kernel.OperandType(x, y)), plan.Cast(nil, kernel.OperandType(y, x))))
		if err != nil {
			return sides, false
		}
		if common.ID() == arrow.FLOAT32 { // it would round the other side, which a comparison does not
			common = types.Float64
		}
		sides = [2]plan.Expr{c.Convert(sides[0], common), c.Convert(sides[1], common)}
	}
	if k.nullSafe {
		sides = [2]plan.Expr{plan.Call("row", sides[0]), plan.Call("row", sides[1])}
	}
	return sides, types.LayoutOf(x) != types.Null && types.LayoutOf(y) != types.Null
}

// ColumnsInUse returns the columns of a join that are read. It can only tell if a projection is the sole reader.
func ColumnsInUse(join *Node, readers []*Node) []string {
	if len(readers) == 1 && readers[0].Op == ProjectOp {
		return ColumnsOf(readers[0].Exprs...)
	}
	return join.Columns()
}
