package rowkey

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Common returns fields, named as in a, that can hold the keys of both a and b. It returns nil if
// equal values would be encoded differently. See CommonType.
func Common(a, b []arrow.Field) []arrow.Field {
	if len(a) != len(b) {
		return nil
	}
	out := make([]arrow.Field, len(a))
	for i, f := range a {
		if f.Type = CommonType(f.Type, b[i].Type); f.Type == nil {
			return nil
		}
		out[i] = f
	}
	return out
}

// CommonType returns a type that holds the values of x and y, or nil if equal values would be encoded
// differently. Integers need the same signedness, and decimals the same scale. Collations matter
// only if they are nondeterministic.
func CommonType(x, y arrow.DataType) arrow.DataType {
	both := func(is func(arrow.DataType) bool) bool { return is(x) && is(y) }
	switch {
	case arrow.TypeEqual(x, y), both(IsPlainText):
		return x
	case types.Nondeterministic(x) != types.Nondeterministic(y):
		return nil
	case both(types.IsPadded) && types.Nondeterministic(x) == nil:
		return types.BlankPadded
	case both(types.IsText) && types.Is(x, y):
		return x
	case both(types.IsNetwork):
		return types.Inet
	case x.ID() == arrow.TIMESTAMP && y.ID() == arrow.TIMESTAMP: // a local time counts as UTC
		return types.TimestampTZ
	case !both(types.IsExact) || types.LayoutOf(x) != types.LayoutOf(y):
		return nil
	case types.Precision(x) == 0 && types.Precision(y) == 0:
		return types.Numeric
	case types.Precision(x) == 0 || types.Precision(y) == 0, types.MaxScale(x) != types.MaxScale(y):
		return nil // a declared scale is part of the key form
	case types.Precision(y) > types.Precision(x):
		return y
	}
	return x
}

// IsPlainText reports whether t is string or varchar, with a deterministic collation. Values of these
// types are equal if their bytes are.
func IsPlainText(t arrow.DataType) bool {
	return types.IsText(t) && !types.IsPadded(t) && !types.HasKeyForm(t)
}
