package yamljob_test

import "testing"

// Without a key, aggregates, top and over cover all rows.
func TestWholeStream(t *testing.T) {
	const head = "job: j\nsources: {in: {file: DIR/in.csv, event_time: at}}\n"
	const in = "at,n\n2026-01-01T10:00:00Z,1\n2026-01-01T10:30:00Z,2\n2026-01-01T12:00:00Z,4\n"
	for _, c := range []struct {
		operator string
		want     []string
	}{
		{"aggregate: {rows: count(), sum: sum(n) filter (where n > 1)}", []string{`{"rows":3,"sum":6}`}},
		{"window: {tumbling: 1h}, aggregate: {rows: count()}", []string{
			`{"window_start":"2026-01-01T10:00:00Z","window_end":"2026-01-01T11:00:00Z","rows":2}`,
			`{"window_start":"2026-01-01T12:00:00Z","window_end":"2026-01-01T13:00:00Z","rows":1}`}},
		{"top: {n: 2, by: [n desc], rank: place}, drop: [at]", []string{`{"n":4,"place":1}`, `{"n":2,"place":2}`}},
		{"over: {rows: 1}, aggregate: {sum: sum(n)}, select: [at, n]", []string{
			`{"at":"2026-01-01T10:00:00Z","n":1,"sum":1}`, `{"at":"2026-01-01T10:30:00Z","n":2,"sum":3}`,
			`{"at":"2026-01-01T12:00:00Z","n":4,"sum":6}`}},
	} {
		f := newFolder(t, map[string]string{"in.csv": in})
		f.check(head+"operators: {all: {from: in, "+c.operator+"}}\n"+
			"sinks: {out: {from: all, file: {url: DIR/out, format: jsonl, final: true}}}", c.want...)
	}
}
