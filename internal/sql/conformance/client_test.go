package conformance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const (
	canaryVariable = "SABOT_TEST_CANARY"
	canaryValue    = "canary-value"
	// canaryFile is not Parquet, so whatever opens it fails, and that is logged.
	canaryFile = "testdata/canary.parquet"
)

// canary is the session of a client, who must touch neither canaryFile nor canaryVariable. The
// startup script has declared the view declared, which reads another file.
type canary struct {
	client *session.Session
	now    time.Time // zero: the real time
	log    strings.Builder
}

func newCanary(t testing.TB) *canary {
	os.Setenv(canaryVariable, canaryValue) // t.Setenv would prevent parallel tests
	c := &canary{}
	db := session.Open(session.Options{Log: slog.New(slog.NewTextHandler(&c.log, nil)), Now: func() time.Time {
		if c.now.IsZero() {
			return time.Now()
		}
		return c.now
	}})
	t.Cleanup(func() {
		c.check(t, "a statement")
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	file := filepath.Join(t.TempDir(), "declared.csv")
	var constants []string
	for i, name := range columnNames[1:] {
		constants = append(constants, literals[columnKinds[i+1]][0]+" as "+name)
	}
	script := fmt.Sprintf(`copy (select 1 i) to '%s'; %s; create view declared as select (1 / i)::int i, %s from '%[1]s'`,
		file, strings.Join(userTypes, "; "), strings.Join(constants, ", "))
	if a := ask(t.Context(), db.Session(), script); a.err != nil {
		t.Fatal(a.err)
	}
	c.client = db.ClientSession()
	return c
}

// touched reports whether the file has been opened, or the variable expanded.
func (c *canary) touched() bool {
	return strings.Contains(c.log.String(), "canary") || secret.RedactValues(canaryValue) != canaryValue
}

func (c *canary) check(t testing.TB, statement string) {
	t.Helper()
	if c.touched() {
		t.Fatalf("%s has touched a canary; the log has %q", statement, &c.log)
	}
}

// try binds a query, and then again as a view, after the clock has moved. It returns the first error.
func (c *canary) try(t *testing.T, verb, query string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c.now = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)
	var errs []error
	for _, text := range []string{verb + query, "create temp view tried as " + query, verb + "table tried"} {
		if statements, _ := session.Parse("test", text); len(statements) > 0 { // an error leaves no statement
			errs = append(errs, c.client.Exec(ctx, statements[0], &answer{}))
		}
		c.check(t, text)
		c.now = c.now.AddDate(1, 0, 0)
	}
	ask(ctx, c.client, "drop view if exists tried")
	for _, err := range errs {
		if e, ok := errors.AsType[*session.Error](err); ok && (e.State == sqlstate.InternalError || ctx.Err() != nil) {
			t.Errorf("%s: %v", query, err)
		}
	}
	return append(errs, nil)[0]
}

// forbidden has the ways to name a file in FROM.
var forbidden = []string{
	"'" + canaryFile + "'",
	"'${" + canaryVariable + "}/x.csv'",
	"tumble('" + canaryFile + "', now(), interval '1 hour')",
	"hop('${" + canaryVariable + "}.csv', now(), interval '1 hour', interval '1 hour')",
	"session(data => '" + canaryFile + "', timecol => now(), gap => interval '1 hour')",
}

// hidingPlaces are queries that the binder does not simply bind from top to bottom.
var hidingPlaces = []string{
	"select * from %s",
	"select lag(1, (now() > '2025-06-01')::int, (select count(*)::int from %s)) over ()",
	"select row((select 1 from %s), 1) or (select i, j from declared)",
	"select case when exists (select from %s) then (select i from declared) end",
	"with unused as (select * from %s) table declared",
}

// The other tests prove nothing unless a view of the owner does trip the canary.
func TestCanaryNoticesAnOpenedFile(t *testing.T) {
	c := &canary{}
	db := session.Open(session.Options{Log: slog.New(slog.NewTextHandler(&c.log, nil))})
	defer db.Close()
	ask(t.Context(), db.Session(), "create table t with (connector = 'file', url = '"+canaryFile+"')")
	ask(t.Context(), db.ClientSession(), "describe t")
	if !c.touched() {
		t.Error("the file was opened without a trace")
	}
}

// FuzzBind parses and binds the queries of a client without running them.
func FuzzBind(f *testing.F) {
	for _, path := range recordedFiles(f) {
		if !strings.HasPrefix(filepath.Base(path), "mixed_") { // the other files need other tables
			continue
		}
		records, _ := readRecords(f, path)
		for _, r := range records {
			if r.Command == "query" {
				f.Add(r.SQL)
			}
		}
	}
	for _, place := range hidingPlaces {
		for _, from := range forbidden {
			f.Add(fmt.Sprintf(place, from))
		}
	}
	c := newCanary(f)
	addMixedTables(f, c.client)
	f.Fuzz(func(t *testing.T, query string) { _ = c.try(t, "describe ", query) })
}

var generatedTable = regexp.MustCompile(`\b[rqp]( t\d+)\b`)

// Each random query runs over the declared view, and is refused once a file replaces one table.
func TestRandomQueriesWithAForbiddenFile(t *testing.T) {
	tier.Integration(t)
	c, answered := newCanary(t), 0
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		g := &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 1))}
		for tried := 0; tried < 60; {
			q := g.query(nil, g.kinds(), 3)
			if len(q) > 1500 {
				continue
			}
			tried++
			if c.try(t, "", generatedTable.ReplaceAllString(q, "declared$1")) == nil {
				answered++
			}
			places := generatedTable.FindAllStringIndex(q, -1)
			at := places[g.IntN(len(places))][0]
			q = q[:at] + "(" + fmt.Sprintf(g.pick(hidingPlaces...), g.pick(forbidden...)) + ")" + q[at+1:]
			err := c.try(t, "", generatedTable.ReplaceAllString(q, "declared$1"))
			if e, _ := errors.AsType[*session.Error](err); e == nil || e.State != sqlstate.InsufficientPrivilege {
				t.Errorf("%s: the error is %v", q, err)
			}
		}
	}
	if answered < 30 {
		t.Errorf("only %d queries have an answer", answered)
	}
}
