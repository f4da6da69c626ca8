package server

import (
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// JDBC prepares a statement again only if the error names the routine of Postgres.
func TestChangedResultTypeNamesItsRoutine(t *testing.T) {
	c := connect(t, start(t, "", Options{}))
	for _, statement := range []string{"create temporary view v as select 1 as a", "select * from v",
		"create or replace temporary view v as select 1 as a, 2 as b"} {
		rows, _ := c.Query(t.Context(), statement) // the rows report any error
		rows.Close()
		if err := rows.Err(); err != nil {
			t.Fatal(err)
		}
	}
	err := c.QueryRow(t.Context(), "select * from v").Scan(new(int))
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Routine != "RevalidateCachedQuery" {
		t.Errorf("got %#v", err)
	}
}

// The client of a prepared statement would otherwise read the new columns under the old names.
func TestPreparedStatementsRefuseChangedColumns(t *testing.T) {
	for name, c := range map[string]struct{ columns, state string }{
		"new values": {"3 as a, 4 as b", stateOf(nil)},
		"added":      {"1 as a, 2 as b, 3 as c", "0A000"},
		"retyped":    {"1 as a, 'x' as b", "0A000"},
		"swapped":    {"2 as b, 1 as a", "0A000"},
	} {
		t.Run(name, func(t *testing.T) {
			conn := connect(t, start(t, "", Options{})).PgConn()
			exec := func(statements string) error { return conn.Exec(t.Context(), statements).Close() }
			if err := exec("create temporary view v as select 1 as a, 2 as b; prepare p as table v"); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Prepare(t.Context(), "q", "table v", nil); err != nil {
				t.Fatal(err)
			}
			if err := exec("drop view v; create temporary view v as select " + c.columns); err != nil {
				t.Fatal(err)
			}
			if err := exec("execute p"); stateOf(err) != c.state {
				t.Errorf("EXECUTE gives the error %v, want the SQLSTATE %q", err, c.state)
			}
			if _, err := conn.ExecPrepared(t.Context(), "q", nil, nil, nil).Close(); stateOf(err) != c.state {
				t.Errorf("the extended protocol gives the error %v, want the SQLSTATE %q", err, c.state)
			}
		})
	}
}
