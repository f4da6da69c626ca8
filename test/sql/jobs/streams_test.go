package jobs_test

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// writeTicks writes rows that are up to 20 seconds out of order. All values differ, but not all times.
func writeTicks(t *testing.T, path string, r *rand.Rand) {
	text, at := "k,at,v\n", time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for v := range 300 {
		at = at.Add(time.Duration(r.IntN(4)) * 5 * time.Second)
		text += fmt.Sprintf("%s,%s,%d\n", []string{"", "1", "2", "3"}[r.IntN(4)],
			at.Add(-time.Duration(r.IntN(5))*5*time.Second).Format(time.DateTime), v)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func answer(t *testing.T, script string) []string {
	t.Helper()
	var out strings.Builder
	if err := session.Open(session.Options{}).Session().Run(t.Context(), "oracle", script, session.CSV(&out)); err != nil {
		t.Fatal(err)
	}
	return slices.Sorted(strings.Lines(out.String()))
}

// Over a watermark, these queries use the operators that emit once, so a sink that only appends accepts
// them. Their rows must equal the relational form, which a query over plain tables computes.
func TestTimeOperatorsEqualTheirRelationalForms(t *testing.T) {
	dir, r := t.TempDir(), rand.New(rand.NewPCG(5, 6))
	var sources, tables string
	for _, name := range []string{"a", "b"} {
		path := filepath.Join(dir, name+".csv")
		writeTicks(t, path, r)
		sources += fmt.Sprintf(`create table %s (k int, at timestamp, v int, watermark for at as at - interval '20 seconds')
			with (connector = 'file', url = '%s');`, name, path)
		tables += fmt.Sprintf("create table %s as select k::int, at::timestamp, v::int from '%s';", name, path)
	}
	const totals = "create view totals as select k, count(*) total from b group by k;"
	sources, tables = sources+totals, tables+totals
	const counts = "(select k, window_start s, window_end e, count(*) n from hop(a, '30 seconds', '1 minute') group by 1, 2, 3)"
	const second = " b on b.k = a.k and b.at > a.at and b.at <= a.at + interval '1 minute' "
	const third = " a c on c.k = a.k and c.at > b.at and c.at <= a.at + interval '1 minute' "
	const pairs = "(select a.k, a.v, a.at, b.v w, b.at later from a left join" + second + ")"
	const sessions = "(select k, window_end e, count(*) n from session(a, '30 seconds', partition => k) group by 1, 2)"
	for i, query := range []string{
		"select a.v, b.v w, c.v x from a join" + second + "join" + third,
		"select a.at, count(*) from a join b on b.k = a.k and b.at > a.at join" + third + "group by 1",
		"select a.k, a.at, count(b.at) n, count(c.at) m from a left join" + second + "left join" + third + "group by 1, 2",
		"select a.v, b.v w, c.v x from a full join" + second + "full join" + third,
		"select window_start, count(w) from tumble(" + pairs + ", at, '2 minutes') group by 1",
		"select window_start, count(*) from hop(" + pairs + ", later, '1 minute', '2 minutes') group by 1",
		"select window_start, count(*) from session(" + pairs + ", at, '10 seconds') group by 1",
		"select date_trunc('minute', at), count(w) from " + pairs + " group by 1",
		"select date_bin('3 minutes', at, '2020-01-01 00:01'), count(*) from a group by 1",
		"select at::date, k, count(*) from a group by 1, 2",
		"select distinct on (v, at) v, w from " + pairs + " order by v, at, w",
		"select v, w from " + pairs + " qualify row_number() over (partition by v, at order by later, w) = 1",
		"select v, count(w) over (partition by k order by at range interval '1 minute' preceding) from " + pairs,
		"select v, sum(v) over (partition by window_end) from tumble(a, '1 minute')",
		"select v from tumble(a, '1 minute') qualify row_number() over (partition by window_start order by v) <= 2",
		"select p.v, b.v w from " + pairs + " p asof join b on p.k = b.k and p.at >= b.at",
		"select at, count(*) from a where exists (select from b where k = a.k and at between a.at and " +
			"a.at + interval '1 minute') group by 1",
		"select at, count(*) from a where not exists (select from b where k = a.k and at between a.at and " +
			"a.at + interval '1 minute') group by 1",
		"select v, (select count(*) from b where k = a.k and at between a.at and a.at + interval '1 minute') n from a",
		"select window_start, count(*) from tumble(a, '20 seconds') a join tumble(b, '20 seconds') b " +
			"using (k, window_start) group by 1",
		"select window_start, sum(n)::int from tumble(" + counts + ", s, '5 minutes') group by 1",
		"select window_start, count(*) from cumulate(a, '30 seconds', '2 minutes') group by 1",
		"select window_start, count(*) from hop(a, '1 minute', '2 minutes', offset => '7 seconds') group by 1",
		"select window_end, total, count(*) from tumble(a, '1 minute') left join totals for system_time as of " +
			"proctime() using (k) group by 1, 2",
		"select window_end, max(total + n) from tumble((select * from " + sessions + " s join totals " +
			"for system_time as of proctime() using (k)), e, '5 minutes') group by 1",
		"select s.k, window_end, total + 1 t, sum(v * 2) from session(a, '30 seconds', partition => k) s " +
			"left join totals for system_time as of proctime() u on u.k = s.k where total > s.k group by 1, 2, 3",
		"select a.v, count(b.v) from a left join b on b.v < a.v and b.at > a.at and b.at < a.at + interval '1 month' " +
			"group by a.v, a.at",
		"select a.v, b.v w from a left join b on b.v = a.v and b.at > a.at and b.at - a.at < interval '24 hours'",
		"select e, v from " + sessions + " s join b on b.at = s.e",
		"select window_start, k, sum(v), count(distinct v % 5) n from tumble(a, '1 minute') where v > 3 group by 1, 2",
		"select window_end, avg(v * 2) from hop(a, '20 seconds', '1 minute') group by 1 having count(*) > 6",
		"select window_start, window_end, max(v) from cumulate(a, '30 seconds', '2 minutes') group by 1, 2",
		"select k, window_start, window_end, count(*) from session(a, '30 seconds', partition => k) group by 1, 2, 3",
		"select window_start, count(*) from session(a, '10 seconds') group by 1",
		"select window_end, x, sum(v) from hop(a, '30 seconds', '1 minute'), generate_series(1, v % 3) x group by 1, 2",
		"select distinct k, window_end from tumble(a, '1 minute')",
		"select k, tumble_end(at, interval '1' minute) e, min(v) from a group by k, tumble(at, interval '1' minute)",
		"select * from " + counts + " qualify rank() over (partition by e order by n desc) <= 2",
		"select x.k, x.e from " + counts + " x join (select e, max(n) n from " + counts + " group by e) y using (e, n)",
		"select a.v, b.v w from a join b on a.k = b.k and b.at between a.at - interval '10 seconds' and a.at + interval '1 minute'",
		"select a.v, b.v w from a left join b on a.k = b.k and b.at > a.at and b.at - a.at < interval '15 seconds'",
		"select a.v, b.v w from a full join b on a.k = b.k and a.at = b.at",
		"select v from a where not exists (select from b where k = a.k and at between a.at and a.at + interval '20 seconds')",
		"select a.v, b.v w from tumble(a, '20 seconds') a join tumble(b, '20 seconds') b using (k, window_start)",
		"select window_end, count(*) from tumble((select b.at from a join b on a.k = b.k and b.at >= a.at " +
			"and b.at < a.at + interval '1 minute'), at, '2 minutes') group by 1",
		"select a.v, b.v w from a asof join b on a.k = b.k and a.at >= b.at",
		"select a.v, b.v w from a asof left join b on a.at >= b.at",
		"select v, sum(v) over (partition by k order by at range interval '1 minute' preceding) from a",
		"select window_end, count(*) from tumble((select k, at from a qualify row_number() over " +
			"(partition by v % 50 order by at) = 1), at, '1 minute') group by 1",
		"select window_end, sum(v) from tumble((select at, v from a union all select at, -v from b), at, '1 minute') group by 1",
		"select * from a match_recognize (partition by k order by at measures x.v as v, count(*) as n " +
			"pattern (x y+) define y as v % 7 > prev(v % 7))",
		"select window_end, sum(n) from tumble((select * from a match_recognize (partition by k order by at " +
			"measures y.at as t, count(*) as n pattern (x y+) within interval '1 minute' define y as v > x.v)), " +
			"t, '20 seconds') group by 1",
		"select * from " + counts + " match_recognize (partition by k order by s measures y.e as e, sum(n) as n " +
			"pattern (x y+) within interval '2 minutes' define y as n >= prev(n))",
		"select window_end, sum(n), max(m) from tumble((select * from a match_recognize (partition by k order by at, " +
			"v measures count(*) as n, match_number() as m all rows per match pattern (x y+) " +
			"within interval '1 minute' define y as v > x.v)), at, '20 seconds') group by 1",
		"select v from a match_recognize (order by at measures v as v pattern (x y) within interval '9 seconds') " +
			"union all select v from b",
		"select window_time, count(*) from hop((select timestampadd(second, 7, at) t from a), t, '1 minute', " +
			"'2 minutes') group by window_start, window_end, window_time",
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			out := t.TempDir()
			job := sqljob.Parse("j.sql", fmt.Sprintf("%s create table o with (connector = 'file', url = '%s', format = 'parquet'); "+
				"insert into o %s", sources, out, query), nil)
			if _, err := run.Run(t.Context(), job, run.Options{Store: mem.New(), Lanes: 2}); err != nil {
				t.Fatalf("%s: %v", query, err)
			}
			want := answer(t, tables+query)
			if got := answer(t, "select * from '"+out+"/*.parquet'"); !slices.Equal(got, want) || len(want) < 3 {
				t.Errorf("%s\ngot  %d rows: %.600q\nwant %d rows: %.600q", query, len(got), strings.Join(got, ""), len(want),
					strings.Join(want, ""))
			}
		})
	}
}

// The sink takes no retractions, so the hash joins must append, as the nested loop does.
func TestMultikeyJoinsOfStreamsOnlyAppend(t *testing.T) {
	t.Chdir(t.TempDir())
	const job = `create table t (id int, x int, y int) with (connector = 'file', url = 't*.csv', watch = '1s');
		create table found with (connector = 'file', url = 'out/', format = 'csv');
		insert into found select id from t where exists (select from t u where u.id = t.x or u.id = any(array[t.y]))`
	write(t, "t1.csv", "id,x,y\n1,2,2\n2,3,3\n4,9,\n")
	play(t, job)
	write(t, "t2.csv", "id,x,y\n3,,\n2,,\n")
	play(t, job)
	var rows []string
	err := filepath.WalkDir("out", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".csv" {
			return err
		}
		content, err := os.ReadFile(path)
		rows = append(rows, strings.Fields(strings.TrimPrefix(string(content), "id\n"))...)
		return err
	})
	slices.Sort(rows)
	if err != nil || !slices.Equal(rows, []string{"1", "2"}) {
		t.Errorf("the sink has the rows %q and the error %v, want 1 and 2", rows, err)
	}
}
