package work

import (
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// The dimension of a delta join arrives after its facts, which do not fit into memory. Each shop then finds its sales
// in an index, and looks up each of them. Unless that happens in the order of their hashes, each step of these
// lookups reads the whole table.
//
// The test has a bound instead of a recorded count, because the scheduler decides where a lane ends a step.
func TestAPagedJoinReadsItsTablesInFewPasses(t *testing.T) {
	tier.Full(t) // make test-work runs it on every change
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		bucket := fault.Wrap(mem.New(), nil)
		o := run.Options{Store: bucket, Lanes: 1, CacheSize: -1, FailOnBadRecord: true}
		j := start(t, o, `select a.area a, b.area b, sum(cents) from sales
			join shops a on a.id = shop join shops b on b.id = cents group by 1, 2`)
		const sales, shops = 60_000, 1000
		j.upsert("sales", 0, sales, func(id int) string { return sale(7*id%shops, id/60) })
		j.stop()
		j.options.Memory = 16 << 20
		j.resume()

		earlierCalls := len(bucket.Calls())
		j.upsert("shops", 0, shops, shop)
		var read int64
		for _, c := range bucket.Calls()[earlierCalls:] {
			if c.Op == fault.GetRange {
				read += c.Bytes
			}
		}
		t.Logf("the join has read %d bytes", read)
		// It reads about 35 MB, and ten times as much if its steps overlap. If the tables were resident,
		// it would read each of them once, and the test would prove nothing.
		const least, most = 10 << 20, 60 << 20
		if read < least || read > most {
			t.Errorf("the join has read %d bytes, want between %d and %d", read, least, most)
		}
	})
}
