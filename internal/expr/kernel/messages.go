package kernel

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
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
	err := fmt.Errorf("%s does not take %s: cast(a as TYPE) converts a value", symbolOf(op), types.Names(argTypes))
	if op == plan.OpAnd || op == plan.OpOr || op == plan.OpNot {
		return sqlstate.DatatypeMismatch.Wrap(err)
	}
	return err
}

func errNoCast(from, to arrow.DataType) error {
	return sqlstate.CannotCast.Errorf("%s cannot be cast to %s", types.Name(from), types.Name(to))
}

var (
	isoFields   = regexp.MustCompile(`^\s*(\d+-\d+-\d+|\d+:\d+)[\d :.]*$`)
	wholeNumber = regexp.MustCompile(`^\s*[-+]?\d+\s*$`)
)

// invalidInput returns the error for a string that is not a value of type t. Like PostgreSQL, it
// distinguishes a well-formed value that is out of range.
func invalidInput(s string, t arrow.DataType) error {
	code := sqlstate.InvalidText
	_, isNumber := numeric.Parse(strings.Trim(s, asciiSpace))
	switch {
	case isTemporal(t) && isoFields.MatchString(s):
		code = sqlstate.TimeOverflow
	case isTemporal(t):
		code = sqlstate.InvalidTime
	case isInt(t) && wholeNumber.MatchString(s), !isInt(t) && types.IsNumeric(t) && isNumber:
		code = sqlstate.OutOfRange
	}
	return code.Errorf("%.40q is not a valid %s", s, types.Name(t))
}
