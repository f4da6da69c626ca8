package jobs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// smallCache is the size of a disk cache that holds only a fraction of the state, as on Lambda.
const smallCache = 8 << 20

// These operators read their ordered tables when they flush, and not when they get a batch.
func TestFetchForOrderedTables(t *testing.T) {
	tier.Integration(t)
	const rows, perKey, updates = 24_000, 3, 2500
	// Each view has one row for each key, whose column "top" is the greatest amount.
	for _, c := range []struct{ name, view string }{
		{"over", `select top, note from (select note, amount as top,
			lead(id) over (partition by k order by amount, id) as next from t) where next is null`},
		{"match", `select * from t match_recognize (partition by k order by id
			measures max(amount) as top, last(note) as note pattern (a+) define a as amount >= 0)`},
		{"top", `select amount as top, note from (select *,
			row_number() over (partition by k order by amount desc, id) as place from t) where place = 1`},
		{"ties", `select amount as top, note from (select *,
			rank() over (partition by k order by amount desc, id) as place from t) where place = 1`},
		{"max", "select k, max(amount) as top, max(note) as note from t group by k"},
		{"percentile", `select k, percentile_disc(1) within group (order by amount) as top,
			percentile_disc(0.5) within group (order by note) as note from t group by k`},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newPagedJob(t, `
					create table t (id int primary key, k int, amount int, note text) with (connector = 'file',
						url = 'test://in/t/*.jsonl', watch = '1m', order = 'name', debezium = true);
					create materialized view v as `+c.view)
				amounts := make([]int, rows)
				row := func(id int) string {
					amounts[id] = j.random.IntN(1000)
					return fmt.Sprintf(`{"op":"u","after":{"id":%d,"k":%d,"amount":%d,"note":%q}}`,
						id, id/perKey, amounts[id], j.text())
				}
				j.write("t", rows, row)
				j.load()
				update := func(cacheBytes int64) traffic {
					j.write("t", updates, func(int) string { return row(j.random.IntN(rows)) })
					return j.invokeCold(cacheBytes, nil)
				}
				j.want("small cache", update(smallCache), 1.1, 45)
				// Without a cache, each step reads its own blocks, but no key takes a request of its own.
				j.want("no cache", update(-1), 6, 250)
				sum := 0
				for key := range slices.Chunk(amounts, perKey) {
					sum += slices.Max(key)
				}
				j.wantResult("select count(*), sum(top) from shop.v", fmt.Sprintf("count,sum\n%d,%d\n", rows/perKey, sum))
			})
		})
	}
}

// These operators read their state when a watermark passes the rows, or when their panes are full.
func TestFetchAtWatermarks(t *testing.T) {
	tier.Integration(t)
	const keys, updates = 24_000, 6000
	// In each view, the column "n" adds up to the number of events.
	for _, c := range []struct{ name, view string }{
		{"over", "select 1 as n, lag(note) over (partition by k order by at) from events"},
		{"match", `select * from events match_recognize (partition by k order by at
			measures count(*) as n, last(note) as note pattern (a+) within interval '1 day' define a as k >= 0)`},
		{"as of", `select 1 as n, v.note from events e asof join (select * from events where k >= 0) v
			on e.k = v.k and e.at >= v.at`},
		{"panes", `select k, window_start, count(*) * 0.5 as n, max(note) from hop(events, '1 day', '2 days')
			group by k, window_start`},
		{"sessions", `select k, window_start, count(*) as n, max(note) from session(events, '1 day', partition => k)
			group by k, window_start`},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newPagedJob(t, `
					create table events (k int, at timestamp, note text, watermark for at as at - interval '1 minute')
						with (connector = 'file', url = 'test://in/events/*.jsonl', watch = '1m', order = 'name');
					create materialized view v with (emit = 'final') as `+c.view)
				event := func(k int, at string) string {
					return fmt.Sprintf(`{"k":%d,"at":"1999-01-%s","note":%q}`, k, at, j.text())
				}
				// The last event of each file moves the watermark past the others.
				write := func(hour int, keys []int) {
					j.write("events", len(keys)+1, func(i int) string {
						if i == len(keys) {
							return event(0, fmt.Sprintf("01 %02d:59:00", hour))
						}
						return event(keys[i], fmt.Sprintf("01 %02d:00:%02d.%06d", hour, i/1000, i%1000*1000))
					})
				}
				write(0, j.random.Perm(keys))
				j.load()
				write(1, j.random.Perm(keys)[:updates])
				// Each input makes one pass over the state. The self-join's inputs share a pass only if
				// the first has all its rows by the time that the watermark of the second arrives.
				inputs := float64(strings.Count(c.view, "events"))
				j.want("small cache", j.invokeCold(smallCache, nil), 1.1*inputs, 60)
				j.write("events", 1, func(int) string { return event(0, "07 00:00:00") })
				j.load()
				j.wantResult("select sum(n)::int from shop.v", fmt.Sprintf("sum\n%d\n", keys+updates+2))
			})
		})
	}
}
