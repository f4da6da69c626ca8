package sabot

import (
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Expr is a scalar expression over the columns of a row. Compose expressions with its methods:
//
//	sabot.Col("delay").Gt(15).And(sabot.Col("origin").Ne("JFK"))
type Expr = plan.Expr

// Col refers to a column by name.
func Col(name string) Expr { return plan.Col(name) }

// Lit returns a literal: nil, a bool, an integer, a float, a string, a time.Time or a
// time.Duration. In arithmetic with numbers, a duration is in microseconds. Any other type is an
// error at job start.
func Lit(v any) Expr { return plan.Lit(v) }

// Coalesce returns the first non-null argument. Errors in later arguments are ignored. Each
// argument is an [Expr] or a value accepted by [Lit].
func Coalesce(args ...any) Expr { return plan.Coalesce(args...) }

// If evaluates to then if cond is true, and to otherwise if cond is false or null. Errors in the
// branch not taken are ignored.
func If(cond Expr, then, otherwise any) Expr { return plan.If(cond, then, otherwise) }

// Cast converts a value to another type. If that fails, as for "n/a" to a number, the row becomes a
// dead letter.
func Cast(v any, to arrow.DataType) Expr { return plan.Cast(v, to) }

// TruncateTime rounds a time down to a multiple of d since 1970-01-01 UTC.
func TruncateTime(v any, d time.Duration) Expr { return plan.TruncateTime(v, d) }

// Extract returns one part of a time as int64: year, month, day, hour, minute, second, dow
// (Sunday is 0), isodow (Sunday is 7), doy, week, quarter, or epoch (whole seconds).
func Extract(part string, v any) Expr { return plan.Extract(part, v) }

// Call calls a scalar function by name, as in Call("lower", Col("city")). docs/reference/expressions.md lists
// the functions.
func Call(name string, args ...any) Expr { return plan.Call(name, args...) }

// Array builds a list from elements that have a common type.
func Array(elements ...any) Expr { return plan.Call("array", elements...) }

// Struct builds a struct from alternating field names and values, as in Struct("id", Col("n")).
func Struct(namesAndValues ...any) Expr { return plan.Call("named_struct", namesAndValues...) }

// Decimal returns an exact constant, such as "0.908", with the scale in which it is written.
func Decimal(digits string) Expr { return plan.Decimal(digits) }
