package sql_test

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sql"
	"github.com/sabot-stream/sabot/sql/sqljob"
)

func csvOf(t *testing.T, s *sql.Session, script string) string {
	t.Helper()
	var out strings.Builder
	if err := s.Run(t.Context(), "test.sql", script, sql.CSV(&out)); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestFilesAreReadAndWrittenOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("FOLDER", "out")
	db := sql.Open(sql.Options{Variables: map[string]string{"FIRST": "a"}})
	got := csvOf(t, db.Session(), `
		copy (select i, i * 2 twice from generate_series(1, 3) i order by 1 desc) to '${FIRST}.csv';
		create table a (i int, half as i / 2.0::float8, twice text) with (connector = 'file', url = '*.csv', watch = '1s');
		create table b with (connector = 'file', url = '${FOLDER}', format = 'parquet');
		insert into b select half, twice || '!' t from a;
		select * from '${FOLDER}/*.parquet' order by 1`)
	if want := "half,t\n0.5,2!\n1,4!\n1.5,6!\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if text, _ := os.ReadFile("a.csv"); string(text) != "i,twice\n3,6\n2,4\n1,2\n" {
		t.Errorf("COPY wrote %q", text)
	}
}

func TestIcebergTablesAreReadAndWrittenOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	s := sql.Open(sql.Options{}).Session()
	got := csvOf(t, s, `
		create table t (k int primary key, v text) with (connector = 'iceberg', url = 'lake/t');
		insert into t values (1, 'a'), (2, 'b');
		insert into t values (2, 'c'), (3, 'd');
		select k, a.v, b.v w from t a join 'lake/t' b using (k) order by 1`)
	if want := "k,v,w\n1,a,a\n2,c,c\n3,d,d\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	err := s.Run(t.Context(), "test.sql", "select * from 'lake/t/data/*.parquet'", sql.CSV(os.Stdout))
	if err == nil || !strings.Contains(err.Error(), "only by its own folder") {
		t.Errorf("reading the data files gave the error %v", err)
	}
}

func TestNamesFromJSONAreKept(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("a.jsonl", []byte(`{"eventType": 1, "repo": {"fullName": "x"}, "": 2}`), 0o644); err != nil {
		t.Fatal(err)
	}
	s := sql.Open(sql.Options{}).Session()
	if got := csvOf(t, s, "select eventtype, repo.fullname from 'a.jsonl'"); got != "eventType,fullName\n1,x\n" {
		t.Errorf("got %q", got)
	}
	if got := csvOf(t, s, "select n from 'a.jsonl' t(a, b, n)"); got != "n\n2\n" {
		t.Errorf("the column without a name has %q", got)
	}
}

func TestExplainWarnsOfStateWithoutLimit(t *testing.T) {
	s := sql.Open(sql.Options{}).Session()
	csvOf(t, s, `create table bid (watermark for dateTime as dateTime - interval '4 seconds')
		with (connector = 'nexmark', table = 'bid')`)
	for query, warns := range map[string]bool{
		"select auction, count(*) from bid group by 1": true,
		"select count(*) from bid":                     false,
		"select auction, window_end, count(*) from tumble(bid, interval '1 minute') group by 1, 2": false,
	} {
		got := csvOf(t, s, "explain "+query)
		if !strings.Contains(got, "keeps ") || strings.Contains(got, "can grow forever") != warns {
			t.Errorf("%s:\n%s", query, got)
		}
	}
}

func TestPostgresIsReadAndWrittenOnce(t *testing.T) {
	tier.Integration(t)
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table a (id int primary key, v text);" +
		"insert into a select i, 'v' || i % 2 from generate_series(1, 20000) i")
	t.Setenv("PGURL", db.URL)
	csvOf(t, sql.Open(sql.Options{}).Session(), `
		create table a with (connector = 'postgres', url = '${PGURL}', table = 'a');
		create table b (v text primary key, n bigint)
			with (connector = 'postgres', url = '${PGURL}', table = 'b', create = true);
		insert into b select v, count(*) from a group by v`)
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
	job := sqljob.Parse("shop.sql", table+"create materialized view v as select * from a", nil)
	if _, err := run.Run(t.Context(), job, run.Options{Store: bucket, UntilIdle: true}); err != nil {
		t.Fatal(err)
	}
	for _, query := range []string{
		table + "select n from a order by n desc limit 1",
		table + "create table b as table a; select max(n) n from b",
		table + "create table b as table a; create materialized view c as table b; select n from c order by n offset 1",
		"select max(n) n from shop.v",
	} {
		if got, err := askBucket(t, bucket, query); got != "n 100" || err != nil {
			t.Errorf("%s: got %q and the error %v, want 100", query, got, err)
		}
	}
	db.Exec(`alter table a add "userId" int default 4; update a set n = 9.505 where id = 1`)
	declared := strings.Replace(table, "with", "(id bigint, n numeric(9, 2), userId int) with", 1)
	if got, err := askBucket(t, nil, declared+"select sum(n * id) n, max(userId) u from a"); got != "n,u 209.51,4" {
		t.Errorf("with declared columns: got %q and the error %v", got, err)
	}
	got, err := askBucket(t, bucket, "set time zone 'Japan'; select max(n::numeric(9, 1)) n, max(ts) ts from shop.v")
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
		if got, err := askBucket(t, nil, query+condition); got != "c ab" || err != nil {
			t.Errorf("%s: got %q and the error %v, want the row", condition, got, err)
		}
	}
	declared := strings.Replace(query, "with", "(u uuid, c char(4)) with", 1)
	if got, err := askBucket(t, nil, declared+"u = '"+upper+"'"); got != "c ab" || err != nil {
		t.Errorf("with declared columns: got %q and the error %v, want the row", got, err)
	}
	if got, err := askBucket(t, nil, query+"tz = '10:00+02'"); !strings.Contains(fmt.Sprint(err), "cannot be compared") {
		t.Errorf("an opaque type: got %q and the error %v, want a refusal", got, err)
	}
}

func TestOnlyAJobFollowsFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	_, err := askBucket(t, nil, `copy (select 1 a) to 'a.csv';
		create table a with (connector = 'file', url = '*.csv', watch = '1s');
		create materialized view v as table a`)
	if !strings.Contains(fmt.Sprint(err), "only a job can follow") {
		t.Errorf("got the error %v, want a refusal", err)
	}
}

func TestDeclaredColumns(t *testing.T) {
	t.Chdir(t.TempDir())
	const row = `select 1 "userId", 1.005 "Price", array[x] "lineItems" from (select 2 "itemNo", 2.35 "unitPrice") x`
	for _, format := range []string{"jsonl", "parquet", "avro", "csv"} {
		columns := ", lineitems struct(itemno int, unitprice numeric(4, 2))[]"
		want := `,"[{""itemno"": 2, ""unitprice"": 2.35}]"`
		if format == "csv" { // its nested values are parsed as text
			columns, want = ", lineitems text", ""
		}
		got, err := askBucket(t, nil, fmt.Sprintf(`copy (%s) to 'a.%s';
			create table a (userid int, price numeric(4, 2)%s) with (connector = 'file', url = 'a.%[2]s');
			select userid, price, to_jsonb(lineitems) from a where userid = 1`, row, format, columns))
		if !strings.Contains(got, " 1,1.01"+want) || err != nil {
			t.Errorf("%s: got %q and the error %v", format, got, err)
		}
	}
	for _, c := range []struct{ columns, record, want string }{
		{"id int", `{"ID": 1, "Id": 2, "id": 3}`, "id 3"},
		{"id int", `{"ID": 1, "ID": 2}`, "id 1"},
		{"id int", `{"ID": 1, "Id": 2}`, `matches both "ID" and "Id"`},
		{`"id" int, n int`, `{"ID": 1, "N": 2}`, "id,n ,2"},
		{`id int, "ID" int`, `{"ID": 1}`, "id,ID ,1"},
		{"n numeric(3, 2)", `{"n": 9.995}`, "is not a valid"},
		{"id int, n int not null", `{"id": 1}`, `"n" cannot be null`},
		{"s varchar(2), u varchar(2)", `{"s": "ab"}`, "s,u ab,"},
		{"s varchar(2)", `{"s": "abc"}`, "too long for varchar(2)"},
	} {
		if err := os.WriteFile("b.jsonl", []byte(c.record+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := askBucket(t, nil, "create table b ("+c.columns+") with (connector = 'file', url = 'b.jsonl'); table b")
		if !strings.Contains(fmt.Sprint(got, err), c.want) {
			t.Errorf("%s from %s: got %q and the error %v, want %q", c.columns, c.record, got, err, c.want)
		}
	}
	for values, want := range map[string]string{"(null)": "cannot be null", "('abc')": "too long", "('ab')": "<nil>"} {
		_, err := askBucket(t, nil, "create table o (s varchar(2) not null) with (connector = 'file', url = 'o');"+
			"insert into o values "+values)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("insert %s: got the error %v, want %q", values, err, want)
		}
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
	got, err := askBucket(t, nil, `copy (select 10 "USERID") to 'old.jsonl';
		create table o ("userId" int, "Unused" int) `+topic+`create table a (userid int) `+topic+`
		insert into o values (1, 0), (2, 0); select sum(userid) from (table a)`)
	if got != "sum 3" {
		t.Fatalf("got %q and the error %v", got, err)
	}
	bucket := mem.New()
	job := sqljob.Parse("shop.sql", `create materialized view v as select sum(userid) from a;
		create table a (userid int, unused int) with (connector = 'file', url = 'old.jsonl',
			then.connector = 'kafka', then.brokers = '${BROKER}', then.topic = 'a')`, nil)
	var log strings.Builder
	options := run.Options{Store: bucket, Partitions: 2, UntilIdle: true, Log: slog.New(slog.NewTextHandler(&log, nil))}
	if _, err := run.Run(t.Context(), job, options); err != nil || strings.Contains(log.String(), "ignoring a field") {
		t.Fatalf("got the error %v and the log %s", err, &log)
	}
	if got, err := askBucket(t, bucket, "table shop.v"); got != "sum 13" {
		t.Errorf("got %q and the error %v", got, err)
	}
}
