package conform

import (
	"cmp"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
)

// Mergeable is like batch.Canonical, but preserves the null type at any depth, and returns an
// unsupported type unchanged.
func Mergeable(t arrow.DataType) arrow.DataType {
	canonical, children := batch.Canonical(t), types.Children(t)
	switch {
	case canonical == nil || t.ID() == arrow.NULL:
		return t
	case children == nil:
		return canonical
	}
	for i, c := range children {
		children[i] = Mergeable(c)
	}
	return types.WithChildren(canonical, children)
}

// Merge returns the type of a column that has the Mergeable types a and b in two files, or nil if
// they conflict. Numbers are widened, and structs get the union of their fields. A nested column
// never conflicts: any part of it whose type varies becomes json.
func Merge(a, b arrow.DataType) arrow.DataType {
	switch {
	case !batch.Supported(a) || !batch.Supported(b):
		return nil
	case !isDocument(a) && !isDocument(b):
		return promote(a, b)
	case a.ID() == arrow.STRING || b.ID() == arrow.STRING: // many writers store JSON as plain text
		return types.String
	}
	return mergeNested(a, b)
}

func isDocument(t arrow.DataType) bool { return types.IsNested(t) || types.IsJSON(t) }

func mergeNested(a, b arrow.DataType) arrow.DataType {
	switch {
	case a.ID() == arrow.NULL:
		return b
	case b.ID() == arrow.NULL:
		return a
	case !types.IsNested(a) || a.ID() != b.ID():
		return cmp.Or(promote(a, b), types.JSON)
	case a.ID() == arrow.STRUCT:
		fields := a.(*arrow.StructType).Fields()
		for _, f := range b.(*arrow.StructType).Fields() {
			if i := slices.IndexFunc(fields, func(x arrow.Field) bool { return x.Name == f.Name }); i >= 0 {
				fields[i].Type = mergeNested(fields[i].Type, f.Type)
			} else {
				fields = append(fields, f)
			}
		}
		return types.StructOf(fields...)
	}
	children := types.Children(a)
	for i, c := range types.Children(b) {
		children[i] = mergeNested(children[i], c)
	}
	return types.WithChildren(a, children)
}

// promote returns the type to which the scalar types a and b can be widened, or nil.
func promote(a, b arrow.DataType) arrow.DataType {
	number := func(t arrow.DataType) bool { return arrow.IsInteger(t.ID()) || arrow.IsFloating(t.ID()) }
	x, aDecimal := a.(*arrow.Decimal128Type)
	y, bDecimal := b.(*arrow.Decimal128Type)
	switch {
	case arrow.TypeEqual(a, b):
		return a
	case a.ID() == arrow.TIMESTAMP && b.ID() == arrow.TIMESTAMP: // the local times count as UTC
		return types.TimestampTZ
	case aDecimal && bDecimal:
		scale := max(x.Scale, y.Scale)
		digits := max(x.Precision-x.Scale, y.Precision-y.Scale) + scale
		return &arrow.Decimal128Type{Precision: min(digits, decimal.MaxDigits), Scale: scale}
	case types.IsExact(a) && types.IsExact(b) && (types.IsBigNumeric(a) || types.IsBigNumeric(b)):
		return types.Numeric
	case types.Is(a, types.UUID) && b.ID() == arrow.STRING, a.ID() == arrow.STRING && types.Is(b, types.UUID):
		return types.String // not every writer annotates UUIDs
	case !number(a) || !number(b):
		return nil
	case arrow.IsFloating(a.ID()) || arrow.IsFloating(b.ID()):
		return arrow.PrimitiveTypes.Float64
	case arrow.IsUnsignedInteger(a.ID()) != arrow.IsUnsignedInteger(b.ID()):
		return arrow.PrimitiveTypes.Int64
	case a.(arrow.FixedWidthDataType).BitWidth() > b.(arrow.FixedWidthDataType).BitWidth():
		return a
	}
	return b
}

// Declarable reports whether a user's declaration overrides the type that a file stores.
func Declarable(stored, declared arrow.DataType) bool {
	switch {
	case types.IsNested(stored):
		return isDocument(declared) || types.IsText(declared)
	case types.IsJSON(stored):
		return types.IsText(declared) || types.IsJSONText(declared)
	case extensionConverts(stored, declared):
		return true
	case stored.ID() == arrow.STRING:
		return types.IsJSON(declared)
	}
	return stored.ID() == arrow.TIMESTAMP && declared.ID() == arrow.TIMESTAMP
}

// AlwaysFits reports whether the types alone show that Batch accepts all valid values of a column.
func AlwaysFits(stored, to arrow.DataType) bool {
	from := batch.Canonical(stored)
	switch {
	case from == nil:
		return false
	case from.ID() == arrow.STRUCT && to.ID() == arrow.STRUCT:
		for _, f := range to.(*arrow.StructType).Fields() {
			if has, ok := from.(*arrow.StructType).FieldByName(f.Name); ok && !AlwaysFits(has.Type, f.Type) {
				return false
			}
		}
		return true
	case types.IsNested(from) && from.ID() == to.ID():
		return slices.EqualFunc(types.Children(from), types.Children(to), AlwaysFits)
	case arrow.IsSignedInteger(from.ID()) && arrow.IsSignedInteger(to.ID()):
		return arrow.TypeEqual(promote(from, to), to)
	}
	return arrow.TypeEqual(from, to) || (from.ID() == arrow.TIMESTAMP && to.ID() == arrow.TIMESTAMP)
}
