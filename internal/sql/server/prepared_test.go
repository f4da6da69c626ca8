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
