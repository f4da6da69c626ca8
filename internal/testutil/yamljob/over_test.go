package yamljob_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
)

const readings = `at,device,kwh
2026-01-01T10:00:00Z,a,10
2026-01-01T11:30:00Z,a,17
2026-01-01T10:59:00Z,a,12
2026-01-01T14:00:00Z,b,0
`

// overReadings returns a job that writes the operator r to an append-only sink.
func overReadings(operators string) string {
	return "job: j\nsources: {in: {file: DIR/*.csv, event_time: {column: at, max_delay: 1h}}}\n" +
		"operators: {" + operators + "}\nsinks:\n  out: {from: r, file: {url: DIR/out, format: jsonl}}\n"
}

// A second run continues each key, and reports the rows that are too late for that.
func TestLagAcrossRuns(t *testing.T) {
	f := newFolder(t, map[string]string{"1.csv": readings})
	job := overReadings("r: {from: in, drop: at, key_by: device, over: {rows: 1}, "+
		"aggregate: {used: kwh - lag(kwh, 1, 0), n: row_number()}}") +
		"  late: {from: r, late: true, file: {url: DIR/late, format: jsonl}}"
	want := []string{`{"device":"a","kwh":10,"used":10,"n":1}`, `{"device":"a","kwh":12,"used":2,"n":2}`,
		`{"device":"a","kwh":17,"used":5,"n":3}`, `{"device":"b","kwh":0,"used":0,"n":1}`}
	f.check(job, want...)
	more := "at,device,kwh\n2026-01-01T13:30:00Z,b,5\n2026-01-01T15:00:00Z,a,20\n"
	if err := os.WriteFile(filepath.Join(f.path, "2.csv"), []byte(more), 0o600); err != nil {
		t.Fatal(err)
	}
	f.check(job, append(want, `{"device":"a","kwh":20,"used":3,"n":4}`)...)
	f.checkIn("late", job, `{"device":"b","kwh":5}`)
}

