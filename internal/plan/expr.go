package plan

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
)

// ExprOp is an operation of an expression.
type ExprOp string

// The operations. Nulls follow SQL: an operation on null returns null, except that and/or are
// three-valued and is-null always returns a bool.
const (
	OpCol, OpLit                                            ExprOp = "col", "lit"
	OpAdd, OpSub, OpMul, OpDiv, OpMod, OpNeg                ExprOp = "add", "sub", "mul", "div", "mod", "neg"
	OpEq, OpNe, OpLt, OpLe, OpGt, OpGe                      ExprOp = "eq", "ne", "lt", "le", "gt", "ge"
	OpAnd, OpOr, OpNot, OpIsNull                            ExprOp = "and", "or", "not", "is-null"
	OpCoalesce, OpIf, OpCast                                ExprOp = "coalesce", "if", "cast"
	OpCall/* of Func */ ExprOp                              = "call"
	OpTruncate/* time down to a multiple of Width */ ExprOp = "truncate"
	OpExtract/* Part of a time, int64 */ ExprOp             = "extract"
)

// Expr is an expression over the columns of a row, as data.
type Expr struct {
	Op     ExprOp        `json:"op"`
	Args   []Expr        `json:"args,omitempty"`
	Column string        `json:"column,omitempty"` // OpCol
	Lit    Literal       `json:"lit,omitzero"`     // OpLit
	Type   string        `json:"type,omitempty"`   // OpCast: an Arrow type name as arrow.DataType.String prints it
	Width  time.Duration `json:"width,omitempty"`  // OpTruncate
	Part   string        `json:"part,omitempty"`   // OpExtract: see Extract
	Func   string        `json:"func,omitempty"`   // OpCall: the function's name
	Name   string        `json:"name,omitempty"`   // output name in a projection
	Agg    *Agg          `json:"-"`                // OpAggregate
	// KeepName stops the planner from naming a selected path after its last field.
	KeepName bool `json:"-"`
	Try      bool `json:"try,omitempty"` // OpCast: a value that cannot be converted becomes null
	// KeepsTime marks a cast of a column to a timestamp type, whose result stands for the event time
	// if the column does.
	KeepsTime bool `json:"keeps_time,omitempty"`
	// IsTime marks a projected expression that the source also has as its event time.
	IsTime bool         `json:"is_time,omitempty"`
	Path   []Identifier `json:"-"` // OpCol: the parts of Column if any is quoted; nil after binding
}

// AnyDecimal is the Type of a cast to numeric without a declared scale. The value does not change, so an
// integer, a decimal or a literal keeps its bounds. Any other type becomes types.Numeric.
const AnyDecimal = "decimal"

// Literal is a constant. Kind determines which of the other fields holds the value. An empty Kind
// or "null" is null.
type Literal struct {
	Kind  string  `json:"kind,omitempty"` // null, bool, int64, float64, decimal (Str), string, time (Int: Micros)
	Bool  bool    `json:"bool,omitempty"`
	Int   int64   `json:"int,omitempty"`
	Float float64 `json:"float,omitempty"`
	Str   string  `json:"str,omitempty"`
	// Narrow gives an integer the type int32, which it has in SQL unless it is too large.
	Narrow bool `json:"narrow,omitempty"`
}

// literalJSON is Literal without its methods, so that encoding does not recurse.
type literalJSON Literal

// MarshalJSON encodes floats that JSON cannot represent as text: NaN, the infinities, and -0,
// which omitempty would drop.
func (l Literal) MarshalJSON() ([]byte, error) {
	f := l.Float
	negativeZero := f == 0 && math.Signbit(f)
	if l.Kind == "float64" && (math.IsNaN(f) || math.IsInf(f, 0) || negativeZero) {
		l.Float, l.Str = 0, strconv.FormatFloat(f, 'g', -1, 64)
	}
	return json.Marshal(literalJSON(l))
}

// UnmarshalJSON decodes the result of MarshalJSON.
func (l *Literal) UnmarshalJSON(b []byte) error {
	if err := json.Unmarshal(b, (*literalJSON)(l)); err != nil || l.Kind != "float64" || l.Str == "" {
		return err
	}
	f, err := strconv.ParseFloat(l.Str, 64)
	if err != nil {
		return fmt.Errorf("decode a constant: %w", err)
	}
	l.Float, l.Str = f, ""
	return nil
}

// Identifier is one part of a dotted name. Unless it is quoted, it also matches a name that differs
// only in case, if there is just one.
type Identifier struct {
	Name   string
	Quoted bool
}

// Col returns the value of a column. If no column has exactly this name, it may differ in case, or
// be the path of a nested field, such as "customer.address.country".
func Col(name string) Expr { return Expr{Op: OpCol, Column: name} }

