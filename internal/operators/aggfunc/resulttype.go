package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
)

func anyTo(t arrow.DataType) func(arrow.DataType) arrow.DataType {
	return func(arrow.DataType) arrow.DataType { return t }
}

// sameType accepts every type whose values can be ordered.
func sameType(t arrow.DataType) arrow.DataType {
	if l := types.LayoutOf(t); l == types.Unknown || l == types.Null {
		return nil
	}
	return t
}

func boolType(t arrow.DataType) arrow.DataType {
	if t.ID() != arrow.BOOL {
		return nil
	}
	return t
}

func listType(t arrow.DataType) arrow.DataType {
	if sameType(t) == nil {
		return nil
	}
	return types.ListOf(t)
}

func numberToFloat(t arrow.DataType) arrow.DataType {
	if !types.IsNumeric(t) {
		return nil
	}
	return types.Float64
}

// statisticType is the type of a mean, a variance or a standard deviation.
func statisticType(t arrow.DataType) arrow.DataType {
	if types.IsBigNumeric(t) {
		return types.Numeric
	}
	return numberToFloat(t)
}

// countDigits is the number of digits of the largest row count, which a sum may add to its terms.
const countDigits = 19

func sumType(t arrow.DataType) arrow.DataType {
	switch {
	case types.IsInteger(t):
		return types.Int64
	case types.LayoutOf(t) == types.Decimal && types.Precision(t)+countDigits <= decimal.MaxDigits:
		return &arrow.Decimal128Type{Precision: types.Precision(t) + countDigits, Scale: types.Scale(t)}
	case types.IsExact(t):
		return types.BoundedNumeric(types.MaxScale(t))
	}
	return numberToFloat(t)
}

func exactSum(t arrow.DataType) (computed, result arrow.DataType) {
	switch {
	case t.ID() == arrow.FLOAT32:
		return t, t
	case types.IsInteger(t) && types.CommonInteger(t).ID() == arrow.INT64:
		return asDecimal(t), sumType(asDecimal(t))
	}
	return nil, nil
}

func exactMean(t arrow.DataType) (computed, result arrow.DataType) {
	if !types.IsExact(t) {
		return nil, nil
	}
	return asDecimal(t), types.Numeric
}

func exactSpread(t arrow.DataType) (computed, result arrow.DataType) {
	if !types.IsExact(t) {
		return nil, nil
	}
	return types.Numeric, types.Numeric
}

// asDecimal returns a decimal type that holds every value of an integer type, and other types unchanged.
func asDecimal(t arrow.DataType) arrow.DataType {
	switch {
	case t.ID() == arrow.UINT64:
		return &arrow.Decimal128Type{Precision: 20}
	case types.IsInteger(t):
		return &arrow.Decimal128Type{Precision: 19}
	}
	return t
}

// extremeType returns the type of min and max, which PostgreSQL defines for text, but not for varchar.
func extremeType(t arrow.DataType) arrow.DataType {
	if types.Is(t, types.Varchar) {
		return types.DeriveCollation(types.String, t)
	}
	return sameType(t)
}
