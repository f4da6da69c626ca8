package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// answer returns the values of the last result of a simple query, or its SQLSTATE.
func answer(t *testing.T, c *pgconn.PgConn, query string) string {
	t.Helper()
	results, err := c.Exec(t.Context(), query).ReadAll()
	if err != nil {
		return stateOf(err)
	}
	var values []string
	for _, value := range slices.Concat(results[len(results)-1].Rows...) {
		values = append(values, string(value))
	}
	return strings.Join(values, " ")
}

func expect(t *testing.T, c *pgconn.PgConn, query, want string) {
	t.Helper()
	if got := answer(t, c, query); got != want {
		t.Errorf("%s: got %q, want %q", query, got, want)
	}
}

func TestRepeatableReadSeesOneCommit(t *testing.T) {
	const begin, sum = "begin isolation level repeatable read;", "select sum(n) from shop.notes"
	address, add := serveNotes(t)
	add("a", `{"n": 1}`)
	c, other := connect(t, address).PgConn(), connect(t, address).PgConn()
	expect(t, c, "prepare p as "+sum+" where n > $1; execute p(0); execute p(0)", "1")
	expect(t, c, begin+"savepoint s;"+sum, "1")
	expect(t, other, "begin;"+sum, "1")
	imported := begin + "set transaction snapshot '" + answer(t, c, "select pg_export_snapshot()") + "';" + sum

	add("b", `{"n": 2}`)
	expect(t, other, sum, "3")
	expect(t, other, "commit;"+imported, "1")
	expect(t, c, "rollback to s;"+sum, "1")
	expect(t, c, "execute p(0)", "1")
	expect(t, c, "declare c cursor for "+sum+"; fetch c", "1")
	expect(t, c, "commit and chain; execute p(0)", "3")
	expect(t, other, sum, "1")
	expect(t, other, "commit;"+imported, "22023")
}