// Lit returns a constant: nil, a bool, an integer, a float, a string, a time.Time or a
// time.Duration, which is an interval of whole days and a remainder. An integer is an int32 if its
// Go type fits that, and otherwise an int64. Any other type is reported when the job starts.
func Lit(v any) Expr {
	e := Expr{Op: OpLit}
	switch v := v.(type) {
	case nil:
		e.Lit.Kind = "null"
	case bool:
		e.Lit = Literal{Kind: "bool", Bool: v}
	case int:
		e.Lit = Literal{Kind: "int64", Int: int64(v)}
	case int8:
		e.Lit = Literal{Kind: "int64", Int: int64(v), Narrow: true}
	case int16:
		e.Lit = Literal{Kind: "int64", Int: int64(v), Narrow: true}
	case int32:
		e.Lit = Literal{Kind: "int64", Int: int64(v), Narrow: true}
	case int64:
		e.Lit = Literal{Kind: "int64", Int: v}
	case uint8:
		e.Lit = Literal{Kind: "int64", Int: int64(v), Narrow: true}
	case uint16:
		e.Lit = Literal{Kind: "int64", Int: int64(v), Narrow: true}
	case uint32:
		e.Lit = Literal{Kind: "int64", Int: int64(v)}
	case float32:
		e.Lit = Literal{Kind: "float64", Float: float64(v)}
	case float64:
		e.Lit = Literal{Kind: "float64", Float: v}
	case string:
		e.Lit = Literal{Kind: "string", Str: v}
	case time.Time:
		e.Lit = Literal{Kind: "time", Int: int64(base.TimeOf(v))}
	case time.Duration:
		e.Lit = Literal{Kind: "duration", Int: v.Microseconds()}
	default:
		e.Lit = Literal{Kind: fmt.Sprintf("unknown type %T", v)}
	}
	return e
}

// Decimal returns an exact constant, such as "9.90", with the scale in which it is written. Invalid
// digits are reported when the job starts.
func Decimal(digits string) Expr {
	f, _ := strconv.ParseFloat(digits, 64)
	return Expr{Op: OpLit, Lit: Literal{Kind: "decimal", Str: digits, Float: f}}
}

// operand converts a Go value to a constant and returns an Expr unchanged.
func operand(v any) Expr {
	if e, ok := v.(Expr); ok {
		return e
	}
	return Lit(v)
}

func (e Expr) with(op ExprOp, v any) Expr { return Expr{Op: op, Args: []Expr{e, operand(v)}} }

// Columns returns the names of the columns that the expression refers to, in its order.
func (e Expr) Columns() []string { return e.columns(nil) }

func (e Expr) columns(dst []string) []string {
	if e.Op == OpCol {
		dst = append(dst, e.Column)
	}
	for _, a := range e.Args {
		dst = a.columns(dst)
	}
	return dst
}

// As names the column that Select creates from the expression.
func (e Expr) As(name string) Expr {
	e.Name = name
	return e
}

// Add returns e + v. Here and below, v is an Expr or a Go value as for Lit.
func (e Expr) Add(v any) Expr { return e.with(OpAdd, v) }

// Sub returns e - v. Subtracting two times yields an interval, and subtracting two dates yields
// days.
func (e Expr) Sub(v any) Expr { return e.with(OpSub, v) }

// Mul returns e * v.
func (e Expr) Mul(v any) Expr { return e.with(OpMul, v) }

// Div returns e / v. The quotient of integers is truncated toward zero.
func (e Expr) Div(v any) Expr { return e.with(OpDiv, v) }

// Mod returns the remainder of e / v, with the sign of e.
func (e Expr) Mod(v any) Expr { return e.with(OpMod, v) }

// Neg returns -e.
func (e Expr) Neg() Expr { return Expr{Op: OpNeg, Args: []Expr{e}} }

// Eq reports whether e = v.
func (e Expr) Eq(v any) Expr { return e.with(OpEq, v) }

// Ne reports whether e differs from v.
func (e Expr) Ne(v any) Expr { return e.with(OpNe, v) }

// Lt reports whether e < v.
func (e Expr) Lt(v any) Expr { return e.with(OpLt, v) }

// Le reports whether e <= v.
func (e Expr) Le(v any) Expr { return e.with(OpLe, v) }

// Gt reports whether e > v.
func (e Expr) Gt(v any) Expr { return e.with(OpGt, v) }

// Ge reports whether e >= v.
func (e Expr) Ge(v any) Expr { return e.with(OpGe, v) }

// And returns the three-valued conjunction of SQL. If e is false, v is ignored and cannot fail.
func (e Expr) And(v any) Expr { return e.with(OpAnd, v) }

