package inputs

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

const bucketFiles = 100

// distantInput returns the network in front of a bucket of small files, and the drivers that reach
// it.
func distantInput(t *testing.T) (*fault.Network, []objstore.Scheme) {
	network, store := fault.NewNetwork(fault.Fixed(25*time.Millisecond)), mem.New()
	for i := range bucketFiles {
		if err := store.Put(t.Context(), fmt.Sprintf("in/%03d.csv", i), fmt.Appendf(nil, "n\n%d\n", i)); err != nil {
			t.Fatal(err)
		}
	}
	open := func(context.Context, objstore.Location) (objstore.Bucket, error) { return network.Bucket(store), nil }
	return network, []objstore.Scheme{{Name: "far", Open: open}}
}

func copyFilesJob(out string) *sabot.Job {
	job := sabot.NewJob("meters")
	job.Source("in", file.Source{URL: "far://bucket/in/", Watch: time.Second}).Sink("out", file.Sink{URL: out})
	return job
}

func TestAJobReadsSmallObjectsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runtest.SkipToPresent()
		network, buckets := distantInput(t)
		o := run.Options{Store: mem.New(), Buckets: buckets, UntilIdle: true, Lanes: 2, Partitions: 8}
		if _, err := run.Run(t.Context(), copyFilesJob(t.TempDir()), o); err != nil {
			t.Fatal(err)
		}
		if s := network.Stats(); s.Reads() != bucketFiles || s.Trips > 9 {
			t.Errorf("%d reads in %d trips, want %d in at most 9", s.Reads(), s.Trips, bucketFiles)
		}
	})
}

func TestAClusterReadsABucketAndReportsItsOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runtest.SkipToPresent()
		network, buckets := distantInput(t)
		out := t.TempDir()
		c := runtest.NewCluster(t, func() *sabot.Job { return copyFilesJob(out) })
		c.Opt.Buckets, c.Opt.Checkpoint = buckets, time.Second
		coordinator := c.Coordinator()
		c.Worker("w0")
		c.Worker("w1")
		c.Wait(coordinator, "all files to be read", func(m *pb.Manifest) bool {
			ended := 0
			for _, s := range checkpoint.Splits(m) {
				if s.Ended {
					ended++
				}
			}
			return ended == bucketFiles
		})
		var ofWorkers []fault.Request // only the coordinator has to find out the versions
		for _, r := range network.Requests() {
			if r.Op == fault.GetRange {
				ofWorkers = append(ofWorkers, r)
			}
		}
		if reads, trips := len(ofWorkers), fault.Trips(ofWorkers); reads != bucketFiles || trips > 5 {
			t.Errorf("the workers read %d times in %d trips, want %d in at most 5", reads, trips, bucketFiles)
		}
		network.Cause(fault.Accident{Op: fault.List, Count: 1000, Mishap: fault.Throttled})
		tier.Wait(t, "the outage to be reported", func() bool {
			return strings.Contains(coordinator.Status(t.Context()), `source "in", as the coordinator sees it`)
		})
	})
}

func TestFailingReadsAreReportedAsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runtest.SkipToPresent()
		network, buckets := distantInput(t)
		network.Cause(fault.Accident{Op: fault.GetRange, Key: "050", Count: 16, Mishap: fault.Throttled})
		out := t.TempDir()
		c := runtest.NewCluster(t, func() *sabot.Job { return copyFilesJob(out) })
		c.Opt.Buckets, c.Opt.Checkpoint = buckets, time.Second
		coordinator := c.Coordinator()
		c.Worker("w0")
		isReported := func() bool {
			return strings.Contains(coordinator.Status(t.Context()), `source "in", as w0 sees it`)
		}
		tier.Wait(t, "the outage to be reported", isReported)
		c.Wait(coordinator, "all rows", func(m *pb.Manifest) bool { return checkpoint.RowsRead(m) == bucketFiles })
		recovered := time.Now() // in the bubble
		tier.Wait(t, "the outage to end", func() bool { return !isReported() })
		if after := time.Since(recovered); after > 3*time.Second {
			t.Errorf("the outage was reported for another %s, want it to end with the next report of the load", after)
		}
	})
}
