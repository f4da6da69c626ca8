package sql

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/jsonb"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/sql/internal/pgtypes"
)

// AppendText appends a value in the text form of Postgres, with instants in UTC.
func AppendText(dst []byte, t arrow.DataType, v types.Value) []byte {
	return appendText(dst, t, v, calendar.UTC)
}

// AppendText appends a value of the column in the text form of Postgres.
func (c Column) AppendText(dst []byte, v types.Value) []byte {
	return appendText(dst, c.Type, v, cmp.Or(c.Zone, calendar.UTC))
}

func appendText(dst []byte, t arrow.DataType, v types.Value, zone *calendar.Zone) []byte {
	switch {
	case types.IsJSON(t):
		return jsonb.AppendText(dst, []byte(v.Bytes))
	case t.ID() == arrow.BOOL:
		return append(dst, "ft"[v.Int])
	case t.ID() == arrow.BINARY:
		return hex.AppendEncode(append(dst, `\x`...), []byte(v.Bytes))
	case t.ID() == arrow.FLOAT32:
		return appendFloat(dst, v.Float, 32, 6)
	case t.ID() == arrow.FLOAT64:
		return appendFloat(dst, v.Float, 64, 15)
	case t.ID() == arrow.TIMESTAMP, t.ID() == arrow.DATE32:
		return types.AppendPostgresTime(dst, t, v.Int, zone, false)
	case types.IsRange(t):
		return types.AppendPostgresRange(dst, t, v, zone)
	case t.ID() == arrow.LIST:
		return appendArray(dst, t, v, zone)
	case isRecord(t):
		return appendRecord(dst, t, v, zone)
	case types.IsNested(t):
		return appendJSON(dst, t, v, zone)
	}
	return types.Describe(t).Format(dst, t, v)
}

func hasZone(t arrow.DataType) bool { return types.HasZone(t) }

// isRecord reports whether t is the type of ROW(...), whose fields have no names of their own.
func isRecord(t arrow.DataType) bool {
	s, ok := t.(*arrow.StructType)
	for i := 0; ok && i < s.NumFields(); i++ {
		ok = s.Field(i).Name == "f"+strconv.Itoa(i+1)
	}
	return ok
}

func appendRecord(dst []byte, t arrow.DataType, v types.Value, zone *calendar.Zone) []byte {
	dst = append(dst, '(')
	for e := range types.Elements(t, v.Bytes) {
		if e.Index > 0 {
			dst = append(dst, ',')
		}
		if e.Null {
			continue
		}
		s := string(appendText(nil, e.Type, e.Value, zone))
		if s == "" || strings.ContainsAny(s, "\"\\(), \t\n\r\v\f") {
			s = `"` + strings.NewReplacer(`"`, `""`, `\`, `\\`).Replace(s) + `"`
		}
		dst = append(dst, s...)
	}
	return append(dst, ')')
}

// appendFloat appends the shortest exact form, with an exponent from the given number of digits on.
func appendFloat(dst []byte, f float64, bits, digits int) []byte {
	switch size := math.Abs(f); {
	case math.IsInf(f, 0):
		return append(dst, strings.TrimPrefix(strconv.FormatFloat(f, 'f', -1, 64), "+")+"inity"...)
	case size != 0 && (size < 1e-4 || size >= math.Pow10(digits)):
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

func appendArray(dst []byte, t arrow.DataType, v types.Value, zone *calendar.Zone) []byte {
	dst = append(dst, '{')
	for e := range types.Elements(t, v.Bytes) {
		if e.Index > 0 {
			dst = append(dst, ',')
		}
		switch {
		case e.Null:
			dst = append(dst, "NULL"...)
		case e.Type.ID() == arrow.LIST:
			dst = appendArray(dst, e.Type, e.Value, zone)
		default:
			dst = text.AppendArrayElement(dst, string(appendText(nil, e.Type, e.Value, zone)))
		}
	}
	return append(dst, '}')
}

var typeNames = map[string]string{
	"bool": "boolean", "tinyint": "smallint", "int16": "smallint", "int32": "integer", "int64": "bigint",
	"uint8": "smallint", "uint16": "integer", "uint32": "bigint", "uint64": "numeric",
	"float32": "real", "float64": "double precision", "string": "text", "binary": "bytea", "json": "jsonb",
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
