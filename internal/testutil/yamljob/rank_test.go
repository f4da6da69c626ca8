package yamljob_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
)

const sales = `at,category,shop,amount
2026-01-01T10:00:00Z,tea,a,5
2026-01-01T10:10:00Z,tea,b,9
2026-01-01T10:20:00Z,tea,a,7
2026-01-01T10:20:00Z,tea,a,7
2026-01-01T11:00:00Z,tea,c,1
2026-01-01T11:00:00Z,milk,c,2
`

const salesSource = `job: j
sources: {sales: {file: {url: DIR/in.csv}, event_time: {column: at}}}
`

// A result that changes is written as its changes, or as it is at the end.
func TestTopInJobFiles(t *testing.T) {
	f := newFolder(t, map[string]string{"in.csv": sales})
	f.check(salesSource+`operators: {best: {from: sales, key_by: [category], top: {n: 2, by: [amount desc], rank: place}}}
sinks:
  final: {from: best, file: {url: DIR/out, format: jsonl, final: true}}
  log: {from: best, file: {url: DIR/log, format: jsonl, changes: true}}`,
		`{"at":"2026-01-01T11:00:00Z","category":"milk","shop":"c","amount":2,"place":1}`,
		`{"at":"2026-01-01T10:10:00Z","category":"tea","shop":"b","amount":9,"place":1}`,
		`{"at":"2026-01-01T10:20:00Z","category":"tea","shop":"a","amount":7,"place":2}`)
	if log := f.lines("log/[^.]*"); len(log) < 3 || !strings.HasSuffix(log[0], `"op":"insert"}`) {
		t.Errorf("the changes are %q", log)
	}
}

// The best rows of a window are final with it, so any sink can take them.
func TestTopOfWindowsInJobFiles(t *testing.T) {
	newFolder(t, map[string]string{"in.csv": sales}).check(salesSource+`operators:
  hourly: {from: sales, key_by: [category, shop], window: {tumbling: 1h}, aggregate: {total: sum(amount)}}
  best: {from: hourly, key_by: [category, window_end], top: {n: 1, by: [total desc]}}
  few: {from: best, select: {category: category, shop: shop, total: total}}
sinks: {out: {from: few, file: {url: DIR/out, format: jsonl}}}`,
		`{"category":"milk","shop":"c","total":2}`, `{"category":"tea","shop":"a","total":19}`,
		`{"category":"tea","shop":"c","total":1}`)
}

func TestDedupeInJobFiles(t *testing.T) {
	f := newFolder(t, map[string]string{"in.csv": sales})
	f.check(salesSource+`operators:
  unique: {from: sales, dedupe: {by: [category, shop], within: 10m}}
  last: {from: sales, dedupe: {by: [category], keep: last}}
sinks:
  out: {from: unique, file: {url: DIR/out, format: jsonl}}
  latest: {from: last, file: {url: DIR/last, format: jsonl, final: true}}`,
		`{"at":"2026-01-01T10:00:00Z","category":"tea","shop":"a","amount":5}`,
		`{"at":"2026-01-01T10:10:00Z","category":"tea","shop":"b","amount":9}`,
		`{"at":"2026-01-01T10:20:00Z","category":"tea","shop":"a","amount":7}`,
		`{"at":"2026-01-01T11:00:00Z","category":"milk","shop":"c","amount":2}`,
		`{"at":"2026-01-01T11:00:00Z","category":"tea","shop":"c","amount":1}`)
	if last := f.lines("last/[^.]*"); len(last) != 2 || !strings.Contains(last[0], `"shop":"c","amount":2`) {
		t.Errorf("the last rows are %q", last)
	}
}

func TestOverInJobFiles(t *testing.T) {
	newFolder(t, map[string]string{"in.csv": sales}).check(salesSource+`operators:
  mean: {from: sales, key_by: [category], over: {rows: 1}, aggregate: {mean: avg(amount)}}
sinks: {out: {from: mean, file: {url: DIR/out, format: jsonl, final: true}}}`,
		`{"at":"2026-01-01T10:00:00Z","category":"tea","shop":"a","amount":5,"mean":5.0000000000000000}`,
		`{"at":"2026-01-01T10:10:00Z","category":"tea","shop":"b","amount":9,"mean":7.0000000000000000}`,
		`{"at":"2026-01-01T10:20:00Z","category":"tea","shop":"a","amount":7,"mean":8.0000000000000000}`,
		`{"at":"2026-01-01T10:20:00Z","category":"tea","shop":"a","amount":7,"mean":7.0000000000000000}`,
		`{"at":"2026-01-01T11:00:00Z","category":"tea","shop":"c","amount":1,"mean":4.0000000000000000}`,
		`{"at":"2026-01-01T11:00:00Z","category":"milk","shop":"c","amount":2,"mean":2.0000000000000000}`)
}

