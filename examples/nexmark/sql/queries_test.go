package nexmarksql

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/nexmarkgen"
	"github.com/sabot-stream/sabot/connectors/file"
	source "github.com/sabot-stream/sabot/connectors/nexmark"
	"github.com/sabot-stream/sabot/examples/nexmark/queries"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/oracle/nexmark"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

var official = flag.String("official", "", "folder with Flink's q0.sql to q23.sql from the repository nexmark/nexmark")

// check runs the job of each query, and compares its result with the oracle.
func check(t *testing.T, job func(*testing.T, queries.Params) *sabot.Job) {
	dir := t.TempDir()
	from := source.Source{Events: 10_000, Seed: 1, Rate: 40, Start: time.Date(2024, 2, 28, 23, 57, 1, 0, time.UTC)}
	if err := nexmarkgen.Generate(t.Context(), from, dir, file.Parquet); err != nil {
		t.Fatal(err)
	}
	events, err := nexmark.Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, q := range queries.Names() {
		t.Run(q, func(t *testing.T) {
			p := queries.Params{Query: q, EventsDir: dir, Output: t.TempDir()}
			if _, err := run.Run(t.Context(), job(t, p), run.Options{Store: mem.New(), Lanes: 2}); err != nil {
				t.Fatal(err)
			}
			if difference, err := events.Check(q, p.Output); err != nil || difference != "" {
				t.Errorf("%v\n%s", err, difference)
			}
		})
	}
}

func TestQueries(t *testing.T) {
	tier.Integration(t)
	check(t, func(_ *testing.T, p queries.Params) *sabot.Job { return Job(p) })
}

// forOracle changes the official queries where the oracle expects something else: it truncates means as
// Flink does, and finds a parameter at the start of a query string.
var forOracle = strings.NewReplacer("AVG(Q.final)", "trunc(AVG(Q.final))", "avg(price)", "trunc(avg(price))",
	"(&|^)", "(&|[?])")

// The queries of the benchmark run with other tables.
func TestOfficialQueries(t *testing.T) {
	tier.Integration(t)
	if *official == "" {
		t.Skip("-official names no folder")
	}
	if err := sqljob.Function("count_char", func(s, c string) int64 { return int64(strings.Count(s, c)) }); err != nil {
		t.Fatal(err)
	}
	definitions := regexp.MustCompile(`(?s)CREATE TABLE.*?\);`)
	types := strings.NewReplacer(" int", `" bigint`, " text", `" text`, " time", `" timestamptz`,
		" decimal", `" numeric(23, 3)`, ", ", `, "`)
	check(t, func(t *testing.T, p queries.Params) *sabot.Job {
		text, err := os.ReadFile(filepath.Join(*official, p.Query+".sql"))
		if err != nil {
			t.Fatal(err)
		}
		if p.Query == "q6" {
			t.Skip("it is not valid SQL: WHERE reads an alias of its own select list")
		}
		q, options := nexmark.Queries[p.Query], ""
		if q.Key != "" {
			options = ", changes = true"
		} else if q.Folders != "" {
			options = ", partition_by = ARRAY['dt', 'hm']"
		}
		sink := fmt.Sprintf(`CREATE TABLE nexmark_%s ("%s) WITH (connector = 'file', url = '${output}', format = 'parquet'%s);`,
			p.Query, types.Replace(q.Columns), options)
		return script(p, sink+forOracle.Replace(definitions.ReplaceAllString(string(text), "")))
	})
}
