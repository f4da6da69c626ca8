package all

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/kafka"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/connectors/schemaformats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/internal/sql/frontend"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// ask runs statements in a session with some connectors, and returns their results as CSV.
func ask(t *testing.T, statements string, opt session.Options) (string, error) {
	db := session.Open(opt)
	defer db.Close()
	var out strings.Builder
	err := db.Session().Run(t.Context(), "test", statements, session.CSV(&out))
	return out.String(), err
}

func TestEachConnectorIsBuiltInOrHasAHint(t *testing.T) {
	builtIn := frontend.WithBuiltIn(nil)
	for _, c := range Connectors() {
		if _, ok := builtIn.Find(c.Name); ok == (builtIn.OptInHint(c.Name) != "") {
			t.Errorf("%s must be either built in, or listed in optIn of package frontend", c.Name)
		}
	}
}

// The error for a connector or format that the program lacks names a remedy, and the remedy works.
func TestMissingConnectorsAndFormats(t *testing.T) {
	writeTopic := func(format string) string {
		return "create table o with (connector = 'kafka', brokers = 'b', topic = 't', " + format + ");" +
			"insert into o select 1 n"
	}
	plain := kafka.Connector()
	extended := plain.WithFormats(schemaformats.Formats())
	for name, c := range map[string]struct {
		text            string
		before, remedy  []option.Connector
		wantInComplaint string
	}{
		"connector": {writeTopic("format = 'json'"), nil, []option.Connector{plain}, "pass kafka.Connector"},
		"connector of a mirror": {"create mirror m from (connector = 'postgres', url = 'postgres://h/d') " +
			"to (connector = 'iceberg', url = 'l/{schema}/{table}')",
			nil, Connectors(), "pass postgres.Connector or all.Connectors"},
		"format": {writeTopic("format.avro.registry = 'http://r'"),
			[]option.Connector{plain}, []option.Connector{extended}, "schemaformats.Formats"},
		"registry of JSON": {writeTopic("format.json.registry = 'http://r'"),
			[]option.Connector{plain}, []option.Connector{extended}, "schemaformats.Formats"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := sqljob.Parse("j.sql", c.text, nil, c.before...).Plan()
			if !strings.Contains(fmt.Sprint(err), c.wantInComplaint) {
				t.Errorf("got the error %v, want one with %q", err, c.wantInComplaint)
			}
			if _, err := sqljob.Parse("j.sql", c.text, nil, c.remedy...).Plan(); err != nil {
				t.Errorf("after the remedy: %v", err)
			}
		})
	}
}

func TestInvalidMirrors(t *testing.T) {
	const (
		from = "from (connector = 'postgres', url = 'postgres://h/d') "
		to   = "to (connector = 'iceberg', url = 'l/{schema}/{table}') "
	)
	for _, c := range []struct{ clauses, want string }{
		{from + to + "with (tabels = 'a.b')", `(did you mean "tables"?)`},
		{from + "to (connector = 'file', url = 'out')", "a mirror cannot write to file"},
		{from + "to (connector = 'tick')", `no connector "tick" that can write`},
		{"from (connector = 'kafka') " + to, "a mirror cannot read from kafka"},
		{"from (connector = 'postgres', url = 'postgres://h/d', table = 't') " + to, `cannot have the key "table"`},
	} {
		_, err := sqljob.Parse("j.sql", "create mirror m "+c.clauses, nil, Connectors()...).Plan()
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got the error %v, want one with %q", c.clauses, err, c.want)
		}
	}
}

func TestFilesThatNeedAnotherConnector(t *testing.T) {
	t.Chdir(t.TempDir())
	const setup = `copy (select 1 n) to 'a.avro';
		create table t (n int) with (connector = 'iceberg', url = 'lake'); insert into t values (1)`
	if _, err := ask(t, setup, session.Options{Connectors: Connectors()}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		query, advice string
		remedy        []option.Connector
	}{
		{"select n from 'a.avro'", "pass file.Connector(avro.Files{})", []option.Connector{file.Connector(avro.Files{})}},
		{"select n from 'lake'", "pass iceberg.Connector or all.Connectors", Connectors()},
	} {
		if _, err := ask(t, c.query, session.Options{}); !strings.Contains(fmt.Sprint(err), c.advice) {
			t.Errorf("%s: got the error %v, want one with %q", c.query, err, c.advice)
		}
		if got, err := ask(t, c.query, session.Options{Connectors: c.remedy}); got != "n\n1\n" || err != nil {
			t.Errorf("%s: got %q and the error %v after the remedy", c.query, got, err)
		}
	}
}

