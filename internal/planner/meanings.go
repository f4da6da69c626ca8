package planner

import (
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// changedMeaning is a construct that plans before plan.Language evaluated differently.
type changedMeaning struct {
	applies        func(usage) bool // false only if no input can tell the two meanings apart
	was, now, keep string
}

var changedMeanings = []changedMeaning{{
	applies: usage.exposesDecimalLiteral,
	was:     "a number with a point was a float",
	now:     "it is an exact decimal, which changes the type of the result",
	keep:    "cast the number, as in 0.908::float8; next to a decimal column, omit its trailing zeros instead",
}, {
	applies: func(u usage) bool { return u.is(plan.OpDiv) && isDecimal(u.result) && u.hasDecimalColumn() },
	was:     "a quotient of decimals was a float",
	now:     "it is a decimal with at least 12 places",
	keep:    "cast an operand, as in a::float8 / b",
}, {
	applies: func(u usage) bool {
		return u.is(plan.OpCast) && types.IsInteger(u.result) && (u.has(isFloat) || u.has(hasFraction)) &&
			!(len(u.Args[0].Args) == 1 && usage{Expr: u.Args[0]}.is("round", "floor", "ceil", "trunc"))
	},
	was:  "the cast dropped the fraction",
	now:  "it rounds to the nearest integer",
	keep: "write cast(trunc(x) as bigint)",
}, {
	applies: func(u usage) bool { return u.is(plan.OpCast) && isDecimal(u.result) && u.has(isFloat) },
	was:     "the cast used all digits of the float",
	now:     "it uses 15 significant digits, or 6 of a float32",
	keep:    "cast x::float8::text instead of x",
}, {
	applies: func(u usage) bool { return u.is(plan.OpCast) && isBool(u.result) && u.has(types.IsString) },
	was:     "yes, no, on and off made dead letters",
	now:     "they are valid booleans",
	keep:    "not possible; other values are unaffected",
}, {
	applies: func(u usage) bool { return u.formats() && u.has(isFloat) },
	was:     "floats were written as 1e+06 and +Inf",
	now:     "they are written as 1000000 and Infinity, and a float32 with fewer digits",
	keep:    "not possible; finite float64 values below a million are unaffected",
}, {
	applies: func(u usage) bool { return u.formats() && u.has(isBinary) },
	was:     "binary values were read as UTF-8",
	now:     `they are written in hexadecimal, as in \x6869, or remain binary`,
	keep:    "write convert_from(b, 'utf8')",
}, {
	applies: func(u usage) bool {
		return u.has(isBinary) && (u.is("length", "substring") || slices.ContainsFunc(u.Args, hasBackslash))
	},
	was:  "binary values were treated as strings",
	now:  "positions count bytes, and a backslash in a literal begins an escape",
	keep: "write convert_from(b, 'utf8')",
}, {
	applies: func(u usage) bool { return u.is("concat") && u.has(isBool) },
	was:     "booleans were written as true and false",
	now:     "they are written as t and f",
	keep:    "cast the argument, as in flag::text",
}, {
	applies: func(u usage) bool { return u.is(plan.OpDiv, plan.OpMod) && isFloat(u.result) && !isNonzero(u.Args[1]) },
	was:     "dividing a float by zero returned infinity or NaN",
	now:     "it makes a dead letter",
	keep:    "write coalesce(a / nullif(b, 0), a * 'Infinity'::float8 + b), or a / nullif(b, 0) for null",
}, {
	applies: func(u usage) bool {
		return (u.is("sqrt", "ln", "exp") && !isPositive(u.Args[0])) ||
			(u.is("power") && !(u.Args[1].Lit.Int > 0 || isPositive(u.Args[0])))
	},
	was:  "a result that is undefined or out of range was NaN, infinite or 0",
	now:  "it makes a dead letter",
	keep: "replace such arguments, as in sqrt(case when x < 0 then 'NaN'::float8 else x end)",
}, {
	applies: func(u usage) bool { return u.is(plan.OpNeg) && isFloat(u.result) && !isNonzero(u.Expr) },
	was:     "the negation of the float 0 was 0",
	now:     "it is -0",
	keep:    "write 0 - x",
}, {
	applies: func(u usage) bool {
		return u.result.ID() == arrow.FLOAT32 && !u.is(plan.OpCol, "nullif")
	},
	was:  "the result was computed as float64",
	now:  "it is a float32",
	keep: "cast an operand, as in x::float8",
}, {
	applies: func(u usage) bool { return u.is("round") && len(u.Args) == 1 && u.has(isFloat) },
	was:     "floats were rounded half away from zero, so 2.5 became 3",
	now:     "they are rounded half to even, so 2.5 becomes 2",
	keep:    "write round(x, 0)",
}, {
	applies: func(u usage) bool {
		return (u.is("round", "floor", "ceil", "trunc", "nullif") && types.IsInteger(u.operands[0]) && !types.IsInteger(u.result)) ||
			(u.is("nullif") && isDecimal(u.operands[0]) && isFloat(u.result)) ||
			(u.is("round") && isDecimal(u.operands[0]) && types.Scale(u.result) > types.Scale(u.operands[0]))
	},
	was:  "the result had the type of the first argument",
	now:  "it is a float, or a decimal with the requested digits",
	keep: "cast the result to that type, as in round(n, -2)::bigint",
}, {
	applies: func(u usage) bool {
		return u.is("substring") && slices.ContainsFunc(u.Args[1:], func(e plan.Expr) bool {
			return e.Op != plan.OpLit || e.Lit.Int < 0
		})
	},
	was:  "a negative position counted from the end, and a negative length backwards",
	now:  "a negative position lies before the first character, and a negative length makes a dead letter",
	keep: "write right(s, 3) for substring(s, -3), or substr if the arguments are never negative",
}, {
	applies: func(u usage) bool { return u.is("split_part") && (u.Args[1].Lit.Str == "" || !isNonzero(u.Args[2])) },
	was:     "an empty separator split into characters, and field 0 was empty",
	now:     "an empty separator does not split, and field 0 makes a dead letter",
	keep:    "write substr(s, n, 1) for an empty separator, and handle field 0 with case",
}, {
	applies: func(u usage) bool { return u.is("regexp_replace") },
	was:     "it replaced every match, and $1 was the first group",
	now:     `it replaces the first match, \1 is the first group, and a dot matches line breaks`,
	keep:    `add the flags 'gp' as a fourth argument, and write \1 for $1`,
}, {
	applies: func(u usage) bool {
		return u.is("like", "ilike") && (u.Args[1].Op != plan.OpLit || hasBackslash(u.Args[1]))
	},
	was:  "a backslash in the pattern was an ordinary character",
	now:  "it escapes the next character",
	keep: `add escape '', or "" as a third argument in Go`,
}, {
	applies: func(u usage) bool {
		exposed := u.parent.Op == "" || u.is(plan.OpDiv) || u.has(isFloat) || u.has(isDecimal)
		return (types.IsInterval(u.result) && !u.is(plan.OpCol) && exposed) ||
			(u.formats() && u.has(types.IsInterval))
	},
	was:  "intervals and differences of timestamps were numbers of microseconds",
	now:  "they have the type interval",
	keep: "write cast(t - u as bigint)",
}, {
	applies: func(u usage) bool {
		compared := usage{Expr: u.parent}.is(plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe,
			"in", "between")
		return u.is("date_part") &&
			(!compared || slices.Contains([]string{"second", "epoch"}, strings.ToLower(u.Args[0].Lit.Str)))
	},
	was:  "the part was an integer",
	now:  "it is a float, and seconds have a fraction",
	keep: "write extract('hour', t) for date_part('hour', t)",
}, {
	applies: func(u usage) bool { return u.formats() && u.has(isTimestamp) },
	was:     "timestamps were written as 2024-01-02T10:00:00Z",
	now:     "they are written as 2024-01-02 10:00:00+00",
	keep:    "write format_time(t)",
}, {
	applies: func(u usage) bool {
		return u.is(plan.OpCast) && u.result == types.Date && u.has(types.IsString) &&
			len(u.Args[0].Lit.Str) != len(time.DateOnly)
	},
	was:  "a string with an offset was converted to UTC first",
	now:  "its date is taken as written",
	keep: "write s::timestamptz::date",
}, {
	applies: func(u usage) bool {
		return u.is(plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe, "in", "between") &&
			slices.Contains(u.operands, arrow.DataType(types.Date)) &&
			slices.ContainsFunc(u.Args, func(a plan.Expr) bool { return strings.Contains(a.Lit.Str, ":") })
	},
	was:  "a date was compared with the time of day in the string",
	now:  "the string is a date, and its time of day is ignored",
	keep: "cast the string, as in '2024-01-02 10:00'::timestamptz",
}}

// usage is a valid expression with its context and its types under the current rules.
type usage struct {
	plan.Expr
	parent   plan.Expr // the zero value at the root
	operands []arrow.DataType
	result   arrow.DataType
}

func (u usage) is(ops ...plan.ExprOp) bool { return slices.Contains(ops, u.Operation()) }

func (u usage) has(is func(arrow.DataType) bool) bool { return slices.ContainsFunc(u.operands, is) }

// formats reports whether the expression converts its operands to strings.
func (u usage) formats() bool { return u.is(plan.OpCast, "concat", "||") && types.IsString(u.result) }

// hasDecimalColumn reports whether an operand is a decimal that depends on the input.
func (u usage) hasDecimalColumn() bool {
	for i, t := range u.operands {
		if isDecimal(t) && u.Args[i].Columns() != nil {
			return true
		}
	}
	return false
}

// exposesDecimalLiteral reports whether the result depends on a literal being a decimal. It does
// not in a comparison or next to a float. Next to a decimal column, a literal without a sign was
// already exact, but its trailing zeros did not count.
func (u usage) exposesDecimalLiteral() bool {
	if magnitude(u.Expr).Lit.Kind == "decimal" {
		return u.parent.Op == "" && isDecimal(u.result)
	}
	for i, a := range u.Args {
		if magnitude(a).Lit.Kind != "decimal" || !isDecimal(u.operands[i]) {
			continue
		}
		_, scale, unsigned := decimal.Parse(a.Lit.Str)
		written := types.Scale(u.operands[i])
		// Except in a product, the largest scale wins.
		covered := !u.is(plan.OpMul) && slices.ContainsFunc(slices.Delete(slices.Clone(u.operands), i, i+1),
			func(t arrow.DataType) bool { return isDecimal(t) && types.Scale(t) >= written })
		same := unsigned && u.hasDecimalColumn() && (scale == written || covered)
		if u.formats() || (isDecimal(u.result) && !u.is(plan.OpCast) && !same) {
			return true
		}
	}
	return false
}

// magnitude returns e without its sign.
func magnitude(e plan.Expr) plan.Expr {
	for e.Op == plan.OpNeg {
		e = e.Args[0]
	}
	return e
}

func isPositive(e plan.Expr) bool   { return e.Lit.Int > 0 || e.Lit.Float > 0 }
func hasBackslash(e plan.Expr) bool { return strings.Contains(e.Lit.Str, `\`) }

// isNonzero reports whether e is a constant other than 0, or nullif(x, 0).
func isNonzero(e plan.Expr) bool {
	if e = magnitude(e); e.Func == "nullif" {
		return e.Args[1].Op == plan.OpLit && !isNonzero(e.Args[1])
	}
	return e.Lit.Int != 0 || e.Lit.Float != 0
}

func isFloat(t arrow.DataType) bool     { return types.LayoutOf(t) == types.Float }
func isDecimal(t arrow.DataType) bool   { return types.LayoutOf(t) == types.Decimal }
func isTimestamp(t arrow.DataType) bool { return t.ID() == arrow.TIMESTAMP }
func isBool(t arrow.DataType) bool      { return types.LayoutOf(t) == types.Bool }
func isBinary(t arrow.DataType) bool    { return t.ID() == arrow.BINARY }
func hasFraction(t arrow.DataType) bool { return isDecimal(t) && types.Scale(t) > 0 }
