package yamljob_test

import "testing"

// A column that is null in each row counts nothing and matches nothing, as other nulls do.
func TestColumnOfNulls(t *testing.T) {
	f := newFolder(t, map[string]string{"in.csv": "id\n1\n2\n"})
	f.check(`
job: nulls
sources: {in: {file: {url: DIR/in.csv}}}
operators:
  none: {from: in, select: {id: id, x: null}}
  counts: {from: none, aggregate: {rows: count(), values: count(x), different: count(distinct x), empty: count() filter (where x is null)}}
  pairs: {join: {a: none, b: none}, on: x, select: {a: a.id, b: b.id}}
sinks:
  out: {from: counts, file: {url: DIR/out, format: jsonl, final: true}}
  pairs: {from: pairs, file: {url: DIR/out, format: jsonl}}
`, `{"rows":2,"values":0,"different":0,"empty":2}`)
}
