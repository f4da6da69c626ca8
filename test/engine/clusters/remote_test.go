package clusters

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/s3test"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// Compactions and lanes read what the worker has uploaded from its disk cache.
func TestOwnPacksAreNotDownloaded(t *testing.T) {
	l := runtest.NewLedger(t)
	var st fetch.Stats
	_, err := run.Run(t.Context(), meterJob(l), run.Options{
		Store:      fault.NewNetwork(fault.Model{}).Bucket(mem.New()),
		Checkpoint: 5 * time.Millisecond,
		Rate:       40_000,
		CacheDir:   t.TempDir(),
		CacheSize:  64 << 20,
		Probes:     node.Probes{OnFetched: func(s fetch.Stats) { st = s }},
	})
	if err != nil {
		t.Fatal(err)
	}
	l.Check()
	if st.Hits == 0 || st.Gets != 0 {
		t.Errorf("got %+v, want hits and no GETs", st)
	}
}

// silentMeters is the source of the meters job, without any new rows.
type silentMeters struct{ runtest.Metering }

func (s silentMeters) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	r, err := s.Metering.Open(ctx, req)
	return silentReader{r}, err
}

type silentReader struct{ connectors.Reader }

func (silentReader) Read(ctx context.Context) (connectors.Chunk, error) {
	<-ctx.Done()
	return connectors.Chunk{}, ctx.Err()
}

func TestALongRunningWorkerWarmsItsCache(t *testing.T) {
	b := stopMeters(t)
	store := checkpoint.Store{Bucket: b.bucket, Paths: checkpoint.NewPaths("meters"), Clock: clock.Real()}
	manifest, _, err := store.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	cold := map[string]bool{}
	for _, stage := range manifest.Stages {
		for _, p := range stage.Partitions {
			for _, r := range p.Refs {
				cold[manifest.Objects[r.Object].Key] = true
			}
		}
	}
	if len(cold) == 0 {
		t.Fatal("the job has no state")
	}
	network := fault.NewNetwork(fault.Model{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		o := run.Options{Store: network.Bucket(b.bucket), CacheDir: t.TempDir(), CacheSize: 32 << 20}
		_, err := run.Run(ctx, meterJobFrom(b.ledger, silentMeters{}), o)
		ended <- err
	}()
	tier.Wait(t, "the download of all state", func() bool {
		for _, r := range network.Requests() {
			if r.Op == fault.GetRange {
				delete(cold, r.Key)
			}
		}
		return len(cold) == 0
	})
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the job ended with %v", err)
	}
}

func TestResultsAreExactIfHalfOfAllRequestsFail(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	server, l := s3test.Start(t, fault.Model{Throttled: 0.5}), runtest.NewLedger(t)
	server.Cause(fault.Accident{Op: fault.PutIf, Key: "CURRENT", Skip: 1, Count: 1, Mishap: fault.Unanswered})
	server.Cause(fault.Accident{Op: fault.Put, Key: "packs/", Count: 1, Mishap: fault.Unanswered})
	o := run.Options{Bucket: server.URL(""), Checkpoint: 50 * time.Millisecond, Rate: 12_000, CacheSize: -1}
	if res, err := run.Run(t.Context(), meterJob(l), o); err != nil || !res.Finished {
		t.Fatalf("the job ended with %+v, %v", res, err)
	}
	l.Check()
	unanswered := 0
	for _, r := range server.Requests() {
		if r.Mishap == fault.Unanswered && strings.Contains(r.Key, "meters/") {
			unanswered++
		}
	}
	if unanswered != 2 {
		t.Errorf("%d requests were not answered, want 2", unanswered)
	}
}
