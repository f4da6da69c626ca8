package systems

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// askOnce runs statements in a new session, and returns their results as CSV on one line. The bucket
// may be nil.
func askOnce(t *testing.T, bucket objstore.Bucket, text string) (string, error) {
	db := session.Open(session.Options{Bucket: bucket, Connectors: all.Connectors()})
	defer db.Close()
	var out strings.Builder
	err := db.Session().Run(t.Context(), "test", text, session.CSV(&out))
	return strings.Join(strings.Fields(out.String()), " "), err
}

func TestIcebergTablesAreReadAndWrittenOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	got, err := askOnce(t, nil, `
		create table t (k int primary key, v text) with (connector = 'iceberg', url = 'lake/t');
		insert into t values (1, 'a'), (2, 'b');
		insert into t values (2, 'c'), (3, 'd');
		select k, a.v, b.v w from t a join 'lake/t' b using (k) order by 1`)
	if want := "k,v,w 1,a,a 2,c,c 3,d,d"; got != want || err != nil {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
	_, err = askOnce(t, nil, "select * from 'lake/t/data/*.parquet'")
	if err == nil || !strings.Contains(err.Error(), "only by its own folder") {
		t.Errorf("reading the data files gave the error %v", err)
	}
}

func TestPostgresIsReadAndWrittenOnce(t *testing.T) {
	tier.Integration(t)
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table a (id int primary key, v text);" +
		"insert into a select i, 'v' || i % 2 from generate_series(1, 20000) i")
	t.Setenv("PGURL", db.URL)
	_, err := askOnce(t, nil, `
		create table a with (connector = 'postgres', url = '${PGURL}', table = 'a');
		create table b (v text primary key, n bigint)
			with (connector = 'postgres', url = '${PGURL}', table = 'b', create = true);
		insert into b select v, count(*) from a group by v`)
	if err != nil {
		t.Fatal(err)
	}
	n := db.Int("select count(*) from b where n = 10000")
	if n != 2 || db.Int("select count(*) from pg_replication_slots") > 0 {
		t.Errorf("b has %q, or a slot is left", db.Rows("table b"))
	}
}

// A numeric without a scale is a number, and a timestamp has no time zone. Both hold wherever the rows
// are stored.
func TestPostgresTypesSurviveViews(t *testing.T) {
	tier.Integration(t)
	db := servertest.StartPostgres(t).Database(t)
	db.Exec(`create table a (id int primary key, n numeric, ts timestamp);
		insert into a values (1, 9.5, '2024-05-01 23:30'), (2, 100, null)`)
	t.Setenv("PGURL", db.URL)
	const table = "create table a with (connector = 'postgres', url = '${PGURL}', table = 'a', create = true);"
	bucket := mem.New()
	job := sqljob.Parse("shop.sql", table+"create materialized view v as select * from a", nil, all.Connectors()...)
	if _, err := run.Run(t.Context(), job, run.Options{Store: bucket, UntilIdle: true}); err != nil {
		t.Fatal(err)
	}
	for _, query := range []string{
		table + "select n from a order by n desc limit 1",
		table + "create table b as table a; select max(n) n from b",
		table + "create table b as table a; create materialized view c as table b; select n from c order by n offset 1",
		"select max(n) n from shop.v",
	} {
		if got, err := askOnce(t, bucket, query); got != "n 100" || err != nil {
			t.Errorf("%s: got %q and the error %v, want 100", query, got, err)
		}
	}
	db.Exec(`alter table a add "userId" int default 4; update a set n = 9.505 where id = 1`)
	declared := strings.Replace(table, "with", "(id bigint, n numeric(9, 2), userId int) with", 1)
	if got, err := askOnce(t, nil, declared+"select sum(n * id) n, max(userId) u from a"); got != "n,u 209.51,4" {
		t.Errorf("with declared columns: got %q and the error %v", got, err)
	}
	got, err := askOnce(t, bucket, "set time zone 'Japan'; select max(n::numeric(9, 1)) n, max(ts) ts from shop.v")
	if want := "n,ts 100.0,2024-05-01 23:30:00"; got != want || err != nil {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
}

func TestLiteralsTakeTheTypeOfTheirColumn(t *testing.T) {
	tier.Integration(t)
	const id = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table a (u uuid primary key, c char(4), ip inet, tz timetz); insert into a values ('" +
		id + "', 'ab', '10.0.0.2')")
	t.Setenv("PGURL", db.URL)
	const query = "create table a with (connector = 'postgres', url = '${PGURL}', table = 'a'); select c::text from a where "
	upper := strings.ToUpper(id)
	for _, condition := range []string{"u = '" + upper + "'", "u in ('" + id + "', '" + upper + "')",
		"u >= '" + strings.ReplaceAll(id, "-", "") + "'", "u = '{" + id + "}'", "u = any('{" + upper + "}')",
		"u = any(array['" + upper + "']::uuid[])", "c = 'ab  '", "c not like 'ab'", "ip = '10.0.0.2/32'"} {
		if got, err := askOnce(t, nil, query+condition); got != "c ab" || err != nil {
			t.Errorf("%s: got %q and the error %v, want the row", condition, got, err)
		}
	}
	declared := strings.Replace(query, "with", "(u uuid, c char(4)) with", 1)
	if got, err := askOnce(t, nil, declared+"u = '"+upper+"'"); got != "c ab" || err != nil {
		t.Errorf("with declared columns: got %q and the error %v, want the row", got, err)
	}
	if got, err := askOnce(t, nil, query+"tz = '10:00+02'"); !strings.Contains(fmt.Sprint(err), "cannot be compared") {
		t.Errorf("an opaque type: got %q and the error %v, want a refusal", got, err)
	}
}

// A query reads a topic to its current end, past the markers of transactions. A job continues there after files.
func TestKafkaIsReadOnceAndAfterFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "a"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	t.Setenv("BROKER", broker.ListenAddrs()[0])
	const topic = "with (connector = 'kafka', brokers = '${BROKER}', topic = 'a');"
	got, err := askOnce(t, nil, `copy (select 10 "USERID") to 'old.jsonl';
		create table o ("userId" int, "Unused" int) `+topic+`create table a (userid int) `+topic+`
		insert into o values (1, 0), (2, 0); select sum(userid) from (table a)`)
	if got != "sum 3" {
		t.Fatalf("got %q and the error %v", got, err)
	}
	bucket := mem.New()
	job := sqljob.Parse("shop.sql", `create materialized view v as select sum(userid) from a;
		create table a (userid int, unused int) with (connector = 'file', url = 'old.jsonl',
			then.connector = 'kafka', then.brokers = '${BROKER}', then.topic = 'a')`, nil, all.Connectors()...)
	var log strings.Builder
	options := run.Options{Store: bucket, Partitions: 2, UntilIdle: true, Log: slog.New(slog.NewTextHandler(&log, nil))}
	if _, err := run.Run(t.Context(), job, options); err != nil || strings.Contains(log.String(), "ignoring a field") {
		t.Fatalf("got the error %v and the log %s", err, &log)
	}
	if got, err := askOnce(t, bucket, "table shop.v"); got != "sum 13" {
		t.Errorf("got %q and the error %v", got, err)
	}
}

