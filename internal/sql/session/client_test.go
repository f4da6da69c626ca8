package session

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/postgres"
)

// served is a DB after its startup script. The value tiger42 is in a file, a variable and a
// parameter, and must reach neither the client nor the log.
type served struct {
	*testing.T
	client *Session
	now    time.Time
	log    strings.Builder
}

func serve(t *testing.T, script string) *served {
	t.Chdir(t.TempDir())
	t.Setenv("PAYROLL_KEY", "tiger42")
	for name, text := range map[string]string{
		"private.csv": "pin\ntiger42\n",
		"public.csv":  "x,at\n1,2024-01-01 00:00:00\n",
		"tiger42.csv": "x\n1\n",
		"damaged.csv": "x\n1\ntiger42\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s := &served{T: t, now: time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)}
	db := Open(Options{
		Now:        func() time.Time { return s.now },
		Log:        slog.New(slog.NewTextHandler(&s.log, nil)),
		Connectors: []option.Connector{postgres.Connector()},
	})
	t.Cleanup(func() { db.Close() })
	sortedLines(t, db.Session(), script)
	s.client = db.ClientSession()
	return s
}

// ask runs a script as the client, checks its SQLSTATE, and returns its output and error. An empty
// state means success.
func (s *served) ask(script string, want sqlstate.Code) string {
	s.Helper()
	var out strings.Builder
	err := s.client.Run(s.Context(), "client", script, CSV(&out))
	got := sqlstate.Code("")
	if err != nil {
		got = stateOf(err)
		fmt.Fprint(&out, err)
	}
	if got != want {
		s.Errorf("%s: got %q (%v), want %q", script, got, err, want)
	}
	if seen := out.String() + s.log.String(); strings.Contains(seen, "tiger42") {
		s.Fatalf("%s: the secret is in %s", script, seen)
	}
	return out.String()
}

func TestClientCannotNameFiles(t *testing.T) {
	s := serve(t, `create view public_rows as select 1 / x a, 2 b from 'public.csv'`)
	for _, statement := range []string{
		"select * from 'private.csv'",
		"select * from public_rows, 'public.csv'", // even the file that the view reads
		"describe '${PAYROLL_KEY}.csv'",
		"explain select * from 'private.csv'",
		"select * from table(hop(data => 'private.csv', slide => interval '1 hour', size => interval '1 hour'))",
		"copy public_rows to 'copy.csv'",
		"create temp table t with (connector = 'file', url = 'private.csv')",
		"create temp table t (a int) with (connector = 'python', handler = 'subprocess:Popen', args.args = 'id')",
		"create temp table t (a text default (select max(pin) from 'private.csv'))",
		// The binder skips the default of lag while the offset is 0.
		`create temp view v as select lag(''::text, (now() > '2024-06-01')::int,
			(select max(pin) from tumble('private.csv', now(), interval '1 hour'))) over ()`,
		// The binder binds the left operand while it is inside the view.
		`select row((select 1 from tumble('${PAYROLL_KEY}/x.csv', now(), interval '1 hour')), 1)
			or (select a, b from public_rows)`,
	} {
		s.ask(statement, sqlstate.InsufficientPrivilege)
	}
}

// Without the step that grants files, not even the owner's statement could read one.
func TestCatalogOpensOnlyGrantedFiles(t *testing.T) {
	s := serve(t, "")
	statements, _ := Parse("test", "select * from 'private.csv'")
	x := s.client.db.Session().begin(statements[0])
	if _, err := x.run(t.Context(), CSV(new(strings.Builder))); stateOf(x.locate(err)) != sqlstate.InsufficientPrivilege {
		t.Errorf("the error is %v", err)
	}
}

func TestClientReadsTheFilesOfDeclaredViews(t *testing.T) {
	s := serve(t, `create view plain as select x from '${PAYROLL_KEY}.csv';
		create view windowed as select x from tumble('public.csv', at, interval '1 hour');
		create view later as select lag(0, (now() > '2024-06-01')::int, (select max(x) from 'public.csv')) over () x`)
	s.now = s.now.AddDate(1, 0, 0)
	for _, view := range []string{"plain", "windowed", "later"} {
		if got := s.ask("create or replace temp view own as table "+view+"; table own", ""); got != "x\n1\n" {
			t.Errorf("%s has %q", view, got)
		}
		s.ask("select pg_get_viewdef('"+view+"'::regclass)", "")
	}
	s.ask("explain table plain", "")
}

func TestClientOnlyReadsWhatIsDeclared(t *testing.T) {
	s := serve(t, `create table t (a int); insert into t values (1); create view v as table t;
		create materialized view m as table t; create table "Mixed" (a int);
		create table sink (a int) with (connector = 'file', url = 'out', format = 'csv')`)
	for _, statement := range []string{
		"drop table t cascade", "drop table if exists sink", "drop view v", "drop materialized view m",
		"create temp table own (a int); drop table own, t cascade",
		"create or replace temp view v as select 2", "create or replace temp materialized view m as select 2",
		"insert into t values (2)", "update t set a = 2", "delete from t", "truncate t",
		"with w as (select 2) insert into public.t table w", "insert into sink values (2)",
		"create temp table mixed (a int)", `create temp view "T" as select 2`, "create temp table pg_catalog.t (a int)",
	} {
		s.ask(statement, sqlstate.InsufficientPrivilege)
	}
	if got := s.ask("with t as (select 2 a) select * from v, m", ""); got != "a,a\n1,1\n" {
		t.Errorf("the views have %q", got)
	}
	s.ask("create temp table copied as table t; insert into copied values (2); drop table copied, own", "")
}

func TestClientDoesNotSeeTheErrorsOfInputs(t *testing.T) {
	s := serve(t, `
		create table gone (x int) with (connector = 'file', url = 'gone/${PAYROLL_KEY}/x.csv');
		create table misspelled (x int) with (connector = 'file', url = 'public.csv', format = '${PAYROLL_KEY}');
		create table remote (x int) with (connector = 'postgres', url = 'postgres://${PAYROLL_KEY}@h:x/d', table = 't');
		create view removed as select * from '${PAYROLL_KEY}.csv';
		create table salted (x int, masked as md5(x || '${PAYROLL_KEY}')) with (connector = 'file', url = 'public.csv');
		create table failing (x int, n as ('${PAYROLL_KEY}' || x)::int) with (connector = 'file', url = 'public.csv');
		create table damaged (x int) with (connector = 'file', url = 'damaged.csv')`)
	if err := os.Remove("tiger42.csv"); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"gone", "misspelled", "remote", "removed"} {
		for _, prefix := range []string{"", "explain ", "describe ", "create temp table c as ", "create temp view c as "} {
			s.log.Reset()
			got := s.ask(prefix+"select * from "+name, sqlstate.SystemError)
			if !strings.Contains(got, "cannot read the ") || !strings.Contains(s.log.String(), "error=") {
				t.Errorf("%s%s: the client has %q, and the log %q", prefix, name, got, &s.log)
			}
		}
	}
	s.ask("table damaged", sqlstate.InvalidText)
	s.ask("create temp materialized view c as table damaged", sqlstate.InvalidText)
	s.ask("select masked from salted", "")
	s.ask("select n from failing", sqlstate.InvalidText)
	s.ask("explain select masked from salted", sqlstate.InsufficientPrivilege)
}

