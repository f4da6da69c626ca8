package node

import (
	"context"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/storage/diskcache"
	"github.com/sabot-stream/sabot/internal/storage/fetch"
	"github.com/sabot-stream/sabot/internal/worker"
)

// executor creates the workers of a process, and reads their state from the bucket.
type executor struct {
	Execution
	host  *host
	cache *diskcache.Cache // may be nil
	fetch *fetch.Fetcher
}

// newExecutor applies the memory limit and opens the disk cache. The caller must close the
// executor.
func newExecutor(h *host, settings Execution) *executor {
	warnOfLowMemory(h.Process, settings.Memory)
	limitMemory(settings.Memory, h.Dedicated)
	e := &executor{Execution: settings, host: h, cache: openCache(h.Process, settings, h.store.Bucket)}
	e.fetch = fetch.New(h.store.Bucket, fetch.Options{
		Cache:     e.cache,
		LimitGaps: true,
		ReadAhead: readAheadMemory(settings.Memory),
		Clock:     h.Clock,
	})
	h.store.KeepPack = e.fetch.Keep
	if metrics := h.observer.metrics; metrics != nil {
		metrics.RegisterFetch(e.fetch.Stats)
	}
	return e
}

func (e *executor) close() {
	e.fetch.Close()
	if e.OnFetched != nil {
		e.OnFetched(e.fetch.Stats())
	}
	if e.cache != nil {
		if err := e.cache.Close(); err != nil {
			e.host.Log.Warn("close the disk cache", "error", err)
		}
	}
}

// newWorker creates the worker of this process. c has the settings that depend on the role.
func (e *executor) newWorker(c worker.Config, graph *planner.Graph) *worker.Worker {
	h := e.host
	c.Graph = graph
	c.DeadLetters = h.program.DeadLetters
	c.Bucket, c.Paths, c.Fetch = h.store.Bucket, h.store.Paths, e.fetch
	c.Clock, c.Log = h.Clock, h.Log
	c.Lanes, c.Rate = e.Lanes, e.Rate
	c.FailOnBad = e.FailOnBadRecord
	c.Memory, c.Guard = stateMemory(e.Memory), memoryGuard(e.Memory, h.Dedicated)
	c.Observe, c.OnState = e.snapshotObserver(), e.OnState
	c.CanSetAside = func(ctx context.Context, rejections []*pb.Rejection) bool {
		// The worker of a cluster has only its own part of the manifest. After an error, it asks again.
		manifest, _, err := h.store.Read(ctx)
		containment := startup.Containment{Plan: graph.Plan, NoSelfHealing: e.NoSelfHealing}
		return err == nil && containment.CanSetAside(manifest, rejections)
	}
	c.Outage = h.activity.watch.Outage
	w := worker.New(c)
	h.activity.worker.Store(w)
	h.activity.started.Store(true)
	return w
}

// openGraph returns the committed graph for the worker with the given name.
func (e *executor) openGraph(name string, manifest *pb.Manifest) (*planner.Graph, error) {
	graph, err := e.host.Job.Open(manifest)
	if base.KindOf(err) == base.Invalid {
		return nil, &graphMismatchError{fmt.Errorf("the graph of worker %q differs from the committed one: %w; start it "+
			"with the same program and parameters as the coordinator", name, err)}
	}
	return graph, err
}

// graphMismatchError reports that a worker's graph differs from the committed graph. It is
// transient during an upgrade.
type graphMismatchError struct{ error }

func (e *graphMismatchError) Unwrap() error { return e.error }

// snapshotObserver returns the callback for snapshot phase durations, or nil if none is needed.
func (e *executor) snapshotObserver() func(worker.SnapshotPhase, time.Duration) {
	metrics := e.host.observer.metrics
	if metrics == nil && e.OnSnapshot == nil {
		return nil
	}
	return func(p worker.SnapshotPhase, took time.Duration) {
		if metrics != nil {
			metrics.ObserveSnapshot(string(p), took)
		}
		if e.OnSnapshot != nil {
			e.OnSnapshot(string(p), took)
		}
	}
}
