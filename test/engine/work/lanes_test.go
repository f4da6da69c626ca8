package work

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// The lanes that read do the work of a sum with one group, and not the lane that owns the group. A
// single reader keeps none of that work.
func TestBusyLanesPreAggregate(t *testing.T) {
	tier.Full(t)
	const lanes, rows = 32, 4_000_000
	for _, splits := range []int{lanes, 1} {
		job := sabot.NewJob("sum")
		job.Source("rows", datagen.Source{Rows: rows, Splits: splits, Keys: 1}).
			KeyBy("key").Aggregate("sum", sabot.Sum("value").As("value")).View("total")
		bucket := mem.New()
		o := run.Options{Store: bucket, Lanes: lanes, Checkpoint: time.Hour, CacheSize: -1}
		if _, err := run.Run(t.Context(), job, o); err != nil {
			t.Fatal(err)
		}
		store := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("sum"), Clock: clock.Real()}
		manifest, _, err := store.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var arrived int64
		for _, op := range manifest.Operators {
			if op.Name == "sum" {
				arrived = op.RowsIn
			}
		}
		if (arrived < rows/5) != (splits > 1) {
			t.Errorf("with %d splits, the lane of the sum got %d of %d rows", splits, arrived, rows)
		}
	}
}
