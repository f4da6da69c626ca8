package rowkey

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Common returns fields, named as in a, that can hold the keys of both a and b. It returns nil if
// equal values would be encoded differently. Integers of any width are compatible if they have the
// same signedness.
func Common(a, b []arrow.Field) []arrow.Field {
	if len(a) != len(b) {
		return nil
	}
	out := make([]arrow.Field, len(a))
	for i, f := range a {
		x, y := f.Type, b[i].Type
		switch {
		case arrow.TypeEqual(x, y):
		case !types.IsInteger(x) || !types.IsInteger(y) || types.LayoutOf(x) != types.LayoutOf(y):
			return nil
		case types.Describe(y).Width > types.Describe(x).Width:
			f.Type = y
		}
		out[i] = f
	}
	return out
}
