package view

import (
	"encoding/hex"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/internal/base"
)

// Text formats a value of a readable row for people. ParseKey accepts the result.
func Text(c arrow.Array, i int) string {
	if c.IsNull(i) {
		return "null"
	}
	switch c := c.(type) {
	case *array.Timestamp:
		if base.Time(c.Value(i)) == base.EndOfTime {
			return "end of time"
		}
		return text.FormatTimestamp(c.Value(i))
	case *array.Decimal128:
		return decimal.Format(c.Value(i), c.DataType().(*arrow.Decimal128Type).Scale)
	case *array.Date32:
		return text.FormatDate(c.Value(i))
	case *array.String: // these would be read as null, and as JSON
		if v := c.Value(i); v == "null" || len(v) > 1 && v[0] == '"' && v[len(v)-1] == '"' {
			return strconv.Quote(v)
		}
	case *array.Binary:
		return "0x" + hex.EncodeToString(c.Value(i))
	case *array.Struct, *array.List:
		if text, err := text.Format(c, i); err == nil {
			return text
		}
	}
	return c.ValueStr(i)
}