// If these values were treated as text, each refused expression would differ from PostgreSQL's
// answer.
func TestOpaqueValuesAreNotText(t *testing.T) {
	db := servertest.StartPostgres(t).Database(t)
	db.Exec(`create extension hstore; create extension ltree; create type pair as (x int, y int);
		create table a (id int primary key, h hstore, l ltree, p pair, b bit(3));
		insert into a values (1, 'k=>v', 'top.sub', '(1,)', '110')`)
	t.Setenv("PGURL", db.URL)
	const query = "create table a with (connector = 'postgres', url = '${PGURL}', table = 'a'); select %s as x from a"
	for _, expression := range []string{"to_jsonb(h)", "l ~ 'top'", "l || 'leaf'", "p is not null", "b::int"} {
		got, err := askOnce(t, nil, fmt.Sprintf(query, expression))
		if !strings.Contains(fmt.Sprint(err), "opaque") {
			t.Errorf("%s: got %q and the error %v, want a refusal", expression, got, err)
		}
	}
	if got, err := askOnce(t, nil, fmt.Sprintf(query, "l::text || b::text")); got != "x top.sub110" {
		t.Errorf("after a cast to text: got %q and the error %v", got, err)
	}
}

func TestUnusualKafkaRecords(t *testing.T) {
	const large = 20 << 20
	for name, c := range map[string]struct {
		record           kgo.Record
		expression, want string
	}{
		"repeated, null and binary headers": {
			kgo.Record{Value: []byte(`{"s": null}`), Headers: []kgo.RecordHeader{
				{Key: "hop", Value: []byte("first")}, {Key: "hop", Value: []byte("last")},
				{Key: "empty"}, {Key: "raw", Value: []byte{0, 0xfe}},
			}},
			"_headers::jsonb ->> 'hop'", "last",
		},
		"JSON behind a schema id": {
			kgo.Record{Value: append(formats.AppendSchemaHeader(nil, formats.SchemaID{Number: 3}), `{"s":"a"}`...)},
			"s", "a",
		},
		"larger than a fetch": {
			kgo.Record{Value: []byte(`{"s":"` + strings.Repeat("a", large) + `"}`)},
			"length(s)", fmt.Sprint(large),
		},
	} {
		t.Run(name, func(t *testing.T) {
			broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "a"),
				kfake.BrokerConfigs(map[string]string{"message.max.bytes": fmt.Sprint(2 * large)}))
			if err != nil {
				t.Fatal(err)
			}
			defer broker.Close()
			client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DefaultProduceTopic("a"),
				kgo.ProducerBatchMaxBytes(2*large), kgo.ProducerBatchCompression(kgo.NoCompression()))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			if err := client.ProduceSync(t.Context(), &c.record).FirstErr(); err != nil {
				t.Fatal(err)
			}
			got, err := askOnce(t, nil, fmt.Sprintf(`create table a (s text, _headers text)
				with (connector = 'kafka', brokers = '%s', topic = 'a'); select %s as x from a`,
				broker.ListenAddrs()[0], c.expression))
			if got != "x "+c.want {
				t.Errorf("got %q and the error %v, want %s", got, err, c.want)
			}
		})
	}
}
