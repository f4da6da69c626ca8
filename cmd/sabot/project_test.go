package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// project is a folder with the job file j.sql, and a database with the table orders, whose URL is ${PG}.
type project struct {
	*testing.T
	db *servertest.Database
}

func newProject(t *testing.T, server *servertest.Postgres) project {
	t.Chdir(t.TempDir())
	t.Setenv("GOMEMLIMIT", "off") // or the job would tune the runtime of the tests
	p := project{T: t}
	if server != nil {
		p.db = server.Database(t)
		t.Cleanup(p.db.DropSlots)
		t.Setenv("PG", p.db.URL)
		p.db.Exec("create table orders (id int primary key)", "insert into orders values (1)")
	}
	p.put("in/1.csv", "n\n1\n")
	return p
}

func (p project) put(name, text string) {
	p.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		p.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		p.Fatal(err)
	}
}

func (p project) script(statements ...string) { p.put("j.sql", strings.Join(statements, "\n")) }

// expect runs a command, and checks its exit code and that its output has the given phrases.
func (p project) expect(line string, code int, phrases ...string) string {
	p.Helper()
	out, got := callProgram(p.T, line)
	text := strings.Join(strings.Fields(out), " ")
	for _, phrase := range append(phrases, "") {
		if got != code || !strings.Contains(text, phrase) {
			p.Fatalf("sabot %s: exit %d, want %d and %q:\n%s", line, got, code, phrase, out)
		}
	}
	return out
}

// turn runs the job until it is idle.
func (p project) turn(flags string, phrases ...string) string {
	p.Helper()
	return p.expect("run j.sql --until-idle "+flags, 0, phrases...)
}

func (p project) refused(flags string, phrases ...string) {
	p.Helper()
	p.expect("run j.sql --until-idle "+flags, 2, phrases...)
}

func (p project) wantCount(bucket string, want int) {
	p.Helper()
	var out strings.Builder
	args := []string{"sql", "--bucket", bucket, "--csv", "-c", "table j.v"}
	if code := run(p.Context(), args, &out, &out); code != 0 || !strings.Contains(out.String(), fmt.Sprintf("n\n%d\n", want)) {
		p.Fatalf("the view in bucket %s should count %d rows:\n%s", bucket, want, &out)
	}
}

// wantObjects checks the kinds of all objects that jobs have created in the database.
func (p project) wantObjects(want ...string) {
	p.Helper()
	got := p.db.Rows(`select 'slot' from pg_replication_slots where database = current_database() and not temporary
		union all select 'publication' from pg_publication union all select 'trigger' from pg_event_trigger
		union all select 'schema' from pg_namespace where nspname ~ '^sabot'
		union all select 'outputs' from pg_class where relname = 'sabot_outputs' order by 1`)
	if !slices.Equal(got, want) {
		p.Fatalf("the database has %q, want %q", got, want)
	}
}

func (p project) wantMissing(path string) {
	p.Helper()
	if entries, err := os.ReadDir(path); !os.IsNotExist(err) {
		p.Fatalf("%s still exists with %v (%v)", path, entries, err)
	}
}
