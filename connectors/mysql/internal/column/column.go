// Package column maps MySQL types to Sabot types, and converts values.
//
// A query and the binlog spell many values differently. Writer.Copied and Logged.Cell bring both
// into one form, a Cell, and only a Writer turns that into a column's value. Text arrives in the
// character set of its column in either case.
package column

import (
	"cmp"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
)

// kind is a class of types whose cells have the same form.
type kind uint8

const (
	unknown kind = iota
	integer
	year
	bits
	float
	double
	decimal
	text
	binary
	geometry
	date
	datetime
	timestamp
	duration
	enum
	set
	json
	uuid // this and the next exist only in MariaDB
	inet
)

// entry describes a type of MySQL.
type entry struct {
	kind kind
	// The types that it is read as, unless they depend on its arguments.
	signed, unsigned arrow.DataType
}

// wideInteger holds an unsigned integer of 64 bits, which most destinations lack.
var wideInteger = types.DeclaredNumeric(20, 0)

func plain(k kind, t arrow.DataType) entry { return entry{k, t, t} }

// entries is keyed by information_schema.columns.data_type.
var entries = map[string]entry{
	"tinyint":   plain(integer, types.Int16),
	"smallint":  {integer, types.Int16, types.Int32},
	"mediumint": plain(integer, types.Int32),
	"int":       {integer, types.Int32, types.Int64},
	"bigint":    {integer, types.Int64, wideInteger},
	"year":      plain(year, types.Int16),
	"bit":       {kind: bits},
	"float":     plain(float, arrow.PrimitiveTypes.Float32),
	"double":    plain(double, types.Float64),
	"decimal":   {kind: decimal},

	"char": {kind: text}, "varchar": {kind: text},
	"tinytext": {kind: text}, "text": {kind: text}, "mediumtext": {kind: text}, "longtext": {kind: text},
	"enum": {kind: enum}, "set": {kind: set},

	"binary": plain(binary, types.Binary), "varbinary": plain(binary, types.Binary),
	"tinyblob": plain(binary, types.Binary), "blob": plain(binary, types.Binary),
	"mediumblob": plain(binary, types.Binary), "longblob": plain(binary, types.Binary),

	"geometry": plain(geometry, types.Binary), "point": plain(geometry, types.Binary),
	"linestring": plain(geometry, types.Binary), "polygon": plain(geometry, types.Binary),
	"multipoint": plain(geometry, types.Binary), "multilinestring": plain(geometry, types.Binary),
	"multipolygon": plain(geometry, types.Binary), "geomcollection": plain(geometry, types.Binary),
	"geometrycollection": plain(geometry, types.Binary),

	"date":      plain(date, types.Date),
	"datetime":  plain(datetime, types.Timestamp),
	"timestamp": plain(timestamp, types.TimestampTZ),
	"time":      plain(duration, types.Interval), // it may be negative, or exceed a day
	"json":      plain(json, types.JSON),
	"uuid":      plain(uuid, types.UUID),
	"inet4":     plain(inet, types.Inet),
	"inet6":     plain(inet, types.Inet),
}

// Column is a column as the catalog describes it.
type Column struct {
	Table, Name        string
	Type               statement.Type
	Charset, Collation string // empty unless it has characters
	DefaultCharset     string // of its table
	NotNull            bool
	Expression         string // of a generated column
	// FixedBytes is the size to which ROW_FORMAT=REDUNDANT pads a char(n): n times the widest
	// character. It is 0 for other types and formats.
	FixedBytes int
}

func (c *Column) kind() kind { return entries[c.Type.Name].kind }

// IsInteger reports whether the column has one of the integer types.
func (c *Column) IsInteger() bool { return c.kind() == integer }

// HasCollatedType reports whether the column's collation determines its DefaultType.
func (c *Column) HasCollatedType() bool {
	return (c.kind() == text || c.kind() == set) && c.Unreadable() == ""
}

// Unreadable returns the reason that the column has no DefaultType and the remedy, or "" if it has
// one.
func (c *Column) Unreadable() string {
	switch {
	case c.kind() == unknown:
		return fmt.Sprintf("its type %s is not supported: change the type", c.Type.Name)
	case charsets()[c.Charset] == nil:
		return fmt.Sprintf("its character set %s is not supported: convert it to utf8mb4", c.Charset)
	}
	return ""
}

// DefaultType returns the type that the column is read as, or nil if it is Unreadable.
func (c *Column) DefaultType() arrow.DataType {
	if c.Unreadable() != "" {
		return nil
	}
	switch e := entries[c.Type.Name]; {
	case c.HasCollatedType():
		return types.WithCollation(types.String, c.Collation)
	case e.kind == enum:
		labels := make([]types.Label, len(c.Type.Arguments))
		for i, label := range c.Type.Arguments {
			labels[i] = types.Label{Text: label, Order: float32(i + 1)}
		}
		// The catalog shows characters outside the Basic Multilingual Plane as "?", so labels may
		// repeat.
		t := types.WithLabels(types.Enum(c.Table+"_"+c.Name), labels...)
		return types.WithLabelCollation(t, cmp.Or(c.Collation, "C"))
	case e.kind == decimal:
		return types.DeclaredNumeric(int32(c.Type.Number(0)), int32(c.Type.Number(1)))
	case e.kind == bits && c.Type.Number(0) == 1:
		return types.Boolean
	case e.kind == bits && c.Type.Number(0) < 64:
		return types.Int64
	case e.kind == bits:
		return wideInteger
	case c.Type.Unsigned:
		return e.unsigned
	default:
		return e.signed
	}
}

// ReadableAs reports whether a Writer can convert the column's values to t. Distinct values of a
// key must remain distinct.
func (c *Column) ReadableAs(t arrow.DataType, isKey bool) bool {
	own, k := c.DefaultType(), c.kind()
	switch {
	case t.ID() == arrow.BINARY && k == text: // in any character set
		return true
	case own == nil:
		return false
	case arrow.TypeEqual(own, t):
		return true
	case k == enum && c.Collation != "" && arrow.TypeEqual(t, types.WithCollation(types.String, c.Collation)):
		return true
	case t.ID() == arrow.STRING:
		return k == text || k == set || k == enum || k == json
	case t.ID() == arrow.INT64, t.ID() == arrow.INT32 && own.ID() == arrow.INT16:
		return k == integer
	case t.ID() == arrow.BOOL:
		return c.Type.Name == "tinyint" && !isKey
	}
	return own.ID() == arrow.TIMESTAMP && t.ID() == arrow.TIMESTAMP // a local time counts as UTC
}
