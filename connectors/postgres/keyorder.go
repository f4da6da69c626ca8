package postgres

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"
)

// keyOrder is the order in which a table is copied. The server and this package must agree on it in
// any collation and encoding. Integers and UUIDs have their natural order, so that the copy can use
// the index. Other values are ordered by the UTF-8 bytes of their text.
type keyOrder []*sourceColumn

func orderOf(d *definition) (order keyOrder) {
	for _, name := range d.Key {
		order = append(order, d.column(name))
	}
	return order
}

func (c *sourceColumn) isInteger() bool {
	return c.Base == pgtype.Int2OID || c.Base == pgtype.Int4OID || c.Base == pgtype.Int8OID
}

// sortKey returns the expression by which the server orders a value of the column.
func (c *sourceColumn) sortKey(value string) string {
	if c.isInteger() || c.Base == pgtype.UUIDOID {
		return value
	}
	return "convert_to(concat(" + value + "), 'UTF8')" // unlike a cast to text, concat formats as the log does
}

// columns returns the expressions of an ORDER BY clause.
func (o keyOrder) columns() string {
	out := make([]string, len(o))
	for i, c := range o {
		out[i] = c.sortKey(identifier(c.Name))
	}
	return strings.Join(out, ", ")
}

// after returns a predicate for the rows that follow a key.
func (o keyOrder) after(key []string) string {
	out := make([]string, len(o))
	for i, c := range o {
		out[i] = c.sortKey(literal(key[i]))
	}
	return fmt.Sprintf("(%s) > (%s)", o.columns(), strings.Join(out, ", "))
}

func literal(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

// compare returns -1, 0 or 1 if key a precedes b, equals it or follows it.
func (o keyOrder) compare(a, b []string) (order int) {
	for i := 0; i < len(o) && order == 0; i++ {
		order = strings.Compare(a[i], b[i])
		if o[i].isInteger() {
			x, _ := strconv.ParseInt(a[i], 10, 64) // the server wrote both
			y, _ := strconv.ParseInt(b[i], 10, 64)
			order = cmp.Compare(x, y)
		}
	}
	return order
}
