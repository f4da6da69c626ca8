package yamljob_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
	"github.com/sabot-stream/sabot/run"
)

const nestedRows = `{"id":1,"xs":[10,null],"ys":["a"],"m":{"b":2,"a":1},"j":[1,"x"],"s":{"k":7,"z":0,"ls":[[1,2],[],[3]]}}
{"id":2,"xs":[],"ys":["b"],"j":null,"s":{"k":8}}
{"id":3}
`

func nestedJob(operators string) string {
	return `job: j
sources: {in: {file: {url: DIR/in.jsonl, columns: {id: int64, xs: "int64[]", ys: "string[]", m: "map(string, int64)",
  j: json, s: "struct(z int64, k int64, ls int64[][])"}}}}
operators: {` + operators + "}\nsinks: {out: {from: o, file: {url: DIR/out, format: jsonl, final: true}}}"
}

func TestUnnest(t *testing.T) {
	for operators, want := range map[string]string{
		`o: {from: in, unnest: {x: xs}, drop: [ys, m, j, s]}`: `{"id":1,"x":10} {"id":1,"x":null}`,
		`o: {from: in, unnest: xs, position: n, keep_empty: true, select: [id, xs, n]}`: `{"id":1,"xs":10,"n":1}
			{"id":1,"xs":null,"n":2} {"id":2,"xs":null,"n":null} {"id":3,"xs":null,"n":null}`,
		`o: {from: in, unnest: {x: xs, y: ys}, select: [x, y]}`:                                                    `{"x":10,"y":"a"} {"x":null,"y":null} {"x":null,"y":"b"}`,
		`o: {from: in, unnest: {e: m}, position: n, select: {k: e.key, n: n}}`:                                     `{"k":"a","n":1} {"k":"b","n":2}`,
		`o: {from: in, unnest: {e: j}, select: [e]}`:                                                               `{"e":1} {"e":"x"}`,
		`o: {from: in, unnest: {x: xs}, aggregate: {n: count()}}`:                                                  `{"n":2}`,
		`l: {from: in, unnest: {l: s.ls}}, o: {from: l, unnest: {x: l}, key_by: {k: s.k}, aggregate: {n: sum(x)}}`: `{"k":7,"n":6}`,
		// The inputs of the union keep different fields.
		`a: {from: in, unnest: {x: xs}, filter: s.z = 0}, b: {from: in, unnest: {x: xs}}, o: {from: [a, b], aggregate: {n: sum(s.k)}}`: `{"n":28}`,
		// Each new maximum retracts the elements of the previous one.
		`t: {from: in, aggregate: {l: max(ys)}}, o: {from: t, unnest: {y: l}}`: `{"y":"b"}`,
	} {
		t.Log(operators)
		newFolder(t, map[string]string{"in.jsonl": nestedRows}).check(nestedJob(operators), strings.Fields(want)...)
	}
}

func TestUnnestMistakes(t *testing.T) {
	f := newFolder(t, map[string]string{"in.jsonl": nestedRows})
	for operators, want := range map[string]string{
		`o: {from: in, unnest: {x: id}}`:  "it must be an array, a map or JSON",
		`o: {from: in, unnest: {id: xs}}`: `there already is a column "id"`,
		`o: {from: in, position: n}`:      "options of unnest",
		`t: {from: in, aggregate: {n: count()}}, o: {from: t, event_time: {column: n, unit: s}}`: "before the first stateful operator",
	} {
		if _, err := f.run(nestedJob(operators)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", operators, err, want)
		}
	}
}

// Keys compare JSON as jsonb does, and maps regardless of their order.
func TestEqualNestedKeys(t *testing.T) {
	in := `{"j":{"a":1.0,"b":2},"m":{"x":1,"y":2}}` + "\n" + `{"j":{"b":2, "a":1},"m":{"y":2,"x":1}}` + "\n"
	newFolder(t, map[string]string{"in.jsonl": in}).check(nestedJob(`o: {from: in, key_by: [j, m], aggregate: {n: count()}}`),
		`{"j":{"a":1,"b":2},"m":{"x":1,"y":2},"n":2}`)
}

// A file that is far ahead does not make the elements of another late, and watermarks survive
// between runs. The replaced event time of the source plays no part.
func TestEventTimeAfterUnnest(t *testing.T) {
	var early strings.Builder
	for i := range 20_000 {
		fmt.Fprintf(&early, `{"sent":0,"ts":[%d]}`+"\n", i/100)
	}
	f := newFolder(t, map[string]string{"in/a.jsonl": `{"sent":0,"ts":[500,null]}` + "\n", "in/b.jsonl": early.String()})
	text := strings.ReplaceAll(`job: j
sources: {in: {file: {url: DIR/in, format: jsonl, watch: 10ms}, event_time: {column: sent, unit: s}}}
operators:
  w: {from: in, unnest: {t: ts}, event_time: {column: t, unit: s, max_delay: 10s}, window: {tumbling: 100s}, aggregate: {n: count()}}
  o: {from: w, select: [n]}
sinks: {out: {from: o, file: {url: DIR/out, format: jsonl}}}`, "DIR", f.path)
	check := func(want string) {
		t.Helper()
		options := run.Options{Bucket: filepath.Join(f.path, "state"), UntilIdle: true}
		if _, err := run.Run(t.Context(), yamljob.Parse("job.yaml", []byte(text), nil), options); err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(strings.Fields(want), f.lines("out/[^.]*")); d != "" {
			t.Errorf("output (-want +got):\n%s", d)
		}
	}
	check(`{"n":10000} {"n":10000}`)
	if err := os.WriteFile(filepath.Join(f.path, "in/c.jsonl"), []byte(`{"sent":0,"ts":[5,599,610]}`+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	check(`{"n":10000} {"n":10000} {"n":2}`)
}