// An operator that has emitted a changelog keeps doing so after changelog: true is removed.
func TestOverKeepsItsChangelog(t *testing.T) {
	f := newFolder(t, map[string]string{"1.csv": readings})
	job := overReadings("o: {from: in, key_by: device, over: {changelog: true}, aggregate: {n: count()}}, " +
		"r: {from: o, filter: kwh = 0, select: [n]}")
	job = strings.Replace(job, "jsonl", "jsonl, changes: true", 1)
	f.check(job, `{"n":1,"op":"insert"}`)
	if err := os.WriteFile(filepath.Join(f.path, "2.csv"), []byte("at,device,kwh\n2026-01-01T01:00:00Z,b,5\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	f.check(strings.Replace(job, "changelog: true", "", 1),
		`{"n":1,"op":"insert"}`, `{"n":1,"op":"delete"}`, `{"n":2,"op":"insert"}`)
}

func TestExpressionsOverAggregates(t *testing.T) {
	for operators, want := range map[string][]string{
		"r: {from: in, key_by: device, aggregate: {x: 78 / sum(kwh), n: count(), y: upper(device)}}": {
			`{"device":"a","x":2.0000000000000000,"n":3,"y":"A"}`, `{"device":"b","x":null,"n":1,"y":"B"}`},
		// As in PostgreSQL, sum(bigint) and avg(bigint) behave like numeric, unlike sum(int) and avg(float8).
		"r: {from: in, aggregate: {x: (sum(kwh) + 2) / count(), y: sum(kwh::int) / 4, z: sum(kwh)::bigint / 4}}": {
			`{"x":10.2500000000000000,"y":9,"z":9}`},
		"r: {from: in, filter: kwh > 10, aggregate: {x: round(avg(kwh)), y: avg(kwh)::int, z: round(avg(kwh::float8))}}": {
			`{"x":15,"y":15,"z":14}`},
		"o: {from: in, add: {m: struct(kwh as v)}, key_by: device, over: {changelog: true}, " +
			"aggregate: {x: kwh / sum(m.v)}}, r: {from: o, filter: kwh = 12, select: [x]}": {`{"x":0.54545454545454545455}`},
		"r: {from: in, aggregate: {share: 100 * count(*) filter (where kwh > 0) / count(*)}}": {`{"share":75}`},
		"r: {from: in, add: {m: struct(kwh as v)}, aggregate: {x: sum(m.v) - max(m.v)}}":      {`{"x":22}`},
		"r: {from: in, add: {j: cast(case kwh when 12 then '0.0' else '0.00' end as jsonb)}, filter: kwh > 10, " +
			"aggregate: {x: array_agg(j), n: cardinality(array_agg(distinct j)), l: last(j)}}": {`{"x":[0.0,0.00],"n":1,"l":0.00}`},
		"r: {from: in, window: {tumbling: 24h, lateness: 1h}, aggregate: {x: max(at) > window_start}}": {
			`{"window_start":"2026-01-01T00:00:00Z","window_end":"2026-01-02T00:00:00Z","x":true,"pane":0}`},
	} {
		job := strings.Replace(overReadings(operators), "jsonl", "jsonl, final: true", 1)
		newFolder(t, map[string]string{"1.csv": readings}).check(job, want...)
	}
}

func TestExpressionsShareAccumulators(t *testing.T) {
	calls := func(results string) []plan.Agg {
		job := overReadings("r: {from: in, key_by: device, aggregate: {" + results + "}}")
		p, err := yamljob.Parse("job.yaml", []byte(job), nil).Plan()
		if err != nil {
			t.Fatal(err)
		}
		return p.Node("r").Aggregate.Aggs
	}
	was := calls("n: count(), a: sum(kwh) / count(*), b: max(kwh) - sum(kwh)")
	if d := cmp.Diff(was, calls("c: -max(kwh), a: sum(kwh) / 2, n: count()")); d != "" || len(was) != 3 {
		t.Errorf("%d aggregates, want 3; after the edit:\n%s", len(was), d)
	}
}

func TestInvalidWindowFunctions(t *testing.T) {
	f := newFolder(t, map[string]string{"1.csv": readings})
	for operator, want := range map[string]string{
		"aggregate: {x: lag(kwh)}":                                  "lag is a window function",
		"aggregate: {x: kwh - min(kwh)}":                            `outside of its aggregates: there is no column "kwh"`,
		"aggregate: {x: sum(max(kwh))}":                             "cannot be inside another aggregate",
		"aggregate: {x: sum(kwh) over ()}":                          "the window belongs to the operator",
		"aggregate: {x: array_agg(distinct kwh order by at)}":       "ordered only by their argument",
		"over: {}, aggregate: {x: lag(kwh, kwh)}":                   "a constant number of rows",
		"over: {}, aggregate: {x: ntile(0)}":                        "must be at least 1",
		"over: {rows: 1h}, aggregate: {x: count()}":                 "not a valid number of rows",
		"over: {rows: 1 following}, aggregate: {x: count()}":        "cannot start at 1 following",
		"over: {range: 5}, aggregate: {x: count()}":                 "take a duration",
		"over: {by: kwh, lookahead: 1h}, aggregate: {x: lead(kwh)}": "remove Lookahead",
	} {
		if _, err := f.run(overReadings("r: {from: in, key_by: device, " + operator + "}")); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", operator, err, want)
		}
	}
}

// Rows that wait for their successor must not be late for a window, although the watermark passes them.
func TestLeadIntoWindows(t *testing.T) {
	in := []byte("ms,k\n")
	for i := range 30_000 {
		in = fmt.Appendf(in, "%d,%d\n", i, min(1, i%20_000))
	}
	for over, want := range map[string]string{"by: ms": `{"next":20000}`, "lookahead: 5s": `{"next":1000}`} {
		newFolder(t, map[string]string{"in.csv": string(in)}).check(`job: j
sources: {in: {file: DIR/in.csv, event_time: {column: ms, unit: ms}}}
operators:
  o: {from: in, key_by: k, over: {`+over+`}, aggregate: {next: lead(ms)}}
  w: {from: o, window: {tumbling: 1s}, aggregate: {first: min(ms), next: max(next)}}
  r: {from: w, filter: first = 0, select: [next]}
sinks: {out: {from: r, file: {url: DIR/out, format: jsonl}}}`, want)
	}
}
