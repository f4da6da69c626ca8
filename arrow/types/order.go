package types

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/collation"
	"github.com/sabot-stream/sabot/arrow/numeric"
)

// Most values compare as their physical values do. For the others, which all have the layout Bytes,
// equality is that of the key form, and order is that of the sort key.

// HasKeyForm reports whether equal values of t may differ in their bytes, as 1 and 1.0 do in numeric.
// Such values must pass through AppendKeyForm before they are tested for equality or hashed.
func HasKeyForm(t arrow.DataType) bool {
	return Describe(t).keyForm != nil || Nondeterministic(t) != nil || slices.ContainsFunc(Children(t), HasSpellings)
}

// HasSpellings reports whether equal values of t may print differently: those with a key form, and the
// floats 0 and -0. Such values are one key, but different rows.
func HasSpellings(t arrow.DataType) bool { return LayoutOf(t) == Float || HasKeyForm(t) }

// AppendKeyForm appends the representative of all values of type t that equal v. It is a valid physical
// value. The type must have the layout Bytes.
func AppendKeyForm(dst []byte, t arrow.DataType, v string) []byte {
	switch f, order := Describe(t).keyForm, Nondeterministic(t); {
	case order != nil && f != nil:
		return order.AppendKeyForm(dst, bytesValue(f(nil, t, v)).Bytes)
	case order != nil:
		return order.AppendKeyForm(dst, v)
	case f != nil:
		return f(dst, t, v)
	}
	return appendElementKeys(dst, t, v, AppendKeyForm)
}

// HasSortKey reports whether values of t must pass through AppendSortKey, or Compare, to be ordered. That
// holds for every type with a key form.
func HasSortKey(t arrow.DataType) bool {
	return HasKeyForm(t) || Contains(t, func(t arrow.DataType) bool { return parametersOf(t).order != nil })
}

// AppendSortKey appends bytes that sort like v, and are equal exactly for equal values. The value cannot
// be recovered from them. The type must have the layout Bytes. Sort keys are part of the stored format.
func AppendSortKey(dst []byte, t arrow.DataType, v string) []byte {
	d := Describe(t)
	switch order := parametersOf(t).order; {
	case order != nil && d.keyForm != nil:
		return order.AppendKey(dst, bytesValue(d.keyForm(nil, t, v)).Bytes)
	case order != nil:
		return order.AppendKey(dst, v)
	case d.sortKey != nil:
		return d.sortKey(dst, t, v)
	case d.keyForm != nil:
		return d.keyForm(dst, t, v)
	}
	return appendElementKeys(dst, t, v, AppendSortKey)
}

// appendElementKeys converts the elements of a nested value, and appends any other value as it is.
func appendElementKeys(dst []byte, t arrow.DataType, v string, convert keyFunc) []byte {
	if !IsNested(t) {
		return append(dst, v...)
	}
	for e := range Elements(t, v) {
		switch {
		case e.Null:
			dst = AppendNullElement(dst)
		case LayoutOf(e.Type) == Bytes:
			dst = AppendElement(dst, e.Type, bytesValue(convert(nil, e.Type, e.Bytes)))
		case LayoutOf(e.Type) == Float && e.Float == 0:
			dst = AppendElement(dst, e.Type, Value{}) // -0 equals 0
		default:
			dst = AppendElement(dst, e.Type, e.Value)
		}
	}
	return dst
}

// Comparator returns a function that orders physical values of a type with the layout Bytes, like their
// sort keys. The function is not safe for concurrent use.
func Comparator(t arrow.DataType) func(a, b string) int {
	switch order := parametersOf(t).order; {
	case !HasSortKey(t):
		return strings.Compare
	case IsBigNumeric(t):
		return func(a, b string) int { return numeric.Compare(numeric.Decode(a), numeric.Decode(b)) }
	case order != nil && !HasKeyForm(t):
		return order.Compare
	}
	var x, y []byte
	return func(a, b string) int {
		x, y = AppendSortKey(x[:0], t, a), AppendSortKey(y[:0], t, b)
		return bytes.Compare(x, y)
	}
}

// Compare orders two values of any type, and returns -1, 0 or 1. Loops should use a Comparator.
func Compare(t arrow.DataType, a, b Value) int {
	switch LayoutOf(t) {
	case Uint:
		return cmp.Compare(uint64(a.Int), uint64(b.Int))
	case Float:
		return cmp.Compare(OrderedFloat(a.Float), OrderedFloat(b.Float))
	case Decimal:
		return a.Decimal.Cmp(b.Decimal)
	case Bytes:
		return Comparator(t)(a.Bytes, b.Bytes)
	}
	return cmp.Compare(a.Int, b.Int)
}

// CheckComparable returns an error with a remedy unless users may test values of t for equality, which
// includes grouping and joining. The engine may still use any value to identify a row.
func CheckComparable(t arrow.DataType) (err error) {
	Contains(t, func(leaf arrow.DataType) bool {
		if Describe(leaf).incomparable {
			err = fmt.Errorf("values of type %s cannot be compared: cast them to text", Name(leaf))
		} else if e := parametersOf(leaf); e.unknownEquality {
			err = unknownEqualityError(e.collation)
		}
		return err != nil
	})
	return err
}

// ErrNoEquality is wrapped by the error for strings whose collation Sabot cannot apply.
var ErrNoEquality = errors.New("these strings cannot be compared")

func unknownEqualityError(name string) error {
	why := fmt.Sprintf("the collation %s is not supported", name)
	if strings.Contains(name, conflictSeparator) {
		why = "the collation may be " + name
	}
	return fmt.Errorf(`%w, because %s: choose one, as in COLLATE "utf8mb4_0900_ai_ci"`, ErrNoEquality, why)
}

// ErrNoOrder is wrapped by the error for a type that has equality, but no order.
var ErrNoOrder = errors.New("has no order")

// CheckOrderable returns an error with a remedy unless the order of t is meaningful to users. The engine
// may still use any order to break ties.
func CheckOrderable(t arrow.DataType) (err error) {
	Contains(t, func(leaf arrow.DataType) bool {
		if e := parametersOf(leaf); e.unknownEquality {
			err = unknownEqualityError(e.collation)
		} else if name := e.collation; name != "" {
			_, err = collation.Named(name)
		}
		return err != nil
	})
	if err != nil {
		return fmt.Errorf("%s %w: %w", Name(t), ErrNoOrder, err)
	}
	return CheckComparable(t)
}

// Orderable reports whether CheckOrderable accepts t.
func Orderable(t arrow.DataType) bool { return CheckOrderable(t) == nil }
