package fanout_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

const timeout = 15 * time.Minute

// faults replace a call of a task.
var faults = map[string]func(*rig, context.Context, []byte) ([]byte, error){
	"killed after an upload": func(r *rig, ctx context.Context, payload []byte) ([]byte, error) {
		ctx, kill := context.WithCancel(ctx)
		defer kill()
		o, killed := r.options, errors.New("killed")
		o.Store = fault.Wrap(r.bucket, func(c fault.Call) fault.Fault {
			if c.Op != fault.Put {
				return fault.Fault{}
			}
			time.AfterFunc(time.Millisecond, kill)
			return fault.Fault{After: killed, Kill: true}
		})
		_, _ = run.Task(ctx, r.job(), o, payload)
		return nil, killed
	},
	"throttled": func(*rig, context.Context, []byte) ([]byte, error) { return nil, run.ErrTaskThrottled },
	"duplicated": func(r *rig, ctx context.Context, payload []byte) ([]byte, error) {
		var twin sync.WaitGroup
		defer twin.Wait()
		twin.Go(func() { _, _ = r.task(ctx, payload) })
		return r.task(ctx, payload)
	},
	"timed out": func(r *rig, ctx context.Context, payload []byte) ([]byte, error) {
		_, _ = r.task(ctx, payload)
		return nil, run.ErrTaskExhausted
	},
	"never answers": func(r *rig, ctx context.Context, payload []byte) ([]byte, error) {
		_, _ = r.task(ctx, payload)
		<-ctx.Done()
		return nil, ctx.Err()
	},
}

// Faults hit tasks of different waves. The output is exact, and no garbage remains.
func TestFaultyTasks(t *testing.T) {
	tier.Integration(t)
	for job, w := range map[string]workload{"windows": windows, "changelog": changelog} {
		for name, faulty := range faults {
			t.Run(job+"/"+name, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					r := newRig(t, w)
					var calls atomic.Int64
					res := r.invoke(timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
						if n := calls.Add(1); n == 2 || n == 11 || (n == 24 && name != "timed out") {
							return faulty(r, ctx, payload)
						}
						return r.task(ctx, payload)
					})
					if res.End != run.InvocationIdle || res.RowsRead != 64_000 || calls.Load() < 36 {
						t.Errorf("after %d calls, the invocation ended with %#v", calls.Load(), res)
					}
					if res.TaskError != nil && name != "never answers" { // which makes tasks slower than one function
						t.Error(res.TaskError)
					}
					r.checkBucket()
					r.finish()
				})
			})
		}
	}
}

// One sink is locked until the other has all rows. Only one wave of tasks waits long for it.
func TestLockedSink(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, workload{})
		var slow, other atomic.Int64 // rows
		var seen sync.Map
		counting := func(rows *atomic.Int64, locks bool) connectors.Sink {
			return eager{callback.Committed(func(ctx context.Context, id connectors.OutputID, b []click) error {
				for locks && other.Load() < 64_000 {
					if err := clock.Real().Sleep(ctx, 100*time.Millisecond); err != nil {
						return err
					}
				}
				if _, repeated := seen.LoadOrStore(id.String(), true); !repeated {
					rows.Add(int64(len(b)))
				}
				return nil
			})}
		}
		r.define = func(job *sabot.Job) {
			rows := job.Source("clicks", r.input)
			rows.Sink("slow", counting(&slow, true))
			rows.Sink("other", counting(&other, false))
		}
		var waits atomic.Int64 // tasks that took long
		res := r.invoke(timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
			began := time.Now()
			reply, err := r.task(ctx, payload)
			if time.Since(began) > 30*time.Second {
				waits.Add(1)
			}
			return reply, err
		})
		if res.Tasks < 12 || waits.Load() > int64(r.options.MaxWorkers) {
			t.Errorf("%d of %d tasks waited for the sink", waits.Load(), res.Tasks)
		}
		if slow.Load() != 64_000 || other.Load() != 64_000 {
			t.Errorf("the sinks have %d and %d rows", slow.Load(), other.Load())
		}
		r.checkBucket()
	})
}

