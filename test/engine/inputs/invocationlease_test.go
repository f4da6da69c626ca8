package inputs

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/storage/lease"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// function invokes a job whose input takes a minute to read. It is also the source of that job.
type function struct {
	days
	t        *testing.T
	bucket   objstore.Bucket
	output   string
	latency  time.Duration // of Describe
	running  sync.WaitGroup
	contacts atomic.Int64
	isDown   atomic.Bool
}

const functionRows = 60

func withFunction(t *testing.T, test func(*testing.T, *function)) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		f := &function{t: t, bucket: fault.Shared(mem.New()), output: t.TempDir(), days: days{nil}}
		for i := range int64(functionRows) {
			f.days[0] = append(f.days[0], runtest.Measure{At: time.Unix(i, 0), Meter: "a", Value: 1})
		}
		defer f.running.Wait()
		test(t, f)
	})
}

func (f *function) Describe(ctx context.Context, r connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	f.contacts.Add(1)
	if err := clock.Real().Sleep(ctx, f.latency); err != nil {
		return nil, nil, err
	}
	return f.days.Describe(ctx, r)
}

func (f *function) Open(ctx context.Context, r connectors.OpenRequest) (connectors.Reader, error) {
	if f.isDown.Load() {
		return nil, sabot.WithKind(sabot.Retry, errors.New("connection refused"))
	}
	return f.days.Open(ctx, r)
}

func (f *function) invoke(o run.Options) (run.Result, error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), 15*time.Minute)
	defer cancel()
	job := sabot.NewJob("meters")
	job.Source("days", f).Sink("out", file.Sink{URL: f.output, Format: file.JSONL})
	o.Rate, o.Lanes = 1, 1
	return run.Invoke(ctx, job, o)
}

// want invokes the job, and returns the billed time.
func (f *function) want(end run.InvocationEnd) time.Duration {
	f.t.Helper()
	began := time.Now()
	res, err := f.invoke(run.Options{Store: f.bucket})
	lacksRows := end == run.InvocationIdle && res.RowsRead != functionRows
	if err != nil || res.End != end || lacksRows {
		f.t.Errorf("the invocation has ended as %q with %d rows and %v, want %q", res.End, res.RowsRead, err, end)
	}
	return time.Since(began)
}

func TestLaterInvocationsContactNoSource(t *testing.T) {
	withFunction(t, func(t *testing.T, f *function) {
		f.running.Go(func() { f.want(run.InvocationIdle) })
		for range 5 {
			time.Sleep(9 * time.Second)
			before := f.contacts.Load()
			if took := f.want(run.InvocationBusy); took > 0 || f.contacts.Load() != before {
				t.Errorf("a later invocation has taken %s, and made %d calls", took, f.contacts.Load()-before)
			}
		}
		f.running.Wait()
		f.want(run.InvocationIdle)
	})
}

func TestAnOutageBillsOneFunction(t *testing.T) {
	withFunction(t, func(t *testing.T, f *function) {
		f.isDown.Store(true)
		var billed atomic.Int64
		began := time.Now()
		for ; time.Since(began) < time.Hour; time.Sleep(25 * time.Second) {
			f.running.Go(func() {
				began := time.Now()
				res, err := f.invoke(run.Options{Store: f.bucket})
				took := time.Since(began)
				billed.Add(int64(took))
				if hasFailed := err != nil; hasFailed == (took == 0) || took > 90*time.Second {
					t.Errorf("after %s, an invocation has ended as %q with %v", took, res.End, err)
				}
			})
		}
		f.running.Wait()
		if got := time.Duration(billed.Load()); got == 0 || got > time.Since(began) {
			t.Errorf("an outage of %s is billed as %s", time.Since(began), got)
		}
		f.isDown.Store(false)
		f.want(run.InvocationIdle)
	})
}

func TestInvocationFailsSoonIfTheBucketHangs(t *testing.T) {
	for _, from := range []time.Duration{0, 10 * time.Second} {
		withFunction(t, func(t *testing.T, f *function) {
			outage := time.Now().Add(from)
			bucket := fault.Wrap(f.bucket, func(fault.Call) (hang fault.Fault) {
				if !time.Now().Before(outage) {
					hang.Wait = make(chan struct{})
				}
				return hang
			})
			if _, err := f.invoke(run.Options{Store: bucket}); err == nil || time.Since(outage) > 90*time.Second {
				t.Errorf("an outage from second %v: the invocation has ended %s later with %v", from, time.Since(outage), err)
			}
		})
	}
}

// Both invocations find the lease free, and neither commits, so no term fences either.
func TestOneOfTwoSimultaneousInvocationsYields(t *testing.T) {
	withFunction(t, func(t *testing.T, f *function) {
		f.latency = 10 * time.Second
		f.running.Go(func() { f.want(run.InvocationIdle) })
		time.Sleep(time.Second)
		if took := f.want(run.InvocationBusy); took > 3*time.Second {
			t.Errorf("the second invocation has taken %s", took)
		}
	})
}

func TestLeaseOfAKilledInvocationExpires(t *testing.T) {
	withFunction(t, func(t *testing.T, f *function) {
		for crashes := range 3 {
			mortal, abort := fault.Wrap(f.bucket, nil), make(chan struct{})
			f.running.Go(func() { _, _ = f.invoke(run.Options{Store: mortal, Abort: abort}) }) // it is killed
			time.Sleep(8 * time.Second)
			mortal.Kill(errors.New("killed"))
			close(abort)
			res, err := f.invoke(run.Options{Store: f.bucket})
			isCrashLoop := crashes == 2
			if err != nil || res.End != run.InvocationBusy || (res.Stalled > 0) != isCrashLoop {
				t.Errorf("after %d crashes, got %q, a stall of %s and %v", crashes, res.End, res.Stalled, err)
			}
			time.Sleep(5 * time.Second)
		}
		f.want(run.InvocationIdle)
	})
}

func TestInvocationYieldsOnlyToALiveProcess(t *testing.T) {
	withFunction(t, func(t *testing.T, f *function) {
		mortal := fault.Wrap(f.bucket, nil)
		process, err := lease.LockerOf(mortal, clock.Real()).Lead(t.Context(), "meters/", 5*time.Second, false)
		if err != nil {
			t.Fatal(err)
		}
		f.want(run.InvocationBusy)
		if f.contacts.Load() > 0 {
			t.Error("the invocation has contacted the source")
		}
		mortal.Kill(errors.New("killed"))
		_ = process.Release() // it no longer reaches the bucket
		f.want(run.InvocationIdle)
	})
}

func TestSavepointInterruptsAnInvocation(t *testing.T) {
	withFunction(t, func(t *testing.T, f *function) {
		f.running.Go(func() { f.want(run.InvocationBusy) })
		time.Sleep(10 * time.Second)
		command := savepoint.Offline{Bucket: f.bucket, Job: "meters", Clock: clock.Real()}
		if err := command.Create(t.Context(), "s1", "before"); err != nil {
			t.Error(err)
		}
		f.running.Wait()
		f.want(run.InvocationIdle)
	})
}
