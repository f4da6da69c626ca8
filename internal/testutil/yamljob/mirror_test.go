package yamljob

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
)

const (
	fromPostgres = `from: {postgres: {url: "postgres://u@host/shop"}}`
	toIceberg    = `to: {iceberg: "lake/{schema}/{table}"}`
)

func TestMirror(t *testing.T) {
	text := "job: j\nmirrors:\n  shop: {" + fromPostgres + ", " + toIceberg +
		`, tables: ["public.*"], exclude: "public.tmp_*", discover_every: 5m}`
	p, err := Parse("j.yaml", []byte(text), nil, all.Connectors()...).Plan()
	if err != nil {
		t.Fatal(err)
	}
	m := p.Node("shop").Impl.(*mirror.Mirror)
	for name, want := range map[connectors.TableName]bool{
		{Schema: "public", Table: "orders"}: true,
		{Schema: "public", Table: "tmp_1"}:  false,
		{Schema: "audit", Table: "log"}:     false,
	} {
		if m.Matches(name) != want {
			t.Errorf("the mirror matches %s: %t, want %t", name, !want, want)
		}
	}
	if c := m.Capabilities(); c.DiscoverEvery.Minutes() != 5 || c.Location != "postgres shop" {
		t.Errorf("the mirror has the capabilities %+v", c)
	}
}

func TestMirrorErrors(t *testing.T) {
	for options, want := range map[string]string{
		fromPostgres: `j.yaml:2: mirror "m" needs both from and to`,
		fromPostgres + ", " + toIceberg + ", tabels: a.b":       `(did you mean "tables"?)`,
		fromPostgres + ", " + toIceberg + ", tables: orders":    "write it as schema.table",
		fromPostgres + ", to: {iceberg: lake}":                  "put {table} into",
		fromPostgres + ", to: {file: out}":                      "a mirror cannot write to file",
		fromPostgres + ", to: {tick: {}}":                       "to must have exactly one key",
		"from: {kafka: {}}, " + toIceberg:                       "a mirror cannot read from kafka",
		"from: {postgres: {url: u}, file: a.csv}, " + toIceberg: "from must have exactly one key",
		"from: {postgres: {url: u, table: t}}, " + toIceberg:    `cannot have the key "table"`,
	} {
		_, err := Parse("j.yaml", []byte("job: j\nmirrors: {m: {"+options+"}}"), nil, all.Connectors()...).Plan()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", options, err, want)
		}
	}
}
