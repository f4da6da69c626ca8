package formats

import (
	"encoding/base64"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
)

// AppendNull appends a null to a column, if it may have any.
func AppendNull(to *batch.Builder, c *Column) error {
	if !c.Nullable {
		return BadValue(c.Name, "column %q is null, which its type does not allow", c.Name)
	}
	to.AppendNull(c.At)
	return nil
}

// AppendText appends a value in its text form. Times without a zone are UTC, and binary values are
// base64.
func AppendText(to *batch.Builder, c *Column, raw []byte) error {
	s := text.UnsafeString(raw)
	switch t := c.Type.(type) {
	case *arrow.StringType:
		to.AppendBytes(c.At, raw)
		return nil
	case *arrow.BinaryType:
		v, err := base64.StdEncoding.DecodeString(s)
		if err != nil {
			return BadValue(c.Name, "column %q: %.60q is not valid base64, the format of binary values", c.Name, s)
		}
		to.AppendBytes(c.At, v)
		return nil
	case *arrow.Decimal128Type:
		v, ok := decimal.ParseAs(s, t)
		if !ok {
			return mismatch(c.Field, s)
		}
		to.AppendDecimal(c.At, v)
		return nil
	case *arrow.BooleanType:
		v, err := strconv.ParseBool(s)
		if err != nil {
			return mismatch(c.Field, s)
		}
		to.AppendBool(c.At, v)
		return nil
	case *arrow.TimestampType:
		v, ok := types.ParseMicros(s)
		if !ok {
			v, ok = types.ParseInfinity(s, types.InfiniteTime)
		}
		if !ok {
			return mismatch(c.Field, s)
		}
		to.AppendInt(c.At, v)
		return nil
	case *arrow.Date32Type:
		if v, ok := types.ParseInfinity(s, types.InfiniteDate); ok {
			to.AppendInt(c.At, v)
			return nil
		}
		v, err := time.Parse(time.DateOnly, s)
		if err != nil {
			return mismatch(c.Field, s)
		}
		to.AppendInt(c.At, v.Unix()/86400)
		return nil
	}
	return appendNumber(to, c, s)
}

func appendNumber(to *batch.Builder, c *Column, s string) error {
	var err error
	var integer int64
	id := c.Type.ID()
	switch {
	case arrow.IsFloating(id):
		v, err := strconv.ParseFloat(s, c.Type.(arrow.FixedWidthDataType).BitWidth())
		if err != nil {
			return mismatch(c.Field, s)
		}
		to.AppendFloat(c.At, v)
		return nil
	case arrow.IsUnsignedInteger(id):
		var v uint64
		v, err = strconv.ParseUint(s, 10, c.Type.(arrow.FixedWidthDataType).BitWidth())
		integer = int64(v)
	case arrow.IsInteger(id):
		integer, err = strconv.ParseInt(s, 10, c.Type.(arrow.FixedWidthDataType).BitWidth())
	default:
		return BadValue(c.Name, "column %q has type %s, which cannot be read from text", c.Name, c.Type)
	}
	if err != nil {
		return mismatch(c.Field, s)
	}
	to.AppendInt(c.At, integer)
	return nil
}
