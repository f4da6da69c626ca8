package yamljob_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
)

// Short forms, and expressions with commas, give the same job as the long forms.
func TestShorthand(t *testing.T) {
	short := yamljob.Parse("j.yaml", []byte(`
job: j
sources:
  a: {file: a.csv, event_time: at}
operators:
  b: {from: a, filter: coalesce(v, 0, w) > 1 and abs(v) < 9, select: [at, k, v]}
  e: {from: a, select: k}
  c: {from: b, key_by: k, window: {tumbling: 1d}, aggregate: {p: quantile(v, 0.9), n: count()}}
sinks:
  d: {from: c, file: out}
  f: {from: e, file: keys}
`), nil, all.Connectors()...)
	long := yamljob.Parse("j.yaml", []byte(`
job: j
sources:
  a: {file: {url: a.csv}, event_time: {column: at}}
operators:
  b: {from: a, filter: "coalesce(v, 0, w) > 1 and abs(v) < 9", select: {at: at, k: k, v: v}}
  e: {from: a, select: {k: k}}
  c: {from: b, key_by: k, window: {tumbling: 24h}, aggregate: {p: "quantile(v, 0.9)", n: count()}}
sinks:
  d: {from: c, file: {url: out}}
  f: {from: e, file: {url: keys}}
`), nil, all.Connectors()...)
	if d := cmp.Diff(planOf(t, long), planOf(t, short)); d != "" {
		t.Error(d)
	}
	for text, want := range map[string]string{
		"select: [at, upper(k)]":       `j.yaml:3: "upper(k)" needs a name: write select: {name: upper(k)}`,
		"select: upper(k)":             `j.yaml:3: "upper(k)" needs a name: write select: {name: upper(k)}`,
		"select: {h: 'f(at', g: 'h)'}": `expression "f(at"`,
	} {
		_, err := yamljob.Parse("j.yaml", []byte("job: j\nsources: {a: {file: a.csv}}\noperators: {b: {from: a, "+text+"}}"), nil, all.Connectors()...).Plan()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want one with %q", text, err, want)
		}
	}
}
