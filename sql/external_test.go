package sql_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sql"
	"github.com/sabot-stream/sabot/sql/parser"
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
	db := sql.Open(sql.Options{})
	got := csvOf(t, db.Session(), `
		copy (select i, i * 2 twice from generate_series(1, 3) i order by 1 desc) to 'a.csv';
		create table a (i int, half as i / 2.0::float8, twice text)
			with (connector = 'file', url = '*.csv', watch = '1s');
		create table b with (connector = 'file', url = '${FOLDER}', format = 'parquet');
		insert into b select half, twice || '!' t from a;
		select * from 'out/*.parquet' order by 1`)
	if want := "half,t\n0.5,2!\n1,4!\n1.5,6!\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if text, _ := os.ReadFile("a.csv"); string(text) != "i,twice\n3,6\n2,4\n1,2\n" {
		t.Errorf("COPY wrote %q", text)
	}
	client := db.Session()
	client.Restricted = true
	for _, statement := range []string{"insert into b values (1)", "copy a to 'c.csv'", "explain select * from 'a.csv'",
		"create table c with (connector = 'file', url = 'a.csv')"} {
		err := client.Run(t.Context(), "client", statement, sql.CSV(os.Stdout))
		if e, _ := errors.AsType[*sql.Error](err); e == nil || e.State != parser.InsufficientPrivilege {
			t.Errorf("%s: error %v, want 42501", statement, err)
		}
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

// A numeric without a scale is read as text, and a timestamp has no time zone. Both hold wherever
// the rows are stored.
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
		table + "select n from a order by n",
		table + "create table b as table a; select max(n) from b",
		table + "create table b as table a; create materialized view c as table b; select id from c order by n",
		"select max(n) from shop.v",
	} {
		if got, err := askBucket(t, bucket, query); !strings.Contains(fmt.Sprint(err), "has type numeric") {
			t.Errorf("%s: got %q and the error %v, want a refusal", query, got, err)
		}
	}
	got, err := askBucket(t, bucket, "set time zone 'Japan'; select max(n::numeric(9, 1)) n, max(ts) ts from shop.v")
	if want := "n,ts 100.0,2024-05-01 23:30:00"; got != want || err != nil {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
}

func TestLiteralsThatCannotMatchAreRefused(t *testing.T) {
	tier.Integration(t)
	const id = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
	db := servertest.StartPostgres(t).Database(t)
	db.Exec("create table a (u uuid primary key, c char(4)); insert into a values ('" + id + "', 'ab')")
	t.Setenv("PGURL", db.URL)
	const query = "create table a with (connector = 'postgres', url = '${PGURL}', table = 'a'); select c from a where "
	upper := strings.ToUpper(id)
	for _, condition := range []string{"u = '" + upper + "'", "u in ('" + id + "', '" + upper + "')",
		"u >= '" + strings.ReplaceAll(id, "-", "") + "'", "u = '{" + id + "}'", "u = any('{" + upper + "}')",
		"u = any(array['" + upper + "'])", "c = 'ab  '"} {
		if got, err := askBucket(t, nil, query+condition); !strings.Contains(fmt.Sprint(err), "never spelled like") {
			t.Errorf("%s: got %q and the error %v, want a refusal", condition, got, err)
		}
	}
	for _, condition := range []string{"u = '" + id + "'", "u = any('{" + id + ", " + id + "}')",
		"c = 'ab' and c < 'b' order by u, c"} {
		if got, err := askBucket(t, nil, query+condition); got != "c ab" || err != nil {
			t.Errorf("%s: got %q and the error %v, want the row", condition, got, err)
		}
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
