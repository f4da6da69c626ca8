package column

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/go-mysql-org/go-mysql/mysql"
)

// Quote returns a name as an identifier of SQL.
func Quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

// Select returns the expression with which a query reads the column for Copied.
func (c *Column) Select() string {
	name := Quote(c.Name)
	switch c.kind() {
	case float, double: // the server prints only six digits of a float, and rounds a double(m, d)
		return name + " * 1e0"
	case bits:
		return "cast(" + name + " as unsigned)"
	case enum, set:
		return "concat(cast(cast(" + name + " as unsigned) as binary), ' ', cast(" + name + " as binary))"
	}
	return name
}

var (
	integerTypes = []byte{
		mysql.MYSQL_TYPE_TINY, mysql.MYSQL_TYPE_SHORT, mysql.MYSQL_TYPE_INT24, mysql.MYSQL_TYPE_LONG,
		mysql.MYSQL_TYPE_LONGLONG,
	}
	stringTypes = []byte{
		mysql.MYSQL_TYPE_STRING, mysql.MYSQL_TYPE_VAR_STRING, mysql.MYSQL_TYPE_VARCHAR, mysql.MYSQL_TYPE_TINY_BLOB,
		mysql.MYSQL_TYPE_BLOB, mysql.MYSQL_TYPE_MEDIUM_BLOB, mysql.MYSQL_TYPE_LONG_BLOB,
	}
)

// resultTypes has the types of the protocol in which the server returns Column.Select.
var resultTypes = map[kind][]byte{
	integer: integerTypes, bits: integerTypes, year: {mysql.MYSQL_TYPE_YEAR},
	float: {mysql.MYSQL_TYPE_DOUBLE}, double: {mysql.MYSQL_TYPE_DOUBLE}, decimal: {mysql.MYSQL_TYPE_NEWDECIMAL},
	text: stringTypes, binary: stringTypes, enum: stringTypes, set: stringTypes, uuid: stringTypes, inet: stringTypes,
	date: {mysql.MYSQL_TYPE_DATE}, datetime: {mysql.MYSQL_TYPE_DATETIME}, timestamp: {mysql.MYSQL_TYPE_TIMESTAMP},
	duration: {mysql.MYSQL_TYPE_TIME}, json: {mysql.MYSQL_TYPE_JSON}, geometry: {mysql.MYSQL_TYPE_GEOMETRY},
}

// Returns reports whether a result field has a type that Select can produce. If not, DDL has
// changed the column.
func (c *Column) Returns(f *mysql.Field) bool {
	if c.kind() == decimal && int(f.Decimal) != c.Type.Number(1) {
		return false
	}
	return slices.Contains(resultTypes[c.kind()], f.Type)
}

// Copied converts a value that a query has returned for Select.
func (w *Writer) Copied(v *mysql.FieldValue) Cell {
	switch {
	case v.Type == mysql.FieldValueTypeNull:
		return Cell{Null: true}
	case v.Type == mysql.FieldValueTypeFloat:
		return Cell{Number: math.Float64bits(v.AsFloat64())}
	case v.Type != mysql.FieldValueTypeString:
		return Cell{Number: v.AsUint64()}
	case w.kind == enum, w.kind == set:
		number, labels, _ := strings.Cut(stringOf(v.AsString()), " ")
		n, _ := strconv.ParseUint(number, 10, 64) // Select has cast it
		return Cell{Number: n, Text: labels}
	}
	return Cell{Text: stringOf(v.AsString())}
}
