package sql

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/sql/internal/pgtypes"
)

// AppendText appends a value in the text form of Postgres, with instants in UTC.
func AppendText(dst []byte, t arrow.DataType, v types.Value) []byte {
	return text.AppendPostgres(dst, t, v, calendar.UTC)
}

// AppendText appends a value of the column in the text form of Postgres.
func (c Column) AppendText(dst []byte, v types.Value) []byte {
	return text.AppendPostgres(dst, c.TextType(), v, cmp.Or(c.Zone, calendar.UTC))
}

// TextType returns the type whose text form the column's values have.
func (c Column) TextType() arrow.DataType {
	if c.IsRow {
		return text.RecordOf(c.Type)
	}
	return c.Type
}

func hasZone(t arrow.DataType) bool { return types.HasZone(t) }

var typeNames = map[string]string{
	"bool": "boolean", "tinyint": "smallint", "int16": "smallint", "int32": "integer", "int64": "bigint",
	"uint8": "smallint", "uint16": "integer", "uint32": "bigint", "uint64": "numeric",
	"float32": "real", "float64": "double precision", "string": "text", "binary": "bytea",
	"time": "time without time zone",
}

// TypeName returns the name of a column type in SQL.
func TypeName(t arrow.DataType) string {
	switch t := t.(type) {
	case *arrow.MapType:
		return fmt.Sprintf("map(%s, %s)", TypeName(t.KeyType()), TypeName(t.ItemType()))
	case *arrow.ListType:
		return TypeName(t.Elem()) + "[]"
	case *arrow.StructType:
		var fields []string
		for _, f := range t.Fields() {
			fields = append(fields, f.Name+" "+TypeName(f.Type))
		}
		return "struct(" + strings.Join(fields, ", ") + ")"
	case *types.Extension:
		return extensionName(t)
	case arrow.DecimalType:
		return fmt.Sprintf("numeric(%d,%d)", t.GetPrecision(), t.GetScale())
	case *arrow.TimestampType:
		if hasZone(t) {
			return "timestamp with time zone"
		}
		return "timestamp without time zone"
	}
	if name := typeNames[types.Name(t)]; name != "" {
		return name
	}
	return types.Name(t)
}

// extensionName omits what Postgres does not count as part of a type: collations, labels and derived scales.
func extensionName(t arrow.DataType) string {
	precision, scale, hasDigits := pgtypes.Digits(t)
	switch {
	case hasDigits:
		return fmt.Sprintf("numeric(%d,%d)", precision, scale)
	case types.CharLength(t) > 0:
		return fmt.Sprintf("character(%d)", types.CharLength(t))
	case types.IsPadded(t):
		return "bpchar" // plain character would mean character(1)
	case types.IsOpaque(t):
		return strings.TrimPrefix(types.ForeignName(t), "public.")
	}
	pg, _ := pgtypes.Of(t)
	return pg.SQLName
}
