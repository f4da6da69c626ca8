package types

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
)

var sqlNames = map[string]string{
	"bool": "boolean", "tinyint": "smallint", "int16": "smallint", "int32": "integer", "int64": "bigint",
	"uint8": "smallint", "uint16": "integer", "uint32": "bigint", "uint64": "numeric",
	"float32": "real", "float64": "double precision", "string": "text", "binary": "bytea",
	"time": "time without time zone",
}

// SQLName returns the name of a column type in SQL.
func SQLName(t arrow.DataType) string {
	switch t := t.(type) {
	case *arrow.MapType:
		return fmt.Sprintf("map(%s, %s)", SQLName(t.KeyType()), SQLName(t.ItemType()))
	case *arrow.ListType:
		return SQLName(t.Elem()) + "[]"
	case *arrow.StructType:
		var fields []string
		for _, f := range t.Fields() {
			fields = append(fields, f.Name+" "+SQLName(f.Type))
		}
		return "struct(" + strings.Join(fields, ", ") + ")"
	case *Extension:
		return extensionSQLName(t)
	case arrow.DecimalType:
		return fmt.Sprintf("numeric(%d,%d)", t.GetPrecision(), t.GetScale())
	case *arrow.TimestampType:
		if HasZone(t) {
			return "timestamp with time zone"
		}
		return "timestamp without time zone"
	}
	if name := sqlNames[Name(t)]; name != "" {
		return name
	}
	return Name(t)
}

// extensionSQLName omits what Postgres does not count as part of a type: collations, labels and
// derived scales.
func extensionSQLName(t arrow.DataType) string {
	switch {
	case IsBigNumeric(t) && Precision(t) > 0:
		return fmt.Sprintf("numeric(%d,%d)", Precision(t), MaxScale(t))
	case CharLength(t) > 0:
		return fmt.Sprintf("character(%d)", CharLength(t))
	case IsPadded(t):
		return "bpchar" // plain character would mean character(1)
	case IsOpaque(t), IsEnum(t):
		return strings.TrimPrefix(ForeignName(t), "public.")
	case Is(t, SystemChar):
		return `"char"`
	}
	name := strings.TrimPrefix(strings.TrimSuffix(Describe(t).Name, collatedSuffix), systemPrefix)
	return cmp.Or(sqlNames[name], name)
}