// Tasks compact, and may read a bounded job to its end.
func TestJobEndsInTasks(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, changelog)
		r.input.fixed, r.options.CatchUp = true, 1500*time.Millisecond
		compacted := false
		res := r.invoke(timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
			r.mu.Lock()
			m := r.manifest()
			compacted = compacted || (m.Epoch > 12 && len(m.Stages[0].Partitions[0].Refs) < 8)
			r.mu.Unlock()
			return r.task(ctx, payload)
		})
		if res.End != run.InvocationFinished || res.TaskError != nil || r.peak.Load() != 4 || !compacted {
			t.Errorf("%d tasks at once, compacted: %v; the invocation ended with %#v", r.peak.Load(), compacted, res)
		}
		r.checkBucket()
		r.finish()
	})
}

func TestConcurrencyOfOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, windows)
		var busy atomic.Bool
		res := r.invoke(timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
			if busy.Swap(true) {
				return nil, run.ErrTaskThrottled
			}
			defer busy.Store(false)
			return r.task(ctx, payload)
		})
		if res.End != run.InvocationIdle || res.Tasks < 12 {
			t.Errorf("the invocation ended with %#v", res)
		}
		r.finish()
	})
}

// If no task works, the invocation does the work itself and says why.
func TestBrokenTasks(t *testing.T) {
	tier.Integration(t)
	for want, task := range map[string]func(context.Context, []byte) ([]byte, error){
		"denied": func(context.Context, []byte) ([]byte, error) {
			return nil, sabot.WithKind(sabot.Invalid, errors.New("denied"))
		},
		"same program": func(context.Context, []byte) ([]byte, error) { return []byte(`{"why": "idle"}`), nil },
		"differs from the committed one": func(ctx context.Context, payload []byte) ([]byte, error) {
			other := newRig(t, changelog)
			return other.task(ctx, payload)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, windows)
			res := r.invoke(timeout, task)
			if res.End != run.InvocationIdle || !strings.Contains(fmt.Sprint(res.TaskError), want) {
				t.Errorf("the invocation ended with %#v, want an error with %q", res, want)
			}
			r.finish()
		})
	}
}

func TestStaysAlone(t *testing.T) {
	never := func(context.Context, []byte) ([]byte, error) {
		t.Error("the invocation has fanned out")
		return nil, sabot.WithKind(sabot.Invalid, errors.New("denied"))
	}
	// It can catch up in time, and sends the same requests as without tasks.
	synctest.Test(t, func(t *testing.T) {
		requests := func(task func(context.Context, []byte) ([]byte, error)) int {
			r := newRig(t, windows)
			counted := fault.Wrap(r.bucket, nil)
			r.input.rows, r.options.Store, r.options.Checkpoint = 1200, counted, time.Hour
			r.invoke(timeout, task)
			return len(counted.Calls())
		}
		if with, without := requests(never), requests(nil); with != without {
			t.Errorf("the invocation sent %d requests, and %d without tasks", with, without)
		}
	})
	// A source reads the messages of its event.
	synctest.Test(t, func(t *testing.T) {
		r, inbox := newRig(t, windows), &connectors.Inbox{}
		inbox.Subscribe()
		r.input.rows, r.options.InvokeTask = 3000, never
		if _, err := run.Invoke(connectors.WithInbox(t.Context(), inbox), r.job(), r.options); err != nil {
			t.Error(err)
		}
	})
}

// An invocation that cannot clear its backlog ends in time, and abandons no checkpoint.
func TestDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, windows)
		res := r.invoke(7*time.Second, r.task)
		if res.End != run.InvocationDeadline || res.TaskError != nil || res.RowsRead < 20_000 || res.LagRows == 0 {
			t.Errorf("the invocation ended with %#v", res)
		}
		r.checkBucket()
		r.finish()
	})
}

// An invocation dies while it has fanned out. An ordinary run continues the job, and then hands it
// back.
func TestMovesBetweenTasksAndProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, changelog)
		o, abort := r.options, make(chan struct{})
		var calls atomic.Int64
		o.Abort, o.InvokeTask = abort, func(ctx context.Context, payload []byte) ([]byte, error) {
			if calls.Add(1) == 18 {
				close(abort)
			}
			return r.task(ctx, payload)
		}
		_, err := run.Invoke(t.Context(), r.job(), o)
		if !errors.Is(err, run.ErrAborted) || len(r.manifest().Groups) != 12 {
			t.Fatalf("the invocation ended with %v and %d groups", err, len(r.manifest().Groups))
		}
		before := checkpoint.RowsRead(r.manifest())
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		res, err := run.Run(ctx, r.job(), r.options)
		if !errors.Is(err, context.DeadlineExceeded) || res.RowsRead <= before {
			t.Fatalf("after %d rows, the run ended with %#v, %v", before, res, err)
		}
		r.checkBucket()
		if res := r.invoke(timeout, r.task); res.Tasks == 0 || res.RowsRead != 64_000 {
			t.Errorf("the next invocation ended with %#v", res)
		}
		r.checkBucket()
		r.finish()
	})
}

