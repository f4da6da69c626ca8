package postgres

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"
)

// keyOrder is the order in which a table is copied.
//
// During a copy, the log must skip the rows that it has not reached. The server and this package
// must then agree on the order, in any collation and encoding. Integers and UUIDs have their
// natural order, so that the copy can use the index. Other values are ordered by the UTF-8 bytes of
// their text, which takes a sort.
//
// A destination that takes upserts can get all changes instead, and so can a job that stores the
// rows. Their copies have the order of the index, and continue after each turn without a sort.
type keyOrder []keyColumn

type keyColumn struct {
	*sourceColumn
	natural bool // it has the order of its type
}

func orderOf(d *definition, upserts bool) (order keyOrder) {
	for _, name := range d.Key {
		c := d.column(name)
		// The operators of other types may be missing from the search path, or need a cast.
		hasOperators := (builtinTypes[c.Base] != nil && !c.Nondeterministic) || (c.Kind == enumKind && c.Type == c.Base)
		order = append(order, keyColumn{c, c.hasKnownOrder() || (upserts && hasOperators)})
	}
	return order
}

func (c *sourceColumn) isInteger() bool {
	return c.Base == pgtype.Int2OID || c.Base == pgtype.Int4OID || c.Base == pgtype.Int8OID
}

func (c *sourceColumn) hasKnownOrder() bool { return c.isInteger() || c.Base == pgtype.UUIDOID }

// comparable reports whether compare agrees with the server.
func (o keyOrder) comparable() bool {
	return !slices.ContainsFunc(o, func(c keyColumn) bool { return c.natural && !c.hasKnownOrder() })
}

// indexed returns the leading columns that have the order of the key's index.
func (o keyOrder) indexed() keyOrder {
	if i := slices.IndexFunc(o, func(c keyColumn) bool { return !c.natural }); i >= 0 {
		return o[:i]
	}
	return o
}

// sortKey returns the expression by which the server orders a value of the column.
func (c keyColumn) sortKey(value string) string {
	if c.natural {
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

// predicate returns a condition that compares the rows with a key, which may have further columns.
func (o keyOrder) predicate(operator string, key []string) string {
	out := make([]string, len(o))
	for i, c := range o {
		out[i] = c.sortKey(literal(key[i]))
		if c.natural && c.Kind == enumKind {
			// This gives the literal the column's type. Otherwise the server would prefer a cast of the column to
			// text, which the type's owner can create at any time.
			out[i] = fmt.Sprintf("coalesce(%s, %s)", out[i], identifier(c.Name))
		}
	}
	return fmt.Sprintf("(%s) %s (%s)", o.columns(), operator, strings.Join(out, ", "))
}

// literal returns a string in SQL, whose meaning does not depend on standard_conforming_strings.
func literal(s string) string {
	quoted := "'" + strings.ReplaceAll(s, "'", "''") + "'"
	if strings.Contains(s, `\`) {
		return "E" + strings.ReplaceAll(quoted, `\`, `\\`)
	}
	return quoted
}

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