func TestConnectorOfTheProgram(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("2026.csv", []byte("n\n1\n2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	archive := option.Connector{Name: "archive", Source: func(v option.Value) connectors.Source {
		var year string
		v.Decode(option.Fields{"year": &year})
		return file.Source{URL: year + ".csv"}
	}}
	const table = "create table a with (connector = 'archive', year = 2026);"
	job := sqljob.Parse("j.sql", table+"create materialized view v as select sum(n) total from a", nil, archive)
	bucket := mem.New()
	if _, err := run.Run(t.Context(), job, run.Options{Store: bucket}); err != nil {
		t.Fatal(err)
	}
	got, err := ask(t, table+"select total, (select count(*) from a) n from j.v",
		session.Options{Bucket: bucket, Connectors: []option.Connector{archive}})
	if got != "total,n\n3,2\n" || err != nil {
		t.Errorf("got %q and the error %v", got, err)
	}
}

// An unquoted name ignores case, so it must not be looked up in the payload instead.
func TestMetadataColumnsInAnyCase(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("a.jsonl", []byte(`{"n": 7, "_ROW": 99}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for declaration, want := range map[string]string{
		"(n int, _Row bigint) with (connector = 'file', url = 'a.jsonl')":   "7,1",
		"(n int, _ROW bigint) with (file.url = 'a.jsonl')":                  "7,1",
		`(n int, "_ROW" bigint) with (connector = 'file', url = 'a.jsonl')`: "7,99",
	} {
		got, err := ask(t, "create table t "+declaration+"; table t", session.Options{})
		if !strings.HasSuffix(got, "\n"+want+"\n") || err != nil {
			t.Errorf("%s: got %q and the error %v, want %s", declaration, got, err, want)
		}
	}

	for _, name := range []string{"http", "kafka", "kinesis"} {
		c, _ := frontend.Connectors(Connectors()).Find(name)
		if len(c.Metadata) == 0 {
			t.Errorf("%s lists no metadata", name)
		}
		for _, column := range c.Metadata {
			for _, options := range []string{"connector = '%s'", "connector = 'file', then.connector = '%s'"} {
				script := fmt.Sprintf("create table t (%s text) with ("+options+")", strings.ToUpper(column), name)
				if got := declaredTables(t, script)[0].Columns.Field(0).Name; got != column {
					t.Errorf("%s declares the column %s, want %s", script, got, column)
				}
			}
		}
	}
}

func TestOptionMetadataIsRefusedBesideAListOfColumns(t *testing.T) {
	const table = "create table t (n int) with (connector = 'file', url = 'a.jsonl', metadata = true); table t"
	if _, err := ask(t, table, session.Options{}); !strings.Contains(fmt.Sprint(err), "declare _file text and _row bigint") {
		t.Errorf("got the error %v, want advice to declare the columns", err)
	}
}

func TestRequestIDIsNoKey(t *testing.T) {
	const options = "connector = 'http', listen = '127.0.0.1:0'"
	for declaration, isRefused := range map[string]bool{
		"(_ID text primary key, n int) with (" + options + ")":           true,
		"(_id text, n int) with (" + options + ", unique = '_id')":       true,
		"(_id text, n int, primary key (_id, n)) with (" + options + ")": false,
	} {
		_, err := declaredTables(t, "create table t "+declaration)[0].Source()
		if (err != nil) != isRefused || strings.Contains(fmt.Sprint(err), "id of a request") != isRefused {
			t.Errorf("%s: got the error %v", declaration, err)
		}
	}
}
