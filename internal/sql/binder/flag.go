package binder

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// MySQL's boolean is a small integer, which may also hold values such as 2. So, unlike in Postgres, a smallint
// may stand for a condition, and be compared with a boolean. Both follow MySQL: 2 is true, but does not equal true.

func (b *Binder) isFlag(e plan.Expr) bool { return b.typeOrNull(e).ID() == arrow.INT16 }

// asCondition converts a smallint to a boolean, and returns any other expression unchanged.
func (b *Binder) asCondition(e plan.Expr) plan.Expr {
	if b.isFlag(e) {
		return e.As("").Ne(int32(0))
	}
	return e
}

// withFlagOperands adapts the outermost operation of e, which is the lowering of tree, to its smallints.
func (b *Binder) withFlagOperands(tree parser.Expr, e plan.Expr) plan.Expr {
	var op string
	if o, ok := tree.(*parser.Operation); ok {
		op = o.Op
	}
	switch {
	case op == "is true", op == "is false": // coalesce(x = constant, false)
		if test := e.Args[0]; b.isFlag(test.Args[0]) {
			return plan.Coalesce(b.asCondition(test.Args[0]).Eq(test.Args[1]), false)
		}
	case e.Op == plan.OpAnd, e.Op == plan.OpOr, e.Op == plan.OpNot:
		e.Args = mapped(e.Args, b.asCondition)
	case e.Op == plan.OpIf:
		e.Args = slices.Concat([]plan.Expr{b.asCondition(e.Args[0])}, e.Args[1:])
	case (e.Op == plan.OpEq || e.Op == plan.OpNe) && slices.ContainsFunc(e.Args, b.isFlag):
		e.Args = mapped(e.Args, func(x plan.Expr) plan.Expr {
			if b.typeOrNull(x).ID() == arrow.BOOL {
				return plan.Cast(x, arrow.PrimitiveTypes.Int32)
			}
			return x
		})
	}
	return e
}
