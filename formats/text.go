package formats

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
)

// AppendNull appends a null to a column. It returns a *Bad if the column is not nullable.
func AppendNull(to *batch.Builder, c *Column) error {
	if !c.Nullable {
		return BadValue(c.Name, "column %q is null, which its type does not allow", c.Name)
	}
	to.AppendNull(c.At)
	return nil
}

// AppendText parses a value with [types.Parse] and appends it to a column. It returns a *Bad if the
// value is invalid, and does not retain raw.
func AppendText(to *batch.Builder, c *Column, raw []byte) error {
	v, ok := types.Parse(c.Type, text.UnsafeString(raw))
	switch {
	case ok:
		to.Append(c.At, v)
		return nil
	case types.LayoutOf(c.Type) == types.Unknown:
		return BadValue(c.Name, "column %q has type %s, which cannot be read from text", c.Name, c.Type)
	case c.Type.ID() == arrow.BINARY:
		return BadValue(c.Name, "column %q: %.60q is not valid base64, the format of binary values", c.Name, raw)
	}
	return mismatch(c.Field, string(raw))
}
