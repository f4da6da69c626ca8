package types

import "github.com/apache/arrow-go/v18/arrow"

// Layout is the physical representation of a type in vectors, state and keys. Values compare and
// sort like their physical values, unless their type HasKeyForm or HasSortKey.
type Layout uint8

// The physical layouts.
const (
	Unknown Layout = iota // a type that is not in the table
	Null                  // no values: every row is null
	Bool                  // bool
	Int                   // int64: signed integers and temporal types
	Uint                  // the bits of a uint64, held in an int64
	Float                 // float64
	Decimal               // an unscaled 128-bit integer
	Bytes                 // byte strings, ordered lexicographically
)

// LayoutOf returns the physical layout of t, or Unknown if t is not a column type. A dictionary
// has the layout of its values.
func LayoutOf(t arrow.DataType) Layout { return Describe(t).Layout }

// IsInteger reports whether t is a signed or unsigned integer. Temporal types are not integers,
// although they have the layout Int.
func IsInteger(t arrow.DataType) bool {
	d := Describe(t)
	return d.Numeric && (d.Layout == Int || d.Layout == Uint)
}

// IsPredicate reports whether an expression of type t can be a condition: it is a bool, or null.
func IsPredicate(t arrow.DataType) bool { return LayoutOf(t) == Bool || LayoutOf(t) == Null }

// IsNumeric reports whether t is an integer, a float, a decimal or a Numeric.
func IsNumeric(t arrow.DataType) bool { return Describe(t).Numeric }

// IsString reports whether t is string or binary, the types that may be dictionary-encoded.
func IsString(t arrow.DataType) bool { return t.ID() == arrow.STRING || t.ID() == arrow.BINARY }

// Scale returns the number of fractional digits of a decimal type, and 0 for all other types.
func Scale(t arrow.DataType) int32 {
	if d, ok := t.(*arrow.Decimal128Type); ok {
		return d.Scale
	}
	return 0
}
