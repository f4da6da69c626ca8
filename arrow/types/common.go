package types

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
)

// CommonFloat returns float32 if that is the only float type in the list, and otherwise float64.
func CommonFloat(list []arrow.DataType) arrow.DataType {
	common := Float64
	for _, t := range list {
		if t.ID() == arrow.FLOAT64 {
			return t
		} else if t.ID() == arrow.FLOAT32 {
			common = t
		}
	}
	return common
}

// WithoutNulls gives the type string to the untyped children of t, as in ARRAY[] or {a: null}.
func WithoutNulls(t arrow.DataType) arrow.DataType {
	if !IsNested(t) {
		return t
	}
	children := Children(t)
	for i, c := range children {
		children[i] = WithoutNulls(c)
		if c.ID() == arrow.NULL {
			children[i] = String
		}
	}
	return WithChildren(t, children)
}

// CommonTimestamp returns the common type of the timestamps in a list. As in PostgreSQL, dates and
// literals on their own count as instants.
func CommonTimestamp(list []arrow.DataType) (common arrow.DataType) {
	for _, t := range list {
		if t.ID() == arrow.TIMESTAMP && common == nil {
			common = t
		} else if t.ID() == arrow.TIMESTAMP {
			common = CommonInstant(common, t)
		}
	}
	if common == nil {
		return TimestampTZ
	}
	return common
}

// FindField returns the index of a field. An exact match wins over one that differs in case.
func FindField(t *arrow.StructType, name string, ignoreCase bool) (int, error) {
	var names, similar []string
	for i, f := range t.Fields() {
		if f.Name == name {
			return i, nil
		}
		names = append(names, f.Name)
		if ignoreCase && strings.EqualFold(f.Name, name) {
			similar = append(similar, f.Name)
		}
	}
	switch len(similar) {
	case 0:
		return 0, fmt.Errorf("there is no field %q%s; the fields are %s",
			name, base.DidYouMean(name, names), strings.Join(names, ", "))
	case 1:
		return slices.Index(names, similar[0]), nil
	}
	return 0, fmt.Errorf("the field %s is ambiguous: write %q or %q", name, similar[0], similar[1])
}

// CommonInstant returns the type that holds the values of two date or timestamp types.
func CommonInstant(t, u arrow.DataType) arrow.DataType {
	switch {
	case HasZone(t) || HasZone(u):
		return TimestampTZ
	case t.ID() == arrow.TIMESTAMP || u.ID() == arrow.TIMESTAMP:
		return Timestamp
	}
	return Date
}

// CommonInteger returns the narrowest signed type that holds the values of all integer types in the
// list. It ignores other types. No type holds every uint64, for which the result is int64.
func CommonInteger(list ...arrow.DataType) arrow.DataType {
	width := 0
	for _, t := range list {
		switch {
		case arrow.IsSignedInteger(t.ID()):
			width = max(width, Describe(t).Width)
		case arrow.IsUnsignedInteger(t.ID()):
			width = max(width, 2*Describe(t).Width)
		}
	}
	switch width {
	case 1:
		return arrow.PrimitiveTypes.Int8
	case 2:
		return Int16
	case 4:
		return Int32
	}
	return Int64
}
