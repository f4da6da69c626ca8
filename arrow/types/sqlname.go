package types

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
)

// postgresNames maps results of Name to the type that PostgreSQL's clients see, where that differs.
var postgresNames = map[string]string{
	"tinyint": "smallint", "uint8": "smallint", "uint16": "integer", "uint32": "bigint", "uint64": "numeric",
	"time": "time without time zone",
}

// SQLName returns the name of the PostgreSQL type that represents a column type. Several column types
// may share it, so a message that contrasts two types needs Name.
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
	name := Name(t)
	return cmp.Or(postgresNames[name], name)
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
	return inSQL(strings.TrimPrefix(strings.TrimSuffix(Describe(t).Name, collatedSuffix), systemPrefix))
}
