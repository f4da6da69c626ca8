package yamljob_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// overJSON returns a job that applies one operator to all files of JSON lines.
func overJSON(operator string) string {
	return `job: j
sources: {in: {file: "DIR/*.jsonl"}}
operators: {r: {from: in, ` + operator + `}}
sinks: {out: {from: r, file: {url: DIR/out, format: jsonl}}}`
}

func (f folder) addFile(name, text string) {
	f.t.Helper()
	if err := os.WriteFile(filepath.Join(f.path, name), []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

// The result of ->> must not depend on whether the job also reads its operand as a struct.
func TestJSONOperatorsOnInferredStructs(t *testing.T) {
	f := newFolder(t, map[string]string{
		"1.jsonl": `{"p":{"n":1,"at":"2026-07-01T22:00:00-04:00","o":{"x":1}},"items":[{"x":1}]}`,
	})
	job := overJSON(`unnest: {i: items}, select: {n: p.n + p.o.x, at: p ->> 'at', a: p ->> 'newName',
  b: p ->> '$.o.b', c: p -> 'o' ->> 'c', d: i ->> 'd', e: "p #>> '{o,e,0}'"}`)
	first := `{"n":2,"at":"2026-07-01T22:00:00-04:00","a":null,"b":null,"c":null,"d":null,"e":null}`
	f.check(job, first)
	f.addFile("2.jsonl", `{"p":{"n":2,"newName":"A","o":{"x":1,"b":"B","c":3,"e":["E"]}},"items":[{"d":"D"}]}`)
	f.check(job, first, `{"n":3,"at":null,"a":"A","b":"B","c":"3","d":"D","e":"E"}`)
}

func TestErrorsNameTheWayOut(t *testing.T) {
	f := newFolder(t, map[string]string{"1.jsonl": `{"at":"2026-07-01T12:00:00Z","s":"{}","a":[1]}`})
	for _, c := range []struct{ operator, want string }{
		{"event_time: at, window: {tumbling: 1d, time_zone: CET}, aggregate: {n: count()}", "Europe/Paris"},
		{"event_time: {expr: s ->> 'at'}", "declare the column as timestamptz"},
		{"select: {x: unnest(a)}", "Unnest in Go"},
		{"aggregate: {x: middle() within group (order by s)}", `unknown aggregate "middle"`},
	} {
		if _, err := f.run(overJSON(c.operator)); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.operator, err, c.want)
		}
	}
}

func TestWholeNumbersWithAFraction(t *testing.T) {
	f := newFolder(t, map[string]string{"1.jsonl": `{"a":{"n":0}}`})
	job := overJSON("select: [a.n]")
	f.check(job, `{"n":0}`)
	f.addFile("2.jsonl", `{"a":{"n":-200.00}}`+"\n"+`{"a":{"n":1.50}}`+"\n"+`{"a":{"n":1.0e10}}`)
	f.check(job, `{"n":0}`, `{"n":-200}`)
}

// The sink is append-only, so it refuses the job unless the order is recognized as event time.
func TestOverOrderedByNestedEventTime(t *testing.T) {
	for _, order := range []string{
		"event_time: {expr: e.at, max_delay: 1m}, over: {by: e.at, range: 1h}",
		"event_time: {column: e.s, unit: s, max_delay: 1m}, over: {by: e.s}",
	} {
		f := newFolder(t, map[string]string{
			"1.jsonl": `{"l":[{"at":"1970-01-01T00:00:02Z","s":2},{"at":"1970-01-01T00:00:01Z","s":1}]}`,
		})
		f.check(overJSON("unnest: {e: l}, "+order+", aggregate: {p: lag(e.s)}"),
			`{"e":{"at":"1970-01-01T00:00:01Z","s":1},"p":null}`, `{"e":{"at":"1970-01-01T00:00:02Z","s":2},"p":1}`)
	}
}

func TestPostgresTypeNamesInColumns(t *testing.T) {
	newFolder(t, map[string]string{"1.jsonl": `{"a":[1.5],"b":"YQ==","c":2,"d":0.5}`}).check(`job: j
sources:
  in: {file: {url: DIR/1.jsonl, columns: {a: "numeric(10,2)[]", b: bytea, c: smallint, d: double precision}}}
sinks: {out: {from: in, file: {url: DIR/out, format: jsonl}}}`, `{"a":[1.50],"b":"YQ==","c":2,"d":0.5}`)
}

// An inferred struct would give every row the members of the sample, and no others.
func TestFunctionsSeeOnlyTheMembersOfTheirRow(t *testing.T) {
	for operator, want := range map[string][]string{
		`select: {x: jsonb_object_keys(m), a: m.a is null}`: {
			`{"x":["a"],"a":false}`, `{"x":["b"],"a":true}`, `{"x":["c"],"a":true}`},
		`unnest: {e: json_each_text(m::jsonb)}, select: [e.key]`:          {`{"key":"a"}`, `{"key":"b"}`, `{"key":"c"}`},
		`filter: m.a is null, select: {x: m ->> k}`:                       {`{"x":"2"}`, `{"x":"3"}`},
		`filter: "m @> '{\"c\": 3}' and tags @> array['t']", select: [k]`: {`{"k":"c"}`},
		`select: {x: m::jsonb - 'a'}`:                                     {`{"x":{}}`, `{"x":{"b":2}}`, `{"x":{"c":3}}`},
		`unnest: {e: jsonb_array_elements(l)}, select: [e]`:               {`{"e":{"a":1}}`, `{"e":{"c":3}}`},
	} {
		f := newFolder(t, map[string]string{
			"1.jsonl": `{"k":"a","m":{"a":1},"l":[{"a":1}],"tags":["t"]}` + "\n" + `{"k":"b","m":{"b":2}}`,
		})
		if _, err := f.run(overJSON(operator)); err != nil {
			t.Fatalf("%s: %v", operator, err)
		}
		f.addFile("2.jsonl", `{"k":"c","m":{"c":3},"l":[{"c":3}],"tags":["t"]}`)
		f.check(overJSON(operator), want...)
	}
}

func TestJSONOperatorsOnDebeziumRows(t *testing.T) {
	f := newFolder(t, map[string]string{"1.jsonl": `{"op":"c","after":{"id":1,"m":{"a":1}}}`})
	job := strings.NewReplacer(`"DIR/*.jsonl"`, `{url: "DIR/*.jsonl", debezium: true, key: [id]}`,
		"format: jsonl", "format: jsonl, changes: true").Replace(overJSON(`select: {b: m ->> 'b'}`))
	f.check(job, `{"b":null,"op":"insert"}`)
	f.addFile("2.jsonl", `{"op":"c","after":{"id":2,"m":{"b":"B"}}}`)
	f.check(job, `{"b":null,"op":"insert"}`, `{"b":"B","op":"insert"}`)
}
