package algebra

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// IsTotal reports whether expressions have a value for every row, so that a rewrite may compute them for
// other rows, or more often. Unlike the checker's MayFail, it also counts an overflow as a failure. It
// refuses the clock, which must be read in place.
func (c *Columns) IsTotal(exprs ...plan.Expr) bool {
	c.Spend(len(exprs))
	return !slices.ContainsFunc(exprs, func(e plan.Expr) bool {
		return e.Column == Now || e.Func == plan.External || c.operationMayFail(e) || !c.IsTotal(e.Args...)
	})
}

// operationMayFail reports whether e may fail although its operands have not.
func (c *Columns) operationMayFail(e plan.Expr) bool {
	if len(e.Columns()) == 0 { // it would fail for any row
		return false
	}
	switch e.Op {
	case plan.OpAdd, plan.OpSub, plan.OpMul, plan.OpDiv, plan.OpNeg:
		return true
	case plan.OpMod:
		return e.Args[1].Lit.Kind != "int64" || e.Args[1].Lit.Int <= 0
	case plan.OpCast:
		return e.Type != types.ArrowName(types.String)
	case plan.OpCall:
		t, err := c.TypeOf(e)
		return err != nil || c.Checker().MayFail(e) || (mayOverflow(t) && e.Func != plan.Reinterpret)
	}
	return false
}

// mayOverflow reports whether the result of a function may be out of the range of its type.
func mayOverflow(t arrow.DataType) bool {
	if list, ok := t.(*arrow.ListType); ok {
		t = list.Elem()
	}
	return t.ID() != arrow.BOOL && !types.IsText(t) && !types.IsJSON(t)
}
