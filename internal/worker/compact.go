package worker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstore"
)

// compactor runs the compactions that the coordinator schedules and holds their results for the
// next report. It batches tasks to share requests, and has a separate queue for large tasks.
type compactor struct {
	manifest    func() *pb.Manifest // the latest committed one
	storage     *storage
	clock       clock.Clock
	log         *slog.Logger
	memory      *objstate.Memory // nil: unbounded
	guard       *memlimit.Guard  // may be nil
	lanes       int
	ttls        func(table string) []objstate.TTL
	notify      func() // called when there is something to report
	quick, long chan *pb.CompactionTask

	mu   sync.Mutex
	done []*compaction.Result
}

// gatherFor is the batching delay after the first task arrives.
const gatherFor = 10 * time.Millisecond

// maxTasks bounds each queue of tasks. It has room for two of the largest rounds of the coordinator.
const maxTasks = 1024

// offer queues a task, or fails it if the queue is full. The coordinator will reschedule it.
func (c *compactor) offer(t *pb.CompactionTask) {
	tasks := c.quick
	if compaction.IsLong(t) {
		tasks = c.long
	}
	select {
	case tasks <- t:
	default:
		c.add(compaction.Failed(t))
	}
}

// batchBytes is the input size at which a batch is full. A larger batch would save few requests, but
// delay its results and leave other runners idle.
const batchBytes = 64 << 20

// runnerMemory is the state budget that a worker needs for each runner. With less, outputs would be
// small, and the manifest large.
const runnerMemory = 256 << 20

// runners returns how many batches of each queue run at the same time.
func (c *compactor) runners() int {
	n := c.lanes
	if c.memory != nil {
		n = min(n, int(c.memory.Limit()/runnerMemory))
	}
	return max(1, n)
}

// serve runs the tasks of one queue until the context ends.
func (c *compactor) serve(ctx context.Context, tasks <-chan *pb.CompactionTask) {
	var running sync.WaitGroup
	defer running.Wait()
	idle := semaphore.NewWeighted(int64(c.runners()))
	for {
		select {
		case t := <-tasks:
			if c.clock.Sleep(ctx, gatherFor) != nil {
				return
			}
			for _, batch := range gather(t, tasks) {
				if idle.Acquire(ctx, 1) != nil {
					return
				}
				running.Go(func() {
					defer idle.Release(1)
					c.run(ctx, batch)
					c.notify()
				})
			}
		case <-ctx.Done():
			return
		}
	}
}

// gather drains the queue into batches by term and snapshot number, which determine object keys.
func gather(first *pb.CompactionTask, tasks <-chan *pb.CompactionTask) [][]*pb.CompactionTask {
	batches := [][]*pb.CompactionTask{{first}}
	bytes := compaction.InputBytes(first) // of the last batch
	for {
		select {
		case t := <-tasks:
			last := &batches[len(batches)-1]
			k := (*last)[0].Compaction
			bytes += compaction.InputBytes(t)
			if k.Term == t.Compaction.Term && k.Snapshot == t.Compaction.Snapshot && bytes <= batchBytes {
				*last = append(*last, t)
			} else {
				batches = append(batches, []*pb.CompactionTask{t})
				bytes = compaction.InputBytes(t)
			}
		default:
			return batches
		}
	}
}

func (c *compactor) run(ctx context.Context, batch []*pb.CompactionTask) {
	x := compaction.Runner{
		Paths:    c.storage.paths,
		Random:   func() string { return c.clock.Random(8) },
		Download: c.storage.download(c.storage.fetcher.Scan),
		Put: func(ctx context.Context, key string, body []byte) error {
			return c.storage.putPack(ctx, key, objstore.Pieces{body})
		},
		Delete: func(ctx context.Context, key string) {
			_ = c.storage.bucket.Delete(ctx, key) // if this fails, the next listing finds the object
		},
		TTLs:   c.ttls,
		Now:    func() base.Time { return base.TimeOf(c.clock.Now()) },
		Failed: func(t *pb.CompactionTask, err error) { c.failed(ctx, t, err) },

		Reserve: c.guard.Reserve,
	}
	if c.memory != nil {
		share := c.memory.Limit() / int64(c.runners())
		x.Output = min(max(share/16, 4<<20), 64<<20)
		x.Limit = max(3*x.Output, share/3)
	}
	c.add(x.Run(ctx, c.manifest(), batch)...)
}

// failed logs a task's error, unless an input merely expired or was replaced during the task.
func (c *compactor) failed(ctx context.Context, t *pb.CompactionTask, err error) {
	c.storage.forget(err, compaction.Inputs(t))
	if gone, ok := errors.AsType[*missingError](err); ok {
		err = c.storage.checkMissing(ctx, c.manifest(), gone, base.Damaged(err))
		if k := base.KindOf(err); k == base.Retry || k == base.Fenced {
			return
		}
	}
	if ctx.Err() == nil && c.guard.Exceeded() == nil { // the worker reports a lack of memory itself
		c.log.Warn("compaction failed", "table", t.Compaction.Inputs[0].Table, "error", err)
	}
}

// add keeps results for the next report.
func (c *compactor) add(done ...*compaction.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done = append(c.done, done...)
}

// report moves the results into r. Their object indexes start after the objects in p.
func (c *compactor) report(r *pb.Report, p *pack.Writer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	compaction.AddTo(r, len(p.Objects()), c.done)
	c.done = nil
}

// finished returns the number of finished tasks that wait for a report.
func (c *compactor) finished() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.done)
}
