package fanout_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// counter is the destination of a sink that counts its rows exactly once.
type counter struct {
	rows     atomic.Int64
	isBroken atomic.Bool
	seen     sync.Map
}

func (c *counter) sink() connectors.Sink {
	return eager{callback.Committed(func(_ context.Context, id connectors.OutputID, rows []click) error {
		if c.isBroken.Load() {
			return errors.New("no, thanks")
		}
		if _, repeated := c.seen.LoadOrStore(id.String(), true); !repeated {
			c.rows.Add(int64(len(rows)))
		}
		return nil
	})}
}

// Each group spends its patience on the sink once, and that wait does not count against the tasks.
func TestASinkFailsAloneInTasks(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, workload{})
		var broken, other counter
		broken.isBroken.Store(true)
		r.define = func(job *sabot.Job) {
			rows := job.Source("clicks", r.input)
			rows.Sink("broken", broken.sink())
			rows.Sink("other", other.sink())
		}
		var waits atomic.Int64 // tasks that took long
		res := r.invoke(timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
			began := time.Now()
			reply, err := r.task(ctx, payload)
			if time.Since(began) >= connectors.Patience {
				waits.Add(1)
			}
			return reply, err
		})
		if res.Tasks < 12 || res.TaskError != nil || waits.Load() > int64(r.options.MaxWorkers) {
			t.Errorf("%d of %d tasks waited for the sink, with the error %v", waits.Load(), res.Tasks, res.TaskError)
		}
		if !strings.Contains(res.FailedResults["broken"], "no, thanks") || other.rows.Load() != 64_000 {
			t.Errorf("the other sink has %d rows, and the failed results are %v", other.rows.Load(), res.FailedResults)
		}
		broken.isBroken.Store(false)
		if res = r.invoke(timeout, r.task); res.FailedResults != nil || broken.rows.Load() != 64_000 {
			t.Errorf("the repaired sink has %d rows, and the failed results are %v", broken.rows.Load(), res.FailedResults)
		}
		r.checkBucket()
	})
}

// The function is two shuffles away from the source, and a task is killed during the replay.
func TestTasksReplayFailedCalls(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, workload{})
		r.input.open, r.options.MaxBad = new(atomic.Bool), 1
		r.input.open.Store(true)
		var out counter
		var isFixed atomic.Bool
		var replayedByTasks atomic.Int64
		fails := func(c click) bool { return c.Amount == 0 && c.At.Before(r.input.at(0, 8000).At) }
		pass := func(p *sabot.Proc[int64, click, click]) {
			p.OnRow(func(c click) error { p.Emit(c); return nil })
		}
		picky := func(p *sabot.Proc[int64, click, click]) {
			p.OnRow(func(c click) error {
				if !fails(c) {
					p.Emit(c)
					return nil
				}
				if !isFixed.Load() {
					return errors.New("no, thanks")
				}
				if r.running.Load() > 0 {
					replayedByTasks.Add(1)
				}
				p.Emit(c)
				return nil
			})
		}
		r.define = func(job *sabot.Job) {
			rows := sabot.Process(job.Source("clicks", r.input).KeyBy("amount"), "pass", pass)
			sabot.Process(rows.KeyBy("user"), "picky", picky).Sink("out", out.sink())
		}
		r.invoke(timeout, r.task)
		dead := r.manifest().Dead
		if dead == 0 || out.rows.Load() != 64_000-dead {
			t.Fatalf("the sink has %d rows, and %d are dead", out.rows.Load(), dead)
		}

		isFixed.Store(true)
		r.input.rows *= 2 // a backlog, so that the next invocation calls tasks too
		var calls atomic.Int64
		res := r.invoke(timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
			switch calls.Add(1) {
			case 1:
				if _, err := (deadletter.Store{Bucket: r.bucket, Manifest: r.manifest()}).Submit(ctx); err != nil {
					t.Error(err)
				}
			case 6:
				return faults["killed after an upload"](r, ctx, payload)
			}
			return r.task(ctx, payload)
		})
		accepted := r.manifest().Replay.GetAccepted()
		if accepted != dead || replayedByTasks.Load() < dead || out.rows.Load() != res.RowsRead {
			t.Errorf("%d of %d letters are accepted, %d by tasks, and the sink has %d of %d rows",
				accepted, dead, replayedByTasks.Load(), out.rows.Load(), res.RowsRead)
		}
		r.checkBucket()
	})
}
