package formats

import (
	"bytes"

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
	if len(raw) > 4096 && textCells(c.Type, raw) > maxCells {
		return inside(tooManyCells(), "."+c.Name).bad()
	}
	v, ok := c.parse(text.UnsafeString(raw))
	switch {
	case ok:
		if why := c.changedByInference(text.UnsafeString(raw), false); why != "" {
			return BadValue(c.Name, "column %q: %s", c.Name, why)
		}
		to.Append(c.At, v)
		return nil
	case types.LayoutOf(c.Type) == types.Unknown:
		return BadValue(c.Name, "column %q has type %s, which cannot be read from text", c.Name, types.Name(c.Type))
	}
	return BadValue(c.Name, "column %q: %s", c.Name, invalidText(c.Type, raw))
}

// textCells estimates from above how far the text of a nested or json value expands; see maxCells.
func textCells(t arrow.DataType, raw []byte) (cells int) {
	if types.Contains(t, types.IsJSON) {
		cells = canonicalCells(raw)
	}
	width := 0
	types.Contains(t, func(t arrow.DataType) bool {
		width = max(width, widthOf(t)-1)
		return false
	})
	if width > 0 { // a null after a colon is a field, which its struct has already counted
		nulls := bytes.Count(raw, []byte("null")) - bytes.Count(raw, []byte(":null"))
		cells += width * (bytes.Count(raw, []byte("{")) + nulls)
	}
	return cells
}
