package kernel

import (
	"cmp"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// symbols holds the spelling of operators in error messages.
var symbols = map[plan.ExprOp]string{
	plan.OpAdd: "+", plan.OpSub: "-", plan.OpMul: "*", plan.OpDiv: "/", plan.OpMod: "%", plan.OpNeg: "-",
	plan.OpEq: "=", plan.OpNe: "!=", plan.OpLt: "<", plan.OpLe: "<=", plan.OpGt: ">", plan.OpGe: ">=",
	plan.OpIf: "case",
}

func symbolOf(op plan.ExprOp) string { return cmp.Or(symbols[op], string(op)) }

// operandTypeError returns the error for operands of the wrong types.
func operandTypeError(op plan.ExprOp, argTypes []arrow.DataType) error {
	return fmt.Errorf("%s does not take %s: cast(a as TYPE) converts a value", symbolOf(op), types.Names(argTypes))
}
