package jobs_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// pagedJob is a job whose state exceeds the memory of its invocations.
type pagedJob struct {
	*remoteJob
	stored objstore.Bucket // the state, without the network
	random *rand.Rand
	files  int
	memory int64 // of an invocation
}

func newPagedJob(t *testing.T, script string) *pagedJob {
	j := &remoteJob{T: t, Network: fault.NewNetwork(fault.Fixed(10 * time.Millisecond)), script: script}
	j.buckets = map[string]objstore.Bucket{"in": mem.New()}
	return &pagedJob{remoteJob: j, stored: mem.New(), memory: 100 << 20, random: rand.New(rand.NewPCG(1, 2))}
}

// text returns a string that does not compress.
func (j *pagedJob) text() string {
	b := make([]byte, 400)
	for i := range b {
		b[i] = 'a' + byte(j.random.IntN(26))
	}
	return string(b)
}

// write adds a file with n lines.
func (j *pagedJob) write(table string, n int, line func(i int) string) {
	var body strings.Builder
	for i := range n {
		body.WriteString(line(i) + "\n")
	}
	j.files++
	name := fmt.Sprintf("%s/%04d.jsonl", table, j.files)
	if err := j.buckets["in"].Put(j.Context(), name, []byte(body.String())); err != nil {
		j.Fatal(err)
	}
}

// load processes the input without a memory limit.
func (j *pagedJob) load() {
	j.state = j.stored
	j.run()
}

// traffic measures the reads of an invocation from the objects with state.
type traffic struct {
	bytes, distinct int64
	requests, trips int
}

// invokeCold runs an invocation with an empty cache of the given size, or without one if that is
// negative.
func (j *pagedJob) invokeCold(cacheBytes int64, decide func(fault.Call) fault.Fault) (x traffic) {
	j.Reset()
	recorder := fault.Wrap(j.stored, decide)
	o := run.Options{Store: j.Bucket(recorder), Lanes: 1, Memory: j.memory, Notice: func(string) {},
		CacheDir: j.TempDir(), CacheSize: cacheBytes}
	if _, err := run.Invoke(j.context(), sqljob.Parse("shop.sql", j.script, nil), o); err != nil {
		j.Fatal(err)
	}
	reads := slices.DeleteFunc(recorder.Calls(), func(c fault.Call) bool { return c.Op != fault.GetRange })
	slices.SortFunc(reads, func(a, b fault.Call) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Offset, b.Offset))
	})
	ends := map[string]int64{}
	for _, c := range reads {
		end := max(ends[c.Key], c.Offset+c.Bytes)
		x.bytes += c.Bytes
		x.distinct += end - max(ends[c.Key], c.Offset)
		ends[c.Key] = end
	}
	x.requests, x.trips = len(reads), j.Stats().Trips
	return x
}

func (j *pagedJob) want(what string, x traffic, ratio float64, trips int) {
	j.Helper()
	text := fmt.Sprintf("%s: %d requests in %d trips read %d kB, of which %d kB are distinct",
		what, x.requests, x.trips, x.bytes>>10, x.distinct>>10)
	j.Log(text)
	if float64(x.bytes) > ratio*float64(x.distinct) || x.trips > trips || x.bytes == 0 {
		j.Errorf("want at most %d trips, and %v times the distinct bytes", trips, ratio)
	}
}

func (j *pagedJob) wantResult(query, want string) {
	j.Helper()
	db := session.Open(session.Options{Bucket: j.stored})
	defer db.Close()
	if got := runOnce(j.T, db.Session(), query); got != want {
		j.Errorf("%s gives %q, want %q", query, got, want)
	}
}

func TestFetchForChangingTables(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		const source = `with (connector = 'file', url = 'test://in/%s/*.jsonl', watch = '1m',
			order = 'name', debezium = true)`
		j := newPagedJob(t, fmt.Sprintf(`
			create table orders (id int primary key, customer int, amount int, note text) `+source+`;
			create table customers (id int primary key, region int, name text) `+source+`;
			create materialized view joined as select o.id, amount, note, region, name
				from orders o join customers c on c.id = customer;
			create materialized view totals as select customer, sum(amount) from orders group by 1;`,
			"orders", "customers"))
		const orders, customers = 40_000, 30_000
		amounts, regions := make([]int, orders), make([]int, orders)
		order := func(id int) string {
			customer := j.random.IntN(customers)
			amounts[id], regions[id] = j.random.IntN(100), customer%7
			return fmt.Sprintf(`{"op":"u","after":{"id":%d,"customer":%d,"amount":%d,"note":%q}}`,
				id, customer, amounts[id], j.text())
		}
		j.write("customers", customers, func(id int) string {
			return fmt.Sprintf(`{"op":"c","after":{"id":%d,"region":%d,"name":%q}}`, id, id%7, j.text())
		})
		j.write("orders", orders, order)
		j.load()
		update := func(rows int, cacheBytes int64, decide func(fault.Call) fault.Fault) traffic {
			j.write("orders", rows, func(int) string { return order(j.random.IntN(orders)) })
			return j.invokeCold(cacheBytes, decide)
		}
		j.want("100 rows", update(100, 128<<20, nil), 1.1, 20)
		j.want("2,000 rows, small cache", update(2000, 8<<20, nil), 1.1, 65)
		j.want("2,000 rows, no cache", update(2000, -1, nil), 1.1, 75)
		j.memory = 300 << 20 // the rows that wait must fit
		j.want("10,000 rows, small cache", update(10_000, 16<<20, nil), 1.1, 50)

		// Some prefetches fail, and the operators read these blocks by themselves.
		var reads atomic.Int64
		update(1000, 128<<20, func(c fault.Call) (f fault.Fault) {
			if c.Op == fault.GetRange && c.Bytes >= 256<<10 && reads.Add(1)%8 == 0 && reads.Load() < 30 {
				f.Before = base.WithKind(base.Retry, errors.New("broken by the test"))
			}
			return f
		})

		total, weighted := 0, 0
		for id, amount := range amounts {
			total, weighted = total+amount, weighted+amount*regions[id]
		}
		j.wantResult("select count(*), sum(amount * region) from shop.joined",
			fmt.Sprintf("count,sum\n%d,%d\n", orders, weighted))
		j.wantResult("select sum(sum) from shop.totals", fmt.Sprintf("sum\n%d\n", total))
	})
}

func TestFetchForWindows(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		j := newPagedJob(t, `
			create table events (k int, at timestamp, note text, watermark for at as at - interval '1 hour')
				with (connector = 'file', url = 'test://in/events/*.jsonl', watch = '1m', order = 'name');
			create materialized view hours with (emit = 'final') as select k, window_start, count(*), max(note)
				from tumble(events, '1 hour') group by k, window_start;`)
		const keys, updates = 40_000, 2000
		event := func(k int, at string) string {
			return fmt.Sprintf(`{"k":%d,"at":"1999-01-01 %s:00","note":%q}`, k, at, j.text())
		}
		j.write("events", keys, func(k int) string { return event(k, "00:30") })
		j.load()
		for _, cacheBytes := range []int64{128 << 20, 8 << 20, -1} {
			j.write("events", updates, func(int) string { return event(j.random.IntN(keys), "00:20") })
			j.want(fmt.Sprint("a cache of ", cacheBytes), j.invokeCold(cacheBytes, nil), 1.1, 35)
		}
		j.write("events", 1, func(int) string { return event(0, "05:00") })
		j.load()
		j.wantResult("select count(*), sum(count) from shop.hours",
			fmt.Sprintf("count,sum\n%d,%d\n", keys, keys+3*updates))
	})
}
