package jobs_test

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// link is a query over R whose result again has the columns k, at and v, and an event time near at.
type link struct {
	query string
	// waits is set if it takes each row only when the watermark has passed it, even in a view that emits early.
	waits bool
	// readsFinalRows is set if it needs append-only input, so that the links before it wait.
	readsFinalRows bool
}

const nearby = " b.k = r.k and b.at between r.at - interval '10 seconds' and r.at + interval '25 seconds'"

var links = []link{
	{query: "select k, window_start as at, sum(v)::int v from tumble(R, at, '30 seconds') group by k, window_start"},
	{query: "select k, window_end as at, count(distinct v % 4)::int v from hop(R, at, '20 seconds', '1 minute') group by 1, 2"},
	{query: "select k % 2 k, window_end as at, sum(v)::int v from hop(R, at, '30 seconds', '90 seconds') group by 1, 2"},
	{query: "select k, window_end as at, max(v) v from cumulate(R, at, '20 seconds', '1 minute') group by 1, 2"},
	{query: "select k, window_end as at, sum(v)::int v from session(R, at, '15 seconds', partition => k) group by 1, 2",
		readsFinalRows: true},
	{query: "select k, date_trunc('minute', window_start) as at, min(v) v from tumble(R, at, '20 seconds') group by 1, 2"},
	{query: "select k, at, v from tumble(R, at, '1 minute') " +
		"qualify row_number() over (partition by window_start order by v, k, at) <= 3"},
	{query: "select k, at, sum(v) over (partition by window_end)::int v from tumble(R, at, '40 seconds')"},
	{query: "select k, at, rank() over (partition by k, window_end order by v)::int v from tumble(R, at, '1 minute')"},
	{query: "select distinct k, window_start as at, v % 3 v from tumble(R, at, '1 minute')"},
	{query: "select r.k, r.at, r.v + b.v v from R r join b on" + nearby},
	{query: "select r.k, r.at, coalesce(b.v, -r.v) v from R r left join b on b.v % 3 = 0 and" + nearby},
	{query: "select r.k, b.at, coalesce(r.v, 0) + b.v v from b left join R r on" + nearby},
	{query: "select * from R r where exists (select from b where v % 2 = 0 and" + nearby + ")"},
	{query: "select * from R r where not exists (select from b where v % 3 = 0 and" + nearby + ")"},
	{query: "select k, window_start as at, r.v + coalesce(b.v, 0) v from tumble(R, at, '20 seconds') r " +
		"left join tumble(b, '20 seconds') b using (k, window_start)"},
	{query: "select r.k, r.at, r.v - b.v v from R r join b on r.v % 9 = b.v % 9 and r.k = b.k " +
		"and date_trunc('minute', r.at) = date_trunc('minute', b.at)"},
	{query: "select k, at, v from R union all select k, at, v from b where v % 4 = 0"},
	{query: "select k, at, sum(v) over (partition by k order by at range interval '1 minute' preceding)::int v from R",
		waits: true},
	{query: "select k, at, v from R qualify row_number() over (partition by v % 20 order by at, v, k) <= 2", waits: true},
	{query: "select r.k, r.at, r.v + b.v v from R r asof join b on r.k = b.k and r.at >= b.at", waits: true},
}

// randomChain returns a query of up to three links over the table a, and whether an early view of it waits.
func randomChain(r *rand.Rand, first link) (query string, waits bool) {
	query, waits = strings.ReplaceAll(first.query, "R", "a"), first.waits
	for range r.IntN(3) {
		next := links[r.IntN(len(links))]
		query = strings.ReplaceAll(next.query, "R", "("+query+")")
		waits = waits || next.waits || next.readsFinalRows
	}
	return query, waits
}

// writeRound adds two minutes of rows to a table, in random order and in two files. Rows of consecutive rounds overlap
// by less than the delay of the watermark.
func writeRound(t *testing.T, r *rand.Rand, table string, round int) {
	start := time.Date(2026, 1, 1, 0, 2*round, -15, 0, time.UTC)
	for part := range 2 {
		text := "k,at,v\n"
		for range 12 {
			at := start.Add(time.Duration(r.IntN(27)) * 5 * time.Second)
			text += fmt.Sprintf("%d,%s,%d\n", r.IntN(3), at.Format(time.DateTime), r.IntN(100))
		}
		write(t, fmt.Sprintf("%s/%d-%d.csv", table, round, part), text)
	}
}

// crash runs a job slowly, and kills it in the given phase of its snapshots, unless it has caught up by then.
func crash(t *testing.T, script string, phase int64) {
	abort, phases := make(chan struct{}), new(atomic.Int64)
	options := run.Options{Bucket: "state", Partitions: 2, UntilIdle: true, TakeOver: true, Log: slog.New(slog.DiscardHandler)}
	options.Rate, options.Checkpoint, options.Abort = 400, 20*time.Millisecond, abort
	options.OnSnapshot = func(string, time.Duration) {
		if phases.Add(1) == phase {
			close(abort)
		}
	}
	if _, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil), options); err != nil && !errors.Is(err, run.ErrAborted) {
		t.Fatal(err)
	}
}

// An early view equals its query after each run. In the end, so do a final view, and a final view of the early one.
func TestRandomChainsOfTimeOperators(t *testing.T) {
	tier.Integration(t)
	for seed := range optest.Seeds(3 * len(links)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Chdir(t.TempDir())
			r := rand.New(rand.NewPCG(seed, 67))
			query, waits := randomChain(r, links[seed%uint64(len(links))])
			t.Log(query)
			var sources, tables string
			for _, name := range []string{"a", "b"} {
				if err := os.Mkdir(name, 0o700); err != nil {
					t.Fatal(err)
				}
				sources += fmt.Sprintf(`create table %s (k int, at timestamp, v int, watermark for at as at - interval '20 seconds')
					with (connector = 'file', url = '%[1]s/*.csv');`, name)
				tables += fmt.Sprintf("create table %s as select k::int, at::timestamp, v::int from '%[1]s/*.csv';", name)
			}
			query = "select concat_ws('/', k, extract(epoch from at)::bigint % 10000, v) line from (" + query + ")"
			script := sources + "create materialized view early as " + query + ";" +
				"create materialized view final with (emit = 'final') as " + query + ";" +
				"create materialized view follower with (emit = 'final') as select * from early"
			const rounds = 4
			for round := range rounds {
				writeRound(t, r, "a", round)
				writeRound(t, r, "b", round)
				isLast := round == rounds-1
				if seed%2 == 1 {
					crash(t, script, 1+r.Int64N(12))
				}
				options := run.Options{Bucket: "state", Partitions: 2, UntilIdle: !isLast, TakeOver: true,
					Log: slog.New(slog.DiscardHandler)}
				if _, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil), options); err != nil {
					t.Fatal(err)
				}
				want := linesOf(answer(t, tables+query))
				if isLast || !waits {
					expect(t, "early", "line", want)
				}
				if isLast {
					expect(t, "final", "line", want)
					expect(t, "follower", "line", want)
				}
			}
		})
	}
}

// linesOf returns a sorted answer with the column line in the form that expect takes. Its header sorts last.
func linesOf(answer []string) string {
	return strings.Join(strings.Fields(strings.Join(answer[:len(answer)-1], "")), " ")
}
