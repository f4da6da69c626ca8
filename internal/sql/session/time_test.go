package session

import (
	"slices"
	"strings"
	"testing"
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
