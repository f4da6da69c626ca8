package sql

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const ticks = `create table t (k text, at timestamp, v int); create table q (k text, at timestamp, price int);
	insert into t values ('a', '2026-01-01 00:01', 1), ('a', '2026-01-01 00:04', 2), ('b', '2026-01-01 00:07', 4),
		('a', '2026-01-01 00:12', 8), ('a', null, 16);
	insert into q values ('a', '2026-01-01 00:00', 10), ('a', '2026-01-01 00:04', 20), ('a', '2026-01-01 00:04', 21),
		('b', '2026-01-01 00:09', 30), ('a', null, 40)`

func TestTimeConstructsOverTables(t *testing.T) {
	const bounds = "minute(window_start) s, minute(window_end) e, sum(v)"
	for query, want := range map[string]string{
		"select " + bounds + " from tumble(t, interval '5 minutes') group by 1, 2":                                "0,5,3 10,15,8 5,10,4",
		"select " + bounds + " from hop(t, at, '5 minutes', '10 minutes') group by 1, 2":                          "0,10,7 10,20,8 5,15,12 55,5,3",
		"select " + bounds + " from cumulate(t, '5 minutes', '10 minutes') group by 1, 2":                         "0,10,7 0,5,3 10,15,8 10,20,8",
		"select " + bounds + " from session(t, '3 minutes') group by 1, 2":                                        "1,10,7 12,15,8",
		"select " + bounds + " from session(t, '3 minutes', partition => k) group by 1, 2":                        "1,7,3 12,15,8 7,10,4",
		"select sum(v) from table(tumble(table t, descriptor(at), interval '10' minute)) where v > 1":             "14",
		"select minute(session_end(at, interval '3' minute)) from t group by k, session(at, interval '3' minute)": "10 15 7",
		"select v, price from t asof join q on t.k = q.k and t.at >= q.at":                                        "1,10 2,21 8,21",
		"select v, price from t asof left join q using (k, at)":                                                   "1,10 16, 2,21 4, 8,21",
		"select v, price from t asof join q on q.k = t.k and q.at < t.at":                                         "1,10 2,10 8,21",
		"select v, price from t asof join q on t.at < q.at":                                                       "1,21 2,30 4,30",
		"select v, price from t asof join q on t.k = q.k and t.at <= q.at":                                        "1,21 2,21 4,30",
		"select v from t qualify row_number() over (partition by k order by v desc) <= 2":                         "16 4 8",
		"select price from q qualify rank() over (order by at) = 2":                                               "20 21",
		"select date_format(at, 'yyyy-MM-dd''T''HH:mm') from t where v = 1":                                       "2026-01-01T00:01",
		"select regexp_extract(k, '(b)', 1) is null r, split_index(k, '/', 1) from t where v = 1":                 "t,",
	} {
		s := Open(Options{}).Session()
		sortedLines(t, s, ticks)
		for _, script := range []string{query, "create materialized view m as " + query + "; table m"} {
			var out strings.Builder
			if err := s.Run(t.Context(), "test", script, CSV(&out)); err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(slices.Sorted(slices.Values(strings.Fields(out.String())[1:])), " "); got != want {
				t.Errorf("%s\ngot  %s\nwant %s", script, got, want)
			}
		}
	}
}

// At every moment, a view that reads the clock equals its query.
func TestRowsComeAndGoWithTheClock(t *testing.T) {
	tier.Integration(t)
	start := time.Date(2026, 3, 28, 0, 0, 0, 0, time.UTC)
	now, r := start, rand.New(rand.NewPCG(3, 4))
	s := Open(Options{Now: func() time.Time { return now }}).Session()
	sortedLines(t, s, "create table t (id int, a timestamptz, b timestamp, d date); "+
		"insert into t values (40, null, '-infinity', 'infinity'), (41, null, 'infinity', '-infinity')")
	var queries []string
	for i, condition := range []string{
		"a > now() - interval '1 day'", "a <= now()", "now() between a and b", "now() - a < interval '12 hours'",
		"a + interval '6 hours' >= now() and a < now() and id % 2 = 0", "d = current_date", "d > current_date - 1",
		"b >= date_trunc('month', now())", "date_trunc('day', current_timestamp) > a", "localtimestamp = b",
		"a > now() or id = 1 or b < now() - interval '1 day' * id", "d <> current_date", "not (a > now() and b < now())",
		"a > now() - interval '1 month'", "b <= now() - interval '1 month 6 hours'", "d >= current_date - interval '1 month'",
		"a < now() + interval '1 month'", "a + interval '1 month' > now()", "now() - a > interval '6 hours' * id",
		"case when id < 9 then a else b end <= now() or a is null",
	} {
		queries = append(queries, "select id % 3 k, count(*) from t where "+condition+" group by 1")
		sortedLines(t, s, fmt.Sprintf("create materialized view m%d as %s", i, queries[i]))
	}
	moment := func() string {
		days := []int{0, 0, -29, 31}[r.IntN(4)] // the ends of February and April repeat in a sum with a month
		return "'" + start.AddDate(0, 0, days).Add(time.Duration(r.IntN(16))*6*time.Hour).Format(time.DateTime) + "'"
	}
	for step := range 60 {
		sortedLines(t, s, fmt.Sprintf("insert into t values (%d, %s, %s, %s::timestamp), (%[1]d, null, null, null), "+
			"(%[1]d, %[2]s, %[3]s, null); delete from t where id = %[5]d", step%20, moment(), moment(), moment(), r.IntN(40)))
		for range 3 { // just before, at and just after a bound
			for i, query := range queries {
				if got, want := sortedLines(t, s, fmt.Sprint("table m", i)), sortedLines(t, s, query); !slices.Equal(got, want) {
					t.Fatalf("at %s: %s\ngot  %q\nwant %q", now, query, got, want)
				}
			}
			now = now.Add(time.Microsecond)
		}
		now = start.Add(time.Duration(step+1)*2*time.Hour - time.Microsecond)
	}
}

func TestOtherUsesOfTheClockAreRefused(t *testing.T) {
	s := Open(Options{}).Session()
	sortedLines(t, s, ticks)
	for _, query := range []string{
		"select now() from t", "select v from t where extract(hour from now()) = v", "select proctime() from t",
		"select v from t where now() + interval '1 day' > now() + v * interval '1 hour'", "select count(*) from t group by now() - at",
	} {
		err := s.Run(t.Context(), "test", "create materialized view m as "+query, CSV(&strings.Builder{}))
		if e, ok := err.(*Error); !ok || !e.WrongStatement() || !strings.Contains(e.Message, "() ") {
			t.Errorf("%s: got %v, want a refusal", query, err)
		}
	}
}
