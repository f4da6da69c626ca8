package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// typeFor returns the built-in SQL type that holds all values of an Arrow type.
func typeFor(t arrow.DataType) string {
	if list, ok := t.(*arrow.ListType); ok && !types.IsNested(list.Elem()) {
		return typeFor(list.Elem()) + "[]"
	}
	switch {
	case types.IsBigNumeric(t) && types.Precision(t) > 0:
		return fmt.Sprintf("numeric(%d, %d)", types.Precision(t), types.MaxScale(t))
	case types.IsBigNumeric(t):
		return "numeric"
	case types.CharLength(t) > 0:
		return fmt.Sprintf("character(%d)", types.CharLength(t))
	case types.IsPadded(t):
		return "bpchar"
	case types.IsExtension(t) && !isWrittenAsText(t): // such as uuid and interval
		return types.ArrowName(t)
	case types.IsLocalTimestamp(t):
		return "timestamp without time zone"
	case nestedOrJSON(t):
		return "jsonb"
	}
	switch t.ID() {
	case arrow.BOOL:
		return "boolean"
	case arrow.INT8, arrow.INT16, arrow.UINT8:
		return "smallint"
	case arrow.INT32, arrow.UINT16:
		return "integer"
	case arrow.INT64, arrow.UINT32:
		return "bigint"
	case arrow.UINT64:
		return "numeric(20, 0)"
	case arrow.FLOAT32:
		return "real"
	case arrow.FLOAT64:
		return "double precision"
	case arrow.BINARY:
		return "bytea"
	case arrow.TIMESTAMP:
		return "timestamptz"
	case arrow.TIME64:
		return "time without time zone"
	case arrow.DATE32:
		return "date"
	case arrow.DECIMAL128:
		d := t.(*arrow.Decimal128Type)
		return fmt.Sprintf("numeric(%d, %d)", d.Precision, d.Scale)
	}
	return "text"
}

// accepts reports whether values of a type can be converted to the column's type. Every column
// accepts strings, whose conversion is checked value by value.
func (c *column) accepts(t arrow.DataType) bool {
	if c.category == "S" { // text
		return true
	}
	if t.ID() == arrow.LIST && c.category == "A" {
		element := column{sqlType: strings.TrimSuffix(c.sqlType, "[]"), category: c.elementCategory}
		// The elements of a domain over an array, and JSON elements, are checked value by value.
		return element.category == "" || element.category == "U" || element.accepts(leafType(t))
	}
	switch {
	case nestedOrJSON(t):
		return c.json
	case isWrittenAsText(t):
		return true
	case types.Is(t, types.UUID):
		return c.category == "U" && !c.json && c.sqlType != "bytea"
	case types.IsNetwork(t):
		return c.category == "I"
	case types.IsRange(t):
		return c.category == "R"
	}
	switch t.ID() {
	case arrow.NULL:
		return true
	case arrow.BOOL:
		return c.category == "B"
	case arrow.BINARY:
		return c.sqlType == "bytea"
	case arrow.TIME64:
		return c.category == "D" && c.sqlType != "date" && !strings.HasPrefix(c.sqlType, "timestamp") &&
			!strings.HasSuffix(c.sqlType, "with time zone")
	case arrow.TIMESTAMP, arrow.DATE32:
		return c.category == "D" && !strings.HasPrefix(c.sqlType, "time ") && !strings.HasPrefix(c.sqlType, "time(")
	}
	return (c.category == "N" && types.IsNumeric(t)) || (c.category == "T" && types.IsInterval(t))
}

// isWrittenAsText reports whether the sink treats values of t like strings, which may fill a column of
// any type.
func isWrittenAsText(t arrow.DataType) bool {
	return types.IsText(t) || types.IsEnum(t) || types.IsOpaque(t)
}

// userTypeName returns the name of a type that not every database has, and "" for any other.
func userTypeName(t arrow.DataType) string {
	if types.Is(t, types.CIText) {
		return "citext"
	}
	return types.ForeignName(t)
}

// userTypes maps a userTypeName to the name of the type in the destination, if it has one.
type userTypes map[string]string

// typeFor is like the function typeFor, but prefers the destination's types to text.
func (known userTypes) typeFor(t arrow.DataType) string {
	element, brackets := t, ""
	if list, ok := t.(*arrow.ListType); ok {
		element, brackets = list.Elem(), "[]"
	}
	if name := known[userTypeName(element)]; name != "" {
		return name + brackets
	}
	return typeFor(t)
}

// findUserTypes looks up the types of the columns that the table lacks. If it does not exist, t is nil.
func (s *Sink) findUserTypes(ctx context.Context, db *sinkConn, req connectors.InspectRequest, t *table) (
	userTypes, error) {
	known := userTypes{}
	for _, f := range req.Schema.Fields() {
		name := userTypeName(leafType(f.Type))
		if name == "" || (t != nil && t.column(f.Name) != nil) {
			continue
		}
		var found string
		err := db.QueryRow(ctx, findUserType, name).Scan(&found)
		// Before version 16, to_regtype fails for a name that is not valid SQL. It also fails if the user
		// cannot access the schema.
		if err != nil && !strings.HasPrefix(sqlState(err), "42") {
			return nil, fmt.Errorf("look up the type %s: %w", name, err)
		}
		known[name] = found
		if found == "" && s.Create && req.Notice != nil {
			req.Notice(fmt.Sprintf("Column %q of table %s is created with text in place of the type %s, which %s lacks.",
				f.Name, s.Table, name, s.database()))
		}
	}
	return known, nil
}

// findUserType returns the name $1 itself if it denotes a type, because it may have a modifier, as in
// bit(4). It finds citext in any schema.
//
// The name comes from a source, and becomes a part of statements. The server accepts a comment in it, which
// could hide the quote of a later name. Adding a column of a domain would run the domain's checks.
const findUserType = `
select coalesce((select extnamespace::regnamespace || '.citext' from pg_extension
		where extname = 'citext' and $1::text = 'citext'),
	case when $1 !~ '--|/\*|;'
		then (select $1 from pg_type where oid = to_regtype($1) and typtype <> 'd') end, '')`
