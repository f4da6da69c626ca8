package worker

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/worker/compaction"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstate"
)

// compactor runs the merges that the coordinator schedules, and keeps the results for the next
// report. Tasks that arrive together run together: they read each object once, and share the
// objects that they write. Long tasks have a goroutine of their own, so that short ones need not
// wait for them.
type compactor struct {
	ledger      *checkpoint.Ledger
	manifest    func() *pb.Manifest // the latest committed one
	storage     *storage
	clock       clock.Clock
	log         *slog.Logger
	memory      *objstate.Memory // nil: unbounded
	ttls        func(table string) []objstate.TTL
	notify      func() // called when there is something to report
	quick, long chan *pb.CompactionTask

	mu   sync.Mutex
	done []*compaction.Result
}

// gatherFor is how long the compactor waits for more tasks after the first one of a batch.
const gatherFor = 10 * time.Millisecond

// maxTasks bounds each queue of tasks.
const maxTasks = 128

// offer queues a task. If the queue is full, the task fails. The inputs of failed tasks stay as they are, and the
// coordinator schedules another merge later.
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

// serve runs the tasks of one queue until the context ends.
func (c *compactor) serve(ctx context.Context, tasks <-chan *pb.CompactionTask) {
	for {
		select {
		case t := <-tasks:
			if c.clock.Sleep(ctx, gatherFor) != nil {
				return
			}
			for _, batch := range gather(t, tasks) {
				if term, _ := c.ledger.Fence(); batch[0].Compaction.Term != term {
					continue
				}
				c.run(ctx, batch)
				c.notify()
			}
		case <-ctx.Done():
			return
		}
	}
}

// gather returns first and the tasks in the queue, in batches with the same term and snapshot. Both are
// part of the names of the objects that a batch writes.
func gather(first *pb.CompactionTask, tasks <-chan *pb.CompactionTask) [][]*pb.CompactionTask {
	batches := [][]*pb.CompactionTask{{first}}
	for {
		select {
		case t := <-tasks:
			last := &batches[len(batches)-1]
			if k := (*last)[0].Compaction; k.Term == t.Compaction.Term && k.Snapshot == t.Compaction.Snapshot {
				*last = append(*last, t)
			} else {
				batches = append(batches, []*pb.CompactionTask{t})
			}
		default:
			return batches
		}
	}
}

// run runs a batch of tasks. Tasks whose inputs the current manifest no longer names are dropped before
// they read anything.
func (c *compactor) run(ctx context.Context, batch []*pb.CompactionTask) {
	x := compaction.Runner{
		Paths:  c.storage.paths,
		Random: func() string { return c.clock.Random(8) },
		Fetch:  c.storage.scan(ctx),
		Put:    c.storage.put,
		Delete: func(ctx context.Context, key string) {
			_ = c.storage.bucket.Delete(ctx, key) // if this fails, the next listing finds the object
		},
		Output: c.outputBytes(),
		TTLs:   c.ttls,
		Now:    func() base.Time { return base.TimeOf(c.clock.Now()) },
		Failed: func(t *pb.CompactionTask, err error) { c.failed(ctx, t, err) },
	}
	if c.memory != nil {
		x.Limit = max(3*x.Output, c.memory.Limit()/3)
	}
	c.add(x.Run(ctx, c.manifest(), batch)...)
}

// failed logs why a task has failed. A missing input is normal if the latest manifest does not name it either: it has
// expired or been replaced while the task was running.
func (c *compactor) failed(ctx context.Context, t *pb.CompactionTask, err error) {
	c.storage.forget(err, compaction.Inputs(t))
	var gone *missingError
	if errors.As(err, &gone) {
		err = c.storage.checkMissing(ctx, c.manifest(), gone, base.WithKind(base.Corrupt, err))
		if k := base.KindOf(err); k == base.Retry || k == base.Fenced {
			return
		}
	}
	if ctx.Err() == nil && !errors.Is(err, objstate.ErrLargeKey) {
		c.log.Warn("compaction failed", "table", t.Compaction.Inputs[0].Table, "error", err)
	}
}

// add keeps results for the next report.
func (c *compactor) add(done ...*compaction.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done = append(c.done, done...)
}

// outputBytes returns the size at which an output is full, or 0 for the default. Outputs are
// written from memory, so they are smaller if memory is bounded.
func (c *compactor) outputBytes() int64 {
	if c.memory == nil {
		return 0
	}
	return min(max(c.memory.Limit()/16, 4<<20), 64<<20)
}

// report moves the finished tasks into r. Their objects follow those of p.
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
