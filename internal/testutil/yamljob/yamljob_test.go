package yamljob_test

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/stdout"
	"github.com/sabot-stream/sabot/internal/plan/outline"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
)

func planOf(t *testing.T, job *sabot.Job) string {
	t.Helper()
	p, err := job.Plan()
	if err != nil {
		t.Fatal(err)
	}
	b, err := json.MarshalIndent(p, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	// The notation has the integer literals and the sums of SQL, and Go has its own.
	return sqlTypes.ReplaceAllString(string(b), "")
}

var sqlTypes = regexp.MustCompile(`,\s*"(exact|narrow)": true`)

const everything = `
job: all
params: {in: a.csv, age: 90s}
sources:
  a:
    file: {url: "${in}", format: csv, columns: {at: timestamp, k: string, v: int64}, csv: {comma: ";", header: false, null: [NA, "-"]}}
    event_time: {column: at, max_delay: 10s, max_future: 2h, idle: 5s}
  b: {file: {url: b.csv, columns: {at: timestamp, k: string, v: int64}}, event_time: {column: at}}
operators:
  both: {from: [a, b], filter: "v > 0 and k is not null"}
  thin: {from: both, select: {k: k, at: at, w: "v * 2"}}
  wide:
    from: thin
    key_by: k
    window: {hopping: 1h, every: 10m, lateness: 1m}
    aggregate: {n: count(), m: count(w), s: sum(w), lo: min(w), hi: max(w), mean: avg(w), f: first(w), l: last(w)}
sinks:
  out: {from: wide, file: {url: out, format: jsonl, roll_bytes: 1000, roll_age: "${age}"}}
  missed: {from: wide, late: true, file: {url: missed}}
  screen: {from: thin, stdout: {}}
dead_letters: {file: {url: dead, format: jsonl}}
max_bad: 2.5%
`

func TestEverything(t *testing.T) {
	job := sabot.NewJob("all")
	source := func(name string, s file.Source, opts ...sabot.TimeOption) *sabot.Stream {
		return job.Source(name, s, sabot.EventTime("at", opts...))
	}
	a := source("a", file.Source{URL: "a.csv"}, sabot.MaxDelay(10*time.Second), sabot.MaxFuture(2*time.Hour),
		sabot.IdleAfter(5*time.Second))
	both := a.Union(source("b", file.Source{URL: "b.csv"})).
		Filter(sabot.Col("v").Gt(int64(0)).And(sabot.Col("k").IsNotNull()))
	thin := both.Select(sabot.Col("k").As("k"), sabot.Col("at").As("at"), sabot.Col("v").Mul(int64(2)).As("w"))
	wide := thin.KeyBy("k").Window(sabot.Hopping(time.Hour, 10*time.Minute).Lateness(time.Minute)).
		Aggregate("wide", sabot.Count().As("n"), sabot.CountOf("w").As("m"),
			sabot.Sum("w").As("s"), sabot.Min("w").As("lo"), sabot.Max("w").As("hi"), sabot.Avg("w").As("mean"),
			sabot.First("w").As("f"), sabot.Last("w").As("l"))
	wide.Sink("out", file.Sink{URL: "out", Format: file.JSONL})
	wide.Late().Sink("missed", file.Sink{URL: "missed"})
	thin.Immediate("screen", stdout.Sink{})
	got := yamljob.Parse("all.yaml", []byte(everything), nil, all.Connectors()...)
	if d := cmp.Diff(planOf(t, job), planOf(t, got)); d != "" {
		t.Error(d)
	}
	all, err := got.Plan()
	if err != nil {
		t.Fatal(err)
	}
	src := all.Node("a").Impl.(file.Source)
	if src.CSV.Comma != ';' || !src.CSV.NoHeader || !cmp.Equal(src.CSV.Null, []string{"NA", "-"}) ||
		src.Format != file.CSV || src.Schema.NumFields() != 3 ||
		src.Schema.Field(0).Type != types.Named("timestamp") {
		t.Errorf("source %+v", src)
	}
	if sink := all.Node("out").Impl.(file.Sink); sink.RollBytes != 1000 || sink.RollAge != 90*time.Second {
		t.Errorf("sink %+v", sink)
	}
	if dead, ok := (*outline.Job)(got).Settings().DeadLetters.(file.Sink); !ok || dead.URL != "dead" {
		t.Errorf("dead letters go to %+v", (*outline.Job)(got).Settings().DeadLetters)
	}
	if s := (*outline.Job)(got).Settings().MaxBad; s != 0.025 {
		t.Errorf("the job accepts a share of %v bad records, want 0.025", s)
	}
}

// An operator with key_by takes rows from before and behind another one. Each stream is then sent by
// key on its own, and they meet where the key belongs.
func TestInputsFromDifferentStages(t *testing.T) {
	job := sabot.NewJob("meet")
	sales := job.Source("sales", file.Source{URL: "a.csv"}, sabot.EventTime("at"))
	hourly := sales.KeyBy("shop").Window(sabot.Tumbling(time.Hour)).Aggregate("hourly", sabot.Sum("cents").As("cents"))
	columns := func(s *sabot.Stream) *sabot.Stream {
		return s.Select(sabot.Col("shop").As("shop"), sabot.Col("cents").As("cents"))
	}
	raw, aggregated := columns(sales), columns(hourly.Stream)
	raw.KeyBy("shop").Union(aggregated.KeyBy("shop")).Window(sabot.Tumbling(24*time.Hour)).Aggregate("daily", sabot.Sum("cents").As("sum")).
		Sink("out", file.Sink{URL: "out"})
	got := yamljob.Parse("meet.yaml", []byte(`
job: meet
sources:
  sales: {file: {url: a.csv}, event_time: {column: at}}
operators:
  hourly: {from: sales, key_by: shop, window: {tumbling: 1h}, aggregate: {cents: sum(cents)}}
  daily:
    from: [sales, hourly]
    select: {shop: shop, cents: cents}
    key_by: shop
    window: {tumbling: 24h}
    aggregate: {sum: sum(cents)}
sinks:
  out: {from: daily, file: {url: out}}
`), nil, all.Connectors()...)
	if d := cmp.Diff(planOf(t, job), planOf(t, got)); d != "" {
		t.Error(d)
	}
}

func TestMistakesNameTheirLine(t *testing.T) {
	const head = "job: j\nsources:\n  a: {file: {url: a.csv}, event_time: {column: at}}\n"
	for text, want := range map[string]string{
		"":                    "j.yaml: the file is empty",
		"job: [":              "line 1: did not find expected node content",
		"- a":                 "j.yaml:1: a job must be a mapping",
		"sources: {}":         "j.yaml:1: the job has no name",
		head + "sink: {}":     `j.yaml:4: a job cannot have the key "sink"`,
		head + "max_bad: 0.1": `j.yaml:4: "0.1" is not a percentage`,
		head + "max_bad: 0%":  `j.yaml:4: "0%" is not a percentage`,
		head + "sinks: {s: {from: x, stdout: {}}}":                                                                `j.yaml:4: there is no source or operator "x" above`,
		head + "sinks:\n  s: {stdout: {}}":                                                                        `j.yaml:5: "s" has no input`,
		head + "sinks:\n  s: {from: a}":                                                                           "j.yaml:5: the sink has no destination",
		head + "sinks:\n  s: {from: a, late: true, stdout: {}}":                                                   `j.yaml:5: "a" is not a window`,
		head + "operators:\n  f:\n    from: a\n    filter: v >":                                                   `j.yaml:7: expression "v >": at 4: expected a value`,
		head + "operators:\n  f: {from: a, map: x}":                                                               "j.yaml:5: map needs a Go function",
		head + "operators:\n  w: {from: a, key_by: k}":                                                            "key_by and window need an aggregate",
		head + "operators:\n  w: {from: a, key_by: k, window: {every: 1h}, aggregate: {n: count()}}":              "a window must be {tumbling: SIZE}",
		head + "operators:\n  w: {from: a, key_by: k, window: {session: 1h, every: 1m}, aggregate: {n: count()}}": "{session: GAP}",
		head + "operators:\n  w: {from: a, key_by: k, window: {tumbling: 1 hour}, aggregate: {n: count()}}":       `"1 hour" is not a valid duration`,
		head + "operators:\n  w: {from: a, key_by: k, window: {tumbling: 1h}, aggregate: {n: median(v)}}":         `unknown aggregate "median": use quantile(a, 0.5)`,
		head + "operators:\n  w: {from: a, key_by: k, window: {tumbling: 1h}, aggregate: {n: sum()}}":             "sum takes one column",
		"job: j\nsources: {a: {file: {url: \"${x}\"}}}":                                                           `j.yaml:2: parameter "x" is not defined`,
		"job: j\nsources: {a: {file: {url: a.csv, columns: {v: money}}}}":                                         `column "v": unknown type "money"`,
		head + "operators:\n  f: {from: aa, filter: v}":                                                           `there is no source or operator "aa" above this line (did you mean "a"?)`,
		head + "operators:\n  f: {from: a, filter: v, filter: w}":                                                 `j.yaml:5: operator f has the key "filter" twice`,
		head + "operators:\n  j: {join: [a, a], type: asof, on: k, within: {after: 1h}}":                          "set the maximum age with Within",
		"job: j\nsources: {a: {file: {}}}":                                                                        "the file has no url",
		"job: j\nsources: {a: {}}":                                                                                `source "a" has no input`,
		"job: j\nsources: {a: {file: {url: a.csv}, then: {}}}":                                                    `source "a.then" has no input`,
		"job: j\nsources: {a: {file: {url: a.csv}, then: {file: {url: b.csv}, from: x}}}":                         `from is "x", not a time`,
		"job: j\nsources: {a: {file: {url: a.csv}, then: {file: {url: b.csv}, from: 2026-01-02T15:04:05Z}}}":      `"a" switches inputs at an event time, but has none`,
		"job: j\nsources: {a: {file: {url: x, csv: {comma: \"ab\"}}}}":                                            "must be one character",
		head + "operators:\n  a: {from: a, key_by: k, window: {tumbling: 1h}, aggregate: {n: count()}}":           `j.yaml:5: the name "a" is already used by the source at j.yaml:3`,
		"job: j\nsinks: {}": "j.yaml:1: the job has no source: add sources",
		head + "sinks:\n  s: {from: a, late: maybe, stdout: {}}": "j.yaml:5: late must be true or false",
	} {
		_, err := yamljob.Parse("j.yaml", []byte(text), nil, all.Connectors()...).Plan()
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want one with %q", text, err, want)
		}
	}
	// Nothing follows from the first mistake.
	for _, f := range []string{
		"{join: [a, b], on: k}",
		"{from: a, key_by: k, aggregate: {n: middle(v)}}",
		"{from: a, key_by: k, over: {rows: 1}}",
	} {
		text := head + "operators:\n  f: " + f + "\n  g: {from: f, filter: v}\nsinks:\n  s: {from: g, stdout: {}}"
		_, err := yamljob.Parse("j.yaml", []byte(text), nil, all.Connectors()...).Plan()
		if err == nil || strings.Count(err.Error(), "\n") != 0 {
			t.Errorf("%s: one mistake is reported as %v", f, err)
		}
	}
	if _, err := yamljob.Parse("j.yaml", []byte(head), map[string]string{"x": "1"}, all.Connectors()...).Plan(); err == nil ||
		!strings.Contains(err.Error(), `no parameter "x"`) {
		t.Errorf("an unknown parameter: error %v, want one that names it", err)
	}
}

// Any content gives a plan or an Invalid error, and never a panic.
func FuzzParse(f *testing.F) {
	f.Add(everything)
	f.Add("a: &a [*a]\njob: *a")
	f.Fuzz(func(t *testing.T, s string) {
		if _, err := yamljob.Parse("f.yaml", []byte(s), nil, all.Connectors()...).Plan(); err != nil && sabot.KindOf(err) != sabot.Invalid {
			t.Errorf("%v", err)
		}
	})
}
