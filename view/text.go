package view

import (
	"encoding/hex"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/jsontext"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
)

// Text formats a value from ReadableRows for display. ParseKey accepts the result.
func Text(c arrow.Array, i int) string {
	if c.IsNull(i) {
		return "null"
	}
	t := c.DataType()
	if !batch.Supported(t) || types.LayoutOf(t) == types.Null { // Go state may have other types
		if s, err := text.Format(c, i); err == nil {
			return s
		}
		return c.ValueStr(i)
	}
	switch v := vector.ValueAt(c, i); {
	case t.ID() == arrow.TIMESTAMP && base.Time(v.Int) == base.EndOfTime:
		return "end of time"
	case t.ID() == arrow.BINARY:
		return "0x" + hex.EncodeToString([]byte(v.Bytes))
	default:
		s := types.Format(t, v)
		if s == "null" || isQuoted(s) { // ParseKey would misread these without quotes
			return string(jsontext.AppendJSONString(nil, s))
		}
		return s
	}
}