// If the guess were redacted, the client would know that it is right.
func TestErrorsDoNotConfirmGuesses(t *testing.T) {
	s := serve(t, "create view v as select * from '${PAYROLL_KEY}.csv'")
	err := s.client.Run(t.Context(), "client", "select ('tiger4' || x + 1)::int from v", CSV(new(strings.Builder)))
	if err == nil || !strings.Contains(err.Error(), `"tiger42"`) {
		t.Errorf("the error is %v", err)
	}
}

func TestAViewCannotMistakeAVariableForText(t *testing.T) {
	s := serve(t, `create view plain as select '$' || '{PAYROLL_KEY}' as a;
		create view named as select x from tumble('${PAYROLL_KEY}.csv', now(), interval '1 hour');
		create table salted (x int, h as md5(x || '${PAYROLL_KEY}')) with (connector = 'file', url = 'public.csv')`)
	if got := s.ask("table plain", ""); got != "a\n${PAYROLL_KEY}\n" {
		t.Errorf("the plain text reads as %q", got)
	}
	if got := s.ask("select h = md5('1' || 'tiger' || 42) as salted from salted", ""); !strings.HasPrefix(got, "salted\nt") {
		t.Errorf("the computed column reads as %q", got)
	}
	for _, kind := range []string{"view", "materialized view", "table"} {
		err := s.client.db.Session().Run(t.Context(), "script", "create "+kind+" v as select md5('${PAYROLL_KEY}')", CSV(io.Discard))
		if err == nil || stateOf(err) != sqlstate.Unsupported {
			t.Errorf("%s: got the error %v", kind, err)
		}
	}
}

func TestEndOfSessionReleasesTemporaryObjects(t *testing.T) {
	s := serve(t, "create table t (a int)")
	s.ask(`create temp type e as enum ('a'); create temp function f() returns e return 'a';
		create temp materialized view m as select f() from t`, "")
	if err := s.client.DropTemporary(); err != nil {
		t.Fatal(err)
	}
	// Each statement would fail if the view, the function or the type were left.
	sortedLines(t, s.client.db.Session(), "drop table t")
	s.ask("create temp type e as enum ('a'); create temp function f() returns int return 1", "")
}

func TestPinnedSessionRefusesChangedTables(t *testing.T) {
	s := serve(t, "create table t (a int); create materialized view m as select count(*) from t")
	if err := s.client.Pin(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	sortedLines(t, s.client.db.Session(), "insert into t values (1)")
	s.ask("create temp table own (a int); insert into own values (7); table own", "")
	s.ask("table t", sqlstate.SerializationFailure)
	s.ask("table m", sqlstate.SerializationFailure)
	s.client.Unpin()
	s.ask("table m", "")
}
