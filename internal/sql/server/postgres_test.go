package server

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func dial(t testing.TB, url string) *pgconn.PgConn {
	t.Helper()
	c, err := pgconn.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(context.Background()) })
	return c
}

// transcript returns a line for each message of the answer to a simple query, without notices and the texts
// of errors.
func transcript(t *testing.T, c *pgconn.PgConn, query string) string {
	t.Helper()
	c.Frontend().Send(&pgproto3.Query{String: query})
	if err := c.Frontend().Flush(); err != nil {
		t.Fatal(err)
	}
	var lines strings.Builder
	var header string
	for {
		message, err := c.ReceiveMessage(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		switch m := message.(type) {
		case *pgproto3.RowDescription: // it counts only on success, since an error may precede or follow it
			for _, f := range m.Fields {
				header += fmt.Sprintf("%s:%d:%d:%d ", f.Name, f.TableAttributeNumber, f.DataTypeOID, f.Format)
			}
		case *pgproto3.CommandComplete:
			fmt.Fprintf(&lines, "%s%s\n", header, m.CommandTag)
			header = ""
		case *pgproto3.DataRow:
			row, _ := m.Encode(nil)
			fmt.Fprintf(&lines, "%q\n", row)
		case *pgproto3.CopyOutResponse, *pgproto3.CopyData, *pgproto3.CopyDone:
			fmt.Fprintf(&lines, "%T %[1]q\n", m)
		case *pgproto3.ErrorResponse:
			fmt.Fprintln(&lines, m.Code)
		case *pgproto3.ReadyForQuery:
			return lines.String() + string(m.TxStatus)
		}
	}
}

func TestSessionsEqualThoseOfPostgres(t *testing.T) {
	tier.Integration(t)
	script, err := os.ReadFile("testdata/sessions.sql")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PGTZ", "UTC")
	ours := dial(t, "postgres://postgres@"+start(t, "", Options{}))
	theirs := dial(t, servertest.StartPostgres(t).Database(t).URL)
	for query := range strings.Lines(string(script)) {
		if got, want := transcript(t, ours, query), transcript(t, theirs, query); got != want {
			t.Errorf("%sgot\n%.2000s\nwant\n%.2000s", query, got, want)
		}
	}
}

func TestResultsNameTheirTable(t *testing.T) {
	address, add := serveNotes(t)
	add("a", `{"n": 1}`)
	c := connect(t, address).PgConn()
	d, err := c.Prepare(t.Context(), "", "select note as renamed from shop.notes", nil)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, c, fmt.Sprintf("select attrelid::regclass, attname from pg_attribute where attrelid = %d and attnum = %d",
		d.Fields[0].TableOID, d.Fields[0].TableAttributeNumber), "notes note")
}
