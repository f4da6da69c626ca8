package infer

import (
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/codec/infer/exact"
)

// typeSet is a bit set of the types that can be inferred.
type typeSet uint8

const (
	intType typeSet = 1 << iota
	floatType
	boolType
	timestampType
	unzonedType // no timestamp has an offset
)

// guess infers a scalar type by elimination.
type guess struct {
	seen     bool    // some value is not null
	excluded typeSet // types that cannot represent every value exactly
}

// observe eliminates the types that cannot represent s. Most types are eliminated within a few rows
// and are not tested again.
func (c *guess) observe(s string) {
	c.seen = true
	if c.excluded&intType == 0 && !exact.Int(s) {
		c.excluded |= intType
	}
	short := c.excluded&intType == 0 && len(s) <= 15 // always exact as a float64
	if c.excluded&floatType == 0 && !short && !exact.Float(s) {
		c.excluded |= floatType
	}
	if c.excluded&boolType == 0 && s != "true" && s != "false" {
		c.excluded |= boolType
	}
	switch {
	case c.excluded&timestampType != 0:
	case !exactTime(s):
		c.excluded |= timestampType
	case exact.HasOffset(s):
		c.excluded |= unzonedType
	}
}

// scalar returns the narrowest remaining type, falling back to string.
func (c *guess) scalar() arrow.DataType {
	switch {
	case !c.seen:
	case c.excluded&intType == 0:
		return arrow.PrimitiveTypes.Int64
	case c.excluded&floatType == 0:
		return arrow.PrimitiveTypes.Float64
	case c.excluded&boolType == 0:
		return arrow.FixedWidthTypes.Boolean
	case c.excluded&(timestampType|unzonedType) == 0:
		return types.Timestamp
	case c.excluded&timestampType == 0: // any values without an offset are in the job's time zone
		return types.TimestampTZ
	}
	return types.String
}

// exactTime reports whether s is a time with at most microsecond precision.
func exactTime(s string) bool {
	t, ok := types.ParseTime(s)
	return ok && t.Nanosecond()%int(time.Microsecond) == 0
}