// Or returns the three-valued disjunction of SQL. If e is true, v is ignored and cannot fail.
func (e Expr) Or(v any) Expr { return e.with(OpOr, v) }

// Not returns the negation of e. The negation of null is null.
func (e Expr) Not() Expr { return Expr{Op: OpNot, Args: []Expr{e}} }

// IsNull reports whether e is null.
func (e Expr) IsNull() Expr { return Expr{Op: OpIsNull, Args: []Expr{e}} }

// IsNotNull reports whether e is not null.
func (e Expr) IsNotNull() Expr { return e.IsNull().Not() }

// Coalesce returns the first argument that is not null. Later arguments cannot fail.
func Coalesce(args ...any) Expr {
	e := Expr{Op: OpCoalesce}
	for _, a := range args {
		e.Args = append(e.Args, operand(a))
	}
	return e
}

// If returns then if cond is true, and otherwise if cond is false or null. The branch that is not
// taken cannot fail.
func If(cond Expr, then, otherwise any) Expr {
	return Expr{Op: OpIf, Args: []Expr{cond, operand(then), operand(otherwise)}}
}

// Cast converts a value to another type. A value that cannot be converted, such as the text "n/a"
// to a number, makes its row a dead letter.
func Cast(v any, to arrow.DataType) Expr {
	if to == nil {
		return Expr{Op: OpCast, Args: []Expr{operand(v)}} // without a type, which binding reports
	}
	return Expr{Op: OpCast, Args: []Expr{operand(v)}, Type: types.ArrowName(to)}
}

// TruncateTime rounds a time down to a multiple of d since 1970-01-01 UTC.
func TruncateTime(v any, d time.Duration) Expr {
	return Expr{Op: OpTruncate, Args: []Expr{operand(v)}, Width: d}
}

// Extract returns one part of a time as int64: year, month, day, hour, minute, second, dow
// (Sunday is 0), isodow (Sunday is 7), doy, week, quarter, or epoch (whole seconds).
func Extract(part string, v any) Expr {
	return Expr{Op: OpExtract, Args: []Expr{operand(v)}, Part: part}
}

// Reinterpret is a function for generated plans. It returns the bytes of its first argument unchecked, with
// the type of its second. The parser rejects it, because arbitrary bytes are not valid values of most types.
const Reinterpret = "$reinterpret"

// Digest is a function for generated plans. It returns 32 hexadecimal digits of the SHA-256 of its arguments'
// text, which no setting affects. The arguments may have any types, and may be null.
const Digest = "$digest"

// Assert is the function assert for the filters of generated plans. Its failure stops a job,
// regardless of the limit for bad rows.
const Assert = "$assert"

// Calls reports whether e or any of its operands calls a function.
func (e Expr) Calls(function string) bool {
	return e.Func == function || slices.ContainsFunc(e.Args, func(a Expr) bool { return a.Calls(function) })
}

// Call calls a scalar function by its name in SQL, as in Call("lower", Col("city")).
// docs/reference/expressions.md lists all functions.
func Call(name string, args ...any) Expr {
	e := Expr{Op: OpCall, Func: name}
	for _, a := range args {
		e.Args = append(e.Args, operand(a))
	}
	return e
}

// Conjuncts splits e at its top-level ANDs. BETWEEN becomes two comparisons.
func (e Expr) Conjuncts() []Expr {
	switch {
	case e.Op == OpAnd:
		return append(e.Args[0].Conjuncts(), e.Args[1].Conjuncts()...)
	case e.Op == OpCall && strings.EqualFold(e.Func, "between"):
		return []Expr{e.Args[0].Ge(e.Args[1]), e.Args[0].Le(e.Args[2])}
	}
	return []Expr{e}
}

// IsInequality reports whether e is one of the comparisons <, <=, >, >= and <>.
func (e Expr) IsInequality() bool {
	return e.Op == OpLt || e.Op == OpLe || e.Op == OpGt || e.Op == OpGe || e.Op == OpNe
}

// OnlyCompares reports whether e only compares columns and constants, and so cannot fail for a row.
func (e Expr) OnlyCompares() bool {
	switch e.Operation() {
	case OpCol:
		return true
	case OpEq, OpNe, OpLt, OpLe, OpGt, OpGe, OpIsNull, OpNot, OpAnd, OpOr, "in", "between":
		return !slices.ContainsFunc(e.Args, func(a Expr) bool { return !a.OnlyCompares() })
	}
	return len(e.Columns()) == 0
}

// IndexOfName returns the position of the expression with an output name, or -1. Unlike slices.IndexFunc, it
// copies no expression, which matters for tables with hundreds of columns.
func IndexOfName(exprs []Expr, name string) int {
	for i := range exprs {
		if exprs[i].Name == name {
			return i
		}
	}
	return -1
}
