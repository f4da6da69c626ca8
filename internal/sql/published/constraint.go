package published

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/view"
)

// constraint restricts the columns of an index as a condition implies. It holds for every row that
// satisfies the condition, and perhaps for others. A nil constraint holds for all rows.
type constraint struct {
	op   plan.ExprOp // plan.OpAnd or plan.OpOr over args; empty: the key of a column is in spans
	args []*constraint

	column int // in the index
	spans  []span
}

// constraintOf returns the constraint of a condition.
func constraintOf(e plan.Expr, index *view.Index) *constraint {
	if e.Func == "between" {
		e = e.Args[0].Ge(e.Args[1]).And(e.Args[0].Le(e.Args[2]))
	}
	if e.Op != plan.OpAnd && e.Op != plan.OpOr {
		for i := range index.By {
			if spans, ok := (indexColumn{index, i}).spansOf(e); ok {
				return &constraint{column: i, spans: union(spans)}
			}
		}
		return nil
	}
	c := &constraint{op: e.Op}
	for _, operand := range e.Args {
		switch arg := constraintOf(operand, index); {
		case arg == nil && e.Op == plan.OpOr:
			return nil
		case arg != nil && arg.op == e.Op: // a long chain would otherwise be merged once for each operand
			c.args = append(c.args, arg.args...)
		case arg != nil:
			c.args = append(c.args, arg)
		}
	}
	return c
}

// next returns the keys that a column may have if the columns before it have the fixed keys. It reports
// false if it may have any. It adds its work to steps.
func (c *constraint) next(fixed []string, steps *int) (set []span, isLimited bool) {
	*steps++
	switch {
	case c == nil:
		return nil, false
	case c.op == "" && c.column < len(fixed):
		return nil, !contains(c.spans, fixed[c.column])
	case c.op == "":
		*steps += len(c.spans)
		return c.spans, c.column == len(fixed)
	}
	for _, arg := range c.args {
		switch spans, ok := arg.next(fixed, steps); {
		case !ok && c.op == plan.OpOr:
			return nil, false
		case ok && c.op == plan.OpAnd && isLimited:
			set = intersection(set, spans)
		case ok:
			set, isLimited = append(set, spans...), true
		}
	}
	return union(set), isLimited
}

// indexColumn is one of the columns by which an index is sorted.
type indexColumn struct {
	index *view.Index
	at    int
}

func (c indexColumn) field() arrow.Field { return c.index.Fields[c.at] }

func (c indexColumn) is(e plan.Expr) bool { return e.Op == plan.OpCol && e.Column == c.field().Name }

// key returns the sort key of the first of some values.
func (c indexColumn) key(values arrow.Array) string {
	return string(c.index.AppendKey(nil, c.at, values, 0))
}

// constantField returns the field to whose type constants are converted. A cast to char(n) would truncate them.
func (c indexColumn) constantField() arrow.Field {
	f := c.field()
	if types.IsText(f.Type) {
		f.Type = kernel.LiteralType(f.Type)
	}
	return f
}

// mirrored has the comparison that results if the operands change places.
var mirrored = map[plan.ExprOp]plan.ExprOp{
	plan.OpLt: plan.OpGt, plan.OpLe: plan.OpGe, plan.OpGt: plan.OpLt, plan.OpGe: plan.OpLe,
}

// spansOf returns the keys that the column may have if a condition without AND and OR is true. It reports
// false if it may have any.
func (c indexColumn) spansOf(e plan.Expr) ([]span, bool) {
	isNegation := e.Op == plan.OpNot
	switch {
	case c.is(e):
		return c.spansOf(e.Eq(true))
	case isNegation && c.is(e.Args[0]):
		return c.spansOf(e.Args[0].Eq(false))
	case isNegation && e.Args[0].Op == plan.OpIsNull && c.is(e.Args[0].Args[0]):
		return []span{notNull}, true
	case mirrored[e.Op] != "" && c.is(e.Args[0]):
		return c.compared(e.Op, e.Args[1])
	case mirrored[e.Op] != "" && c.is(e.Args[1]):
		return c.compared(mirrored[e.Op], e.Args[0])
	case (e.Func == "like" || e.Func == "starts_with") && len(e.Args) == 2 && c.is(e.Args[0]):
		return c.matching(e.Args[1], e.Func == "like")
	}
	var spans []span
	values := valuesOf(e, c.constantField())
	for _, v := range values {
		if !v.IsNull(0) || e.Op == plan.OpIsNull { // nothing equals null
			spans = append(spans, singleSpan(c.key(v)))
		}
	}
	return spans, values != nil
}

// compared returns the keys of the values for which an inequality with a constant may be true.
func (c indexColumn) compared(op plan.ExprOp, constant plan.Expr) ([]span, bool) {
	f := c.constantField()
	own, err := kernel.Compile(constant, arrow.NewSchema(nil, nil))
	if err != nil {
		return nil, false
	}
	hasSameType := arrow.TypeEqual(own.Type(), f.Type)
	if !hasSameType && own.Type().ID() != arrow.NULL && !keepsOrder(own.Type(), f.Type) {
		return nil, false
	}
	values := constants([]plan.Expr{constant}, f.Type)
	if values == nil || values[0].IsNull(0) {
		return nil, values != nil
	}

	// The conversion may have rounded the constant to a neighbor, as 2.4 to 2. The comparison itself
	// shows whether that value belongs to the result.
	includes := op == plan.OpLe || op == plan.OpGe
	if !hasSameType {
		test, err := kernel.Compile(plan.Expr{Op: op, Args: []plan.Expr{plan.Col(f.Name), constant}},
			arrow.NewSchema([]arrow.Field{f}, nil))
		if err != nil {
			return nil, false
		}
		passed, err := test.Select(values, 1, nil, nil)
		includes = len(passed) > 0 || err != nil
	}

	bound, s := singleSpan(c.key(values[0])), notNull
	switch begins := (op == plan.OpGt || op == plan.OpGe) != c.index.By[c.at].Descending; {
	case begins && includes:
		s.lo = bound.lo
	case begins:
		s.lo = bound.hi
	case includes:
		s.hi = bound.hi
	default:
		s.hi = bound.lo
	}
	return []span{s}, true
}

// keepsOrder reports whether a constant that is converted to the type of a column keeps its place among the
// values of that column, apart from rounding.
func keepsOrder(from, to arrow.DataType) bool {
	if types.IsNested(to) { // once an element is rounded, those after it decide the order when they should not
		return types.IsString(from) && arrow.TypeEqual(kernel.LiteralType(to), to)
	}
	collation := types.Collation(from) // as from COLLATE, which would decide the comparison
	return collation == "" || collation == types.Collation(to)
}

// matching returns the keys of the strings that begin with a constant, or with the fixed part of a pattern.
// They are adjacent only in the order of bytes.
func (c indexColumn) matching(constant plan.Expr, isPattern bool) ([]span, bool) {
	if t := c.field().Type; !rowkey.IsPlainText(t) || types.HasSortKey(t) {
		return nil, false
	}
	values := constants([]plan.Expr{constant}, types.String)
	if values == nil || values[0].IsNull(0) {
		return nil, values != nil
	}
	prefix := values[0].ValueStr(0)
	if end := strings.IndexAny(prefix, `%_\`); isPattern && end >= 0 {
		prefix = prefix[:end]
	}
	lo := string(c.index.AppendKeyPrefix(nil, c.at, prefix))
	return []span{{lo: lo, hi: successor(lo)}}, prefix != ""
}