// An aggregate may compute its values. The columns that this needs are not part of any result.
func TestAggregatesOfExpressions(t *testing.T) {
	computed := []string{"amount * 2", "case when amount > 5 then 1 else 0 end", "upper(shop)"}
	f := newFolder(t, map[string]string{"in.csv": sales})
	text := salesSource + `operators:
  hourly:
    from: sales
    key_by: [category]
    window: {tumbling: 1h}
    aggregate: {double: sum(amount * 2), large: sum(case when amount > 5 then 1 else 0 end), last: "arg_max(upper(shop), amount * 2)"}
  twice: {from: sales, key_by: [category], over: {rows: 1}, aggregate: {sum: sum(amount * 2)}}
sinks:
  out: {from: hourly, file: {url: DIR/out, format: jsonl}}
  late: {from: hourly, late: true, file: {url: DIR/late, format: jsonl}}
  over: {from: twice, file: {url: DIR/over, format: jsonl, final: true}}`
	f.check(text,
		`{"category":"tea","window_start":"2026-01-01T10:00:00Z","window_end":"2026-01-01T11:00:00Z","double":56,"large":3,"last":"B"}`,
		`{"category":"tea","window_start":"2026-01-01T11:00:00Z","window_end":"2026-01-01T12:00:00Z","double":2,"large":0,"last":"C"}`,
		`{"category":"milk","window_start":"2026-01-01T11:00:00Z","window_end":"2026-01-01T12:00:00Z","double":4,"large":0,"last":"C"}`)
	if over := f.lines("over/[^.]*"); len(over) == 0 || strings.Contains(over[0], "*") {
		t.Errorf("the running sums are %q, want them without the column that they add up", over)
	}
	p, err := yamljob.Parse("job.yaml", []byte(text), nil).Plan()
	if err != nil {
		t.Fatal(err)
	}
	late := p.Nodes[p.Node("late").Inputs[0]]
	if others := late.Others; others == nil || !slices.Equal(others.Without, computed) {
		t.Errorf("late rows come from %+v, want them without %q", late, computed)
	}
}

func TestKeysOfExpressions(t *testing.T) {
	newFolder(t, map[string]string{"in.csv": sales}).check(salesSource+`operators:
  hourly: {from: sales, key_by: {category, hour: "date_trunc('hour', at)"}, aggregate: {rows: count()}}
sinks: {out: {from: hourly, file: {url: DIR/out, format: jsonl, final: true}}}`,
		`{"category":"tea","hour":"2026-01-01T10:00:00Z","rows":4}`,
		`{"category":"tea","hour":"2026-01-01T11:00:00Z","rows":1}`,
		`{"category":"milk","hour":"2026-01-01T11:00:00Z","rows":1}`)
}

func TestMistakesInChoices(t *testing.T) {
	for text, want := range map[string]string{
		`{from: in, key_by: [a], top: {by: [b]}}`:                     `top needs a number of rows`,
		`{from: in, key_by: [a], top: {n: 3, by: [b up]}}`:            `"b up" is not a column with a direction`,
		`{from: in, key_by: [a], dedupe: {by: [a]}}`:                  `dedupe names its key itself`,
		`{from: in, dedupe: {keep: last}}`:                            `dedupe needs the columns`,
		`{from: in, key_by: {upper(a)}, aggregate: {n: count()}}`:     `write key_by: {name: upper(a)}`,
		`{from: in, dedupe: {by: [a], keep: all}}`:                    `unknown keep "all"`,
		`{from: in, key_by: [a], top: {n: 3}, window: {session: 1m}}`: `use one operator for top`,
	} {
		_, err := yamljob.Parse("job.yaml", []byte("job: j\nsources: {in: {file: {url: in.csv}}}\noperators:\n  op: "+text+
			"\nsinks: {out: {from: op, file: {url: out}}}"), nil).Plan()
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "job.yaml:4") {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

// A sink may have the name of the operator whose rows it takes.
func TestSinkNamedLikeItsOperator(t *testing.T) {
	f := newFolder(t, map[string]string{"in.csv": "k,v\na,1\nb,2\na,3\n"})
	f.check("job: j\nsources: {in: {file: {url: DIR/in.csv}}}\noperators:\n"+
		"  sums: {from: in, key_by: [k], aggregate: {sum: sum(v)}}\n"+
		"sinks: {sums: {from: sums, file: {url: DIR/out, format: jsonl, final: true}}}",
		`{"k":"a","sum":4}`, `{"k":"b","sum":2}`)
}
