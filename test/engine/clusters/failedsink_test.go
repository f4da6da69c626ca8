package clusters

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// breakable is a sink whose calls end in its fault until it is repaired.
type breakable struct {
	connectors.Sink
	fault    func() error
	repaired atomic.Bool
}

func (s *breakable) Publish(ctx context.Context, out connectors.Output) error {
	if !s.repaired.Load() {
		return s.fault()
	}
	return s.Sink.Publish(ctx, out)
}

func refusal() error { return errors.New("no, thanks") }

// besideAnother returns a job that sends the rows of a source to the sinks "broken" and "other".
func besideAnother(source runtest.Metering, broken, other connectors.Sink) *sabot.Job {
	job := sabot.NewJob("meters")
	rows := byMeterUnchanged(job.Source("in", source))
	rows.Sink("broken", broken)
	rows.Sink("other", other)
	return job
}

func wantFailure(t *testing.T, err error, phrases ...string) {
	t.Helper()
	for _, phrase := range append(phrases, `The sink "broken" cannot publish`, "no, thanks") {
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), phrase) {
			t.Fatalf("got the error %v, want one with %q", err, phrase)
		}
	}
}

// Workers die and keys move while the sink is broken. After the repair, the sink resumes without a restart.
func TestASinkFailsAlone(t *testing.T) {
	tier.Integration(t)
	for name, fault := range map[string]func() error{
		"unknown":   refusal,
		"permanent": func() error { return sabot.Permanent(refusal()) },
		"panic":     func() error { panic(refusal()) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const steps = 20
				rows, other, here := newLockable(t, false), newLockable(t, false), new(atomic.Int64)
				broken, isOrdered := &breakable{Sink: rows, fault: fault}, name != "permanent"
				if isOrdered {
					broken.Sink = orderedLog{rows}
				}
				c := runtest.NewCluster(t, func() *sabot.Job {
					return besideAnother(runtest.Metering{Of: countingMeter, Here: here}, broken, other)
				})
				leader, first := c.Coordinator(), c.Worker("a")
				c.Worker("b")
				for here.Load() < steps {
					n := int(here.Add(1)) * runtest.MeterSplits
					tier.Wait(t, "the other sink", func() bool { return len(other.rows()) == n }, c.Stuck)
					switch here.Load() {
					case 5:
						c.Wait(leader, "the failure", checkpoint.IsDegraded)
					case 10:
						first.Kill()
					}
				}
				problems := strings.Join(health.Assess(c.Manifest(), time.Now()).Problems, "\n")
				if !strings.Contains(problems, `"broken" cannot publish`) || strings.Contains(problems, `"other"`) {
					t.Errorf("the job has the problems %q", problems)
				}
				s := checkpoint.SummarizeResults(c.Manifest())
				if s[0].State != checkpoint.ResultFailed || s[1].Reason != "" {
					t.Errorf("the sinks are %+v", s)
				}
				broken.repaired.Store(true)
				time.Sleep(time.Minute) // the longest wait between two attempts
				c.Wait(leader, "the publication", func(m *pb.Manifest) bool { return len(m.Outputs) == 0 })
				rows.checkCounts(steps, isOrdered)
				other.checkCounts(steps, false)
			})
		})
	}
}

func TestShortRunsEndBesideAFailedSink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rows, other, here := newLockable(t, false), newLockable(t, false), new(atomic.Int64)
		broken := &breakable{Sink: orderedLog{rows}, fault: refusal}
		job := func() *sabot.Job {
			return besideAnother(runtest.Metering{Of: countingMeter, Here: here}, broken, other)
		}
		opt := run.Options{Store: mem.New(), Lanes: 2, Partitions: 4}
		untilIdle, drain := opt, opt
		untilIdle.UntilIdle, drain.Drain = true, true

		here.Add(1)
		_, err := run.Run(t.Context(), job(), untilIdle)
		wantFailure(t, err)
		other.checkCounts(1, false)
		for range 3 {
			here.Add(1)
			began := time.Now()
			res, err := run.Invoke(t.Context(), job(), opt)
			if err != nil || !strings.Contains(res.FailedResults["broken"], "no, thanks") {
				t.Fatalf("the invocation ended with %v, and the failed results %v", err, res.FailedResults)
			}
			if took := time.Since(began); took >= connectors.Patience {
				t.Errorf("an invocation has waited %s for a sink that had failed before", took)
			}
			other.checkCounts(here.Load(), false)
		}
		_, err = run.Run(t.Context(), job(), drain)
		wantFailure(t, err)

		broken.repaired.Store(true)
		if res, err := run.Run(t.Context(), job(), untilIdle); err != nil || res.FailedResults != nil {
			t.Fatalf("after the repair, the run ended with %v, and the failed results %v", err, res.FailedResults)
		}
		rows.checkCounts(here.Load(), true)
	})
}

func TestAFailedSinkKeepsAJobFromFinishing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const total = 3
		rows, other := newLockable(t, false), newLockable(t, false)
		broken, opt := &breakable{Sink: rows, fault: refusal}, run.Options{Store: mem.New(), Lanes: 2, Partitions: 4}
		job := func() *sabot.Job {
			return besideAnother(runtest.Metering{Of: countingMeter, Rows: total}, broken, other)
		}
		_, err := run.Run(t.Context(), job(), opt)
		wantFailure(t, err)
		other.checkCounts(total, false)
		broken.repaired.Store(true)
		if res, err := run.Run(t.Context(), job(), opt); err != nil || !res.Finished {
			t.Fatalf("after the repair, the run ended with %v", err)
		}
		rows.checkCounts(total, false)
	})
}

// The sources cannot catch up then, so a short run must not wait for them.
func TestTheBacklogOfAFailedSinkIsBounded(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		rows, other, here := newLockable(t, false), newLockable(t, false), new(atomic.Int64)
		broken := &breakable{Sink: unmergeable{orderedLog{rows}}, fault: refusal}
		bucket := mem.New()
		invoke := func() error {
			job := besideAnother(runtest.Metering{Of: countingMeter, Here: here}, broken, other)
			_, err := run.Invoke(t.Context(), job, run.Options{Store: bucket, Lanes: 1, Partitions: 2})
			return err
		}
		var err error
		for err == nil && here.Add(1) < 100 {
			err = invoke()
		}
		wantFailure(t, err, "its sources are paused")
		here.Add(1)
		wantFailure(t, invoke(), "its sources are paused")
		broken.repaired.Store(true)
		if err := invoke(); err != nil {
			t.Fatal(err)
		}
		rows.checkCounts(here.Load(), true)
		other.checkCounts(here.Load(), false)
	})
}
