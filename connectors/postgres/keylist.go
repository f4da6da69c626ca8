package postgres

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgtype"
)

// keyIn returns the condition that a row has one of some keys, which are in the server's text form.
//
// It compares the values of a user's type as text, because the type's owner could change what its
// casts, checks and operators do. Such a condition cannot use an index.
func (d *definition) keyIn(keys [][]string) string {
	if len(keys) == 0 {
		return "false"
	}
	builtin := pgtype.NewMap()
	columns, formats := make([]string, len(d.Key)), make([]string, len(d.Key))
	for i, name := range d.Key {
		c := d.column(name)
		switch t, isKnown := builtin.TypeForOID(c.Base); {
		case isKnown && builtinTypes[c.Base] != nil:
			columns[i], formats[i] = identifier(name), "%s::"+identifier(t.Name)
		case c.Kind == citextKind:
			columns[i], formats[i] = "lower(concat("+identifier(name)+") collate \"default\")", "lower(%s)"
		default:
			columns[i], formats[i] = "concat("+identifier(name)+")", "%s"
		}
	}
	// The server would nest the comparisons for a plain list of rows, and run out of stack.
	rows, values := make([]string, len(keys)), make([]string, len(d.Key))
	for k, key := range keys {
		for i, value := range key {
			values[i] = fmt.Sprintf(formats[i], literal(value))
		}
		rows[k] = "(" + strings.Join(values, ", ") + ")"
	}
	return fmt.Sprintf("(%s) in (values %s)", strings.Join(columns, ", "), strings.Join(rows, ", "))
}

// isStorable reports whether a string can be part of a query.
func isStorable(s string) bool { return utf8.ValidString(s) && !strings.Contains(s, "\x00") }
