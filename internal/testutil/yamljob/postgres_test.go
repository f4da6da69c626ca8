package yamljob

import (
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/connectors/postgres"
)

func TestPostgresOptions(t *testing.T) {
	read := func(text string) (*reader, *yaml.Node) {
		var doc yaml.Node
		if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
			t.Fatal(err)
		}
		return &reader{file: "job.yaml", job: sabot.NewJob("job"), connectors: all.Connectors()}, doc.Content[0]
	}
	r, n := read("{url: u, password_file: p, table: t, changes_only: true, publication: a, slot: b, create: true}")
	want := postgres.Source{URL: "u", PasswordFile: "p", Table: "t", ChangesOnly: true, Publication: "a", Slot: "b", Create: true}
	if got := postgres.Connector().Source(r.value(n, "postgres")); !reflect.DeepEqual(got, want) {
		t.Errorf("the source is %+v", got)
	}
	for _, text := range []string{"{url: u, table: t, key: a}", "{url: u, table: t, key: [a]}"} {
		r, n = read(text)
		s := postgres.Connector().Sink(r.value(n, "postgres")).Committed.(*postgres.Sink)
		if s.URL != "u" || s.Table != "t" || len(s.Key) != 1 || s.Key[0] != "a" {
			t.Errorf("%s gives table %s with the key %v", text, s.Table, s.Key)
		}
	}
	for text, want := range map[string]string{
		"{url: u}":                      "postgres needs a url and a table",
		"{url: u, table: t, keys: a}":   `postgres cannot have the key "keys" (did you mean "key"?); possible keys are create, key, password_file, rds_iam, table, trust, url`,
		"{url: u, table: t, create: x}": "create must be true or false",
	} {
		r, n = read(text)
		postgres.Connector().Sink(r.value(n, "postgres"))
		if _, err := r.job.Plan(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}