// The schedule keeps firing during a fan-out. Taking over would discard the open checkpoint each
// time.
func TestLaterInvocationsYield(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, windows)
		r.options.Store = fault.Shared(r.bucket)
		var calls atomic.Int64
		res := r.invoke(timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
			if calls.Add(1)%10 == 0 {
				if later := r.invoke(timeout, r.task); later.End != run.InvocationBusy {
					t.Errorf("a later invocation ended with %#v", later)
				}
			}
			return r.task(ctx, payload)
		})
		if res.End != run.InvocationIdle || res.Tasks < 10 {
			t.Errorf("the first invocation ended with %#v", res)
		}
		r.finish()
	})
}

// Each task is shorter than the idle timeout, yet an empty partition must not hold the windows
// back. Tasks publish the results, and acknowledge that.
func TestStreamWithIdlePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, windows)
		r.input = clicks{splits: 4, rows: 24_000, open: &atomic.Bool{}} // The results trail by two rounds of tasks.
		r.input.open.Store(true)
		var published, listed int
		res := r.invoke(timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
			r.mu.Lock()
			published, listed = len(r.published), len(r.manifest().Outputs)
			r.mu.Unlock()
			return r.task(ctx, payload)
		})
		if res.End != run.InvocationIdle || res.Workers != 4 || res.TaskError != nil {
			t.Errorf("the invocation ended with %#v", res)
		}
		if published < 4 || listed > 8 {
			t.Errorf("before the last task, %d outputs were published and the manifest listed %d", published, listed)
		}
		r.input.open.Store(false)
		r.finish()
	})
}

// Each user's amounts wait for a processing-time timer. Timers become due between tasks, and in a
// task both before and after its barrier. A lost or repeated firing would change the totals.
func TestProcessingTimeTimers(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		var r *rig
		var firedInTasks atomic.Int64
		delay := func(p *sabot.Proc[int64, spending, spending]) {
			held := sabot.NewMap[int64, int64](p, "held") // by the time of the timer
			release := p.Timer("release", sabot.ByProcessingTime, func(at time.Time) error {
				if time.Now().Before(at) {
					t.Errorf("the timer for %s has fired early", at)
				}
				firedInTasks.Add(min(1, r.running.Load()))
				amount, ok := held.Get(at.UnixMilli())
				if !ok {
					t.Errorf("the timer for %s has fired twice", at)
				}
				held.Remove(at.UnixMilli())
				p.Emit(spending{p.Key(), amount})
				return nil
			})
			p.OnRow(func(s spending) error {
				at := time.Now().Add(time.Duration(s.Amount*s.Amount/2) * time.Millisecond).Truncate(time.Millisecond)
				amount, _ := held.Get(at.UnixMilli())
				held.Put(at.UnixMilli(), amount+s.Amount)
				release.Set(at)
				return nil
			})
		}
		r = newRig(t, workload{period: changelog.period, build: func(s *sabot.Stream) *sabot.Stream {
			return changelog.build(sabot.Process(s.KeyBy("user"), "delay", delay))
		}})
		r.input = clicks{splits: 4, rows: 10_000, open: &atomic.Bool{}}
		r.input.open.Store(true)
		r.options.Store = fault.Wrap(r.bucket, func(c fault.Call) fault.Fault {
			if c.Op != fault.Put {
				return fault.Fault{}
			}
			uploaded := make(chan struct{})
			time.AfterFunc(50*time.Millisecond, func() { close(uploaded) })
			return fault.Fault{Wait: uploaded}
		})
		var calls atomic.Int64
		res := r.invoke(timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
			if calls.Add(1)%3 == 0 {
				return faults["duplicated"](r, ctx, payload)
			}
			return r.task(ctx, payload)
		})
		if res.End != run.InvocationIdle || res.TaskError != nil || firedInTasks.Load() < 10_000 {
			t.Errorf("%d timers have fired in tasks, and the invocation ended with %#v", firedInTasks.Load(), res)
		}
		r.checkBucket()
		time.Sleep(5 * time.Second) // the end of input would drop pending timers
		r.invoke(timeout, r.task)
		r.input.open.Store(false)
		r.finish()
	})
}
