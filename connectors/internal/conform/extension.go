package conform

import (
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base"
)

// extensionConverts reports whether convertExtension applies to two different scalar types.
func extensionConverts(from, to arrow.DataType) bool {
	switch {
	case !types.IsExtension(from) && !types.IsExtension(to), types.IsJSON(to):
		return false
	case types.IsText(from) && types.IsExtension(to), types.IsExtension(from) && types.IsText(to):
		return true
	case types.Is(to, types.UUID):
		return from.ID() == arrow.BINARY // fixed-size binary without an annotation
	}
	return types.IsNumeric(from) && types.IsNumeric(to) && to.ID() != arrow.FLOAT32
}

// convertExtension converts a column from or to a types.Extension. Values keep their text form, apart from
// trailing zeros and rounding to a float. The other cases are faster equivalents.
func convertExtension(c arrow.Array, to arrow.DataType) (arrow.Array, error) {
	from := c.DataType()
	switch {
	case isStoredAsText(from) && isStoredAsText(to):
		return relabel(c, to), nil
	case types.IsBigNumeric(from) && to.ID() == arrow.DECIMAL128:
		return convertEach(c, to, numericToDecimal)
	case from.ID() == arrow.BINARY:
		return convertEach(c, to, func(_, _ arrow.DataType, id types.Value) (types.Value, bool) {
			return id, len(id.Bytes) == types.UUIDSize
		})
	}
	return convertEach(c, to, throughText)
}

func isStoredAsText(t arrow.DataType) bool {
	return t.ID() == arrow.STRING || types.Describe(t).Textual
}

// conversion converts a value that is not null, and reports whether it fits.
type conversion func(from, to arrow.DataType, v types.Value) (types.Value, bool)

func throughText(from, to arrow.DataType, v types.Value) (types.Value, bool) {
	if types.IsBigNumeric(from) && types.IsInteger(to) { // integers have no syntax for 2.0
		return types.Parse(to, types.NumberOf(from, v).Trim().String())
	}
	return types.Parse(to, types.Format(from, v))
}

func numericToDecimal(from, to arrow.DataType, v types.Value) (types.Value, bool) {
	t := to.(*arrow.Decimal128Type)
	if unscaled, scale, ok := numeric.DecodeDecimal(v.Bytes); ok && scale == t.Scale {
		return types.Value{Decimal: unscaled}, decimal.Fits(unscaled, t.Precision)
	}
	x := types.NumberOf(from, v)
	unscaled, fits := x.Decimal(t.Precision, t.Scale)
	return types.Value{Decimal: unscaled}, fits && x.Trim().Scale() <= t.Scale
}

func convertEach(c arrow.Array, to arrow.DataType, convert conversion) (arrow.Array, error) {
	in, out := vector.Of(c), vector.NewBuilder(arrow.NewSchema([]arrow.Field{{Type: to}}, nil))
	for i := range in.Len {
		if in.IsNull(i) {
			out.AppendNull(0)
			continue
		}
		v, ok := convert(in.Type, to, in.Value(i))
		if !ok {
			return nil, &unfitError{types.Format(in.Type, in.Value(i)), to}
		}
		out.Append(0, v)
	}
	return out.Build()[0], nil
}

// unfitError is the fault of one value, as opposed to the column's type.
type unfitError struct {
	value string
	to    arrow.DataType
}

func (e *unfitError) Error() string {
	return fmt.Sprintf("has the value %.60q, which is not a valid %.200s", e.value, types.Name(e.to))
}

// columnError completes an error that continues a sentence about a column. The result is of kind
// Invalid, and wraps a *formats.Bad if one value is at fault.
func columnError(column string, err error) error {
	err = fmt.Errorf("column %q %w", column, err)
	if _, isUnfit := errors.AsType[*unfitError](err); isUnfit {
		err = &formats.Bad{Reason: err.Error(), Column: column, Remedy: "round the value, or cast it to text"}
	}
	return base.WithKind(base.Invalid, err)
}
