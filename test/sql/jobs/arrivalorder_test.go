package jobs_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// The rows of each run arrive in the order of their ids, so a query that runs once can order by those.
func TestFunctionsAndPatternsInOrderOfArrivalOnlyAppend(t *testing.T) {
	for name, query := range map[string]string{
		"lag":  "select id, lag(v) over w a, sum(v) over w::int b, rank() over w c from t window w as (partition by k order by ORDER)",
		"lead": "select id, lead(v) over w a, max(v) over (w rows 2 preceding) b from t window w as (partition by k order by ORDER)",
		"nulls": "select id, last_value(nullif(v % 3, 0)) ignore nulls over w a, lag(nullif(v % 3, 0)) ignore nulls over w b " +
			"from t window w as (partition by k order by ORDER)",
		"no key": "select id, lag(v) over (order by ORDER) a, max(v) over (order by ORDER rows 2 preceding) b from t",
		"pattern": "select * from t match_recognize (partition by k order by ORDER measures x.id as id, count(*) as n " +
			"pattern (x y+) define y as v > prev(v))",
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			r := rand.New(rand.NewPCG(1, 2))
			script := "create table t (id int, k int, v int, p as proctime()) with (connector = 'file', url = 't*.csv');" + outTable +
				"insert into out " + strings.ReplaceAll(query, "ORDER", "p")
			const runs = 4
			for i := range runs {
				text := "id,k,v\n"
				for id := range 40 {
					text += fmt.Sprintf("%d,%d,%d\n", 40*i+id, r.IntN(5), r.IntN(10))
				}
				write(t, fmt.Sprintf("t%d.csv", i), text)
				options := run.Options{Bucket: "state", Partitions: 2, UntilIdle: i < runs-1}
				if _, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil), options); err != nil {
					t.Fatal(err)
				}
			}
			want := answer(t, "create view t as select id::int, k::int, v::int from 't*.csv';"+strings.ReplaceAll(query, "ORDER", "id"))
			if got := answer(t, "select * from 'out/*.parquet'"); !slices.Equal(got, want) || len(want) < 20 {
				t.Errorf("got  %q\nwant %q", got, want)
			}
		})
	}
}

func TestTheOrderOfArrivalEndsAtAnotherKey(t *testing.T) {
	t.Chdir(t.TempDir())
	writeEvents(t, 1, "10:00,1", "10:01,3", "10:02,1")
	const first = "(select distinct on (id) * from events order by id, proctime())"
	const view = eventsTable + "create materialized view v as select distinct on (id % 2) id from " + first + " order by id % 2, "
	refusal(t, view+"proctime()", "or order them by the WATERMARK column")
	play(t, view+"at")
	expect(t, "v", "id", "1")
}

func TestTheOrderOfArrivalEndsAtTheWatermark(t *testing.T) {
	t.Chdir(t.TempDir())
	writeEvents(t, 1, "10:30,1", "10:00,3", "13:00,5")
	const insert = eventsTable + outTable + `insert into out select distinct on (k) k, id from
		(select *, id % 2 k, lag(id) over (partition by id % 2 order by at) l from events) where l is distinct from 0 order by k, `
	refusal(t, insert+"proctime()", "or order them by the WATERMARK column")
	play(t, insert+"at")
	expectOut(t, "id", "3")
}
