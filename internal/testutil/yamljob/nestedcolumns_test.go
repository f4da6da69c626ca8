package yamljob_test

import (
	"slices"
	"testing"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
)

func TestNestedColumnsInFlowMappings(t *testing.T) {
	const want = "struct(n bigint, m map(text, bigint), tags text[][])[]"
	for _, declared := range []string{
		want,
		"[{n: int64, m: map(string, int64), tags: [[string]]}]",
		"array<struct<n int64, m map<string, int64>, tags string[][]>>",
	} {
		p, err := yamljob.Parse("j.yaml", []byte(`
job: j
sources: {in: {file: {url: "in[12].json", columns: {a: `+declared+`, b: json}}}}
operators: {s: {from: in, select: {b: b, x: a[1].n, y: a ->> 0, z: b ->> '$.c[0]'}}}
sinks: {out: {from: s, stdout: {}}}`), nil).Plan()
		if err != nil {
			t.Fatal(err)
		}
		s := p.Node("in").Impl.(file.Source)
		if got := types.Name(s.Schema.Field(0).Type); got != want || s.URL != "in[12].json" {
			t.Errorf("%s: type %s in %s", declared, got, s.URL)
		}
		if got, _ := planner.Schemaless(p); !slices.Equal(got, []string{"b"}) {
			t.Errorf("schemaless columns %q, want b", got)
		}
	}
}
