package health

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// sharedBucket has leases, like an object store.
type sharedBucket struct{ objstore.Bucket }

func (sharedBucket) Limits() objstore.Limits { return objstore.Limits{} }

// monitoredJob is a job with a view and one split, whose status a test dictates. It runs in virtual time.
type monitoredJob struct {
	*testing.T
	calls    *fault.Bucket
	log      Log
	monitor  *Monitor
	schedule Schedule
	kill     func()

	mu     sync.Mutex
	status coord.Status
}

func newMonitoredJob(t *testing.T) *monitoredJob {
	j := &monitoredJob{T: t, calls: fault.Wrap(mem.New(), nil)}
	j.log = Log{checkpoint.Store{Bucket: sharedBucket{j.calls}, Paths: checkpoint.NewPaths("j"), Clock: clock.Real()}}
	j.status = coord.Status{
		Manifest: &pb.Manifest{Job: "j", Run: "r", Term: 1, Epoch: 1, Nonce: "n",
			Tables: []*pb.Table{{Kind: checkpoint.ViewKind}}},
		Splits:         []coord.SplitStatus{{ID: "a"}},
		NextCheckpoint: 2,
		Interval:       time.Second,
	}
	return j
}

func (j *monitoredJob) start(invocation bool) {
	if !invocation {
		j.setLease(`{"owner": "a process"}`)
	}
	ctx, cancel := context.WithCancel(j.Context())
	var running sync.WaitGroup
	j.monitor = &Monitor{Invocation: invocation, Schedule: j.schedule}
	running.Go(func() {
		j.monitor.Run(ctx, j.log, func() coord.Status {
			j.mu.Lock()
			defer j.mu.Unlock()
			return j.status
		})
	})
	j.kill = func() {
		cancel()
		running.Wait()
	}
	j.Cleanup(j.kill)
	time.Sleep(pollInterval / 2) // the test acts between two polls
}

func (j *monitoredJob) stop(caughtUp bool) {
	j.kill()
	if err := j.monitor.End(j.Context(), j.log, j.status.Manifest, caughtUp); err != nil {
		j.Fatal(err)
	}
	j.setLease(`{"free": true}`)
}

func (j *monitoredJob) setLease(body string) {
	if err := j.calls.Put(j.Context(), "j/LEASE", []byte(body)); err != nil {
		j.Fatal(err)
	}
}

func (j *monitoredJob) change(f func(*coord.Status)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.status.Manifest = proto.CloneOf(j.status.Manifest)
	f(&j.status)
}

// setSplit replaces the job's split. -1 is unknown.
func (j *monitoredJob) setSplit(id string, rows int64, lag time.Duration) {
	j.change(func(s *coord.Status) { s.Splits = []coord.SplitStatus{{ID: id, LagRows: rows, Lag: lag}} })
}

// after lets time pass, and checks the job's freshness. A positive lag may be overestimated by slack.
func (j *monitoredJob) after(d time.Duration, state State, lag, slack time.Duration) {
	j.Helper()
	time.Sleep(d)
	f, err := j.log.Freshness(j.Context(), j.status.Manifest)
	if err != nil || f.State != state || f.Lag < lag || f.Lag > lag+slack {
		j.Fatalf("got %+v, %v; want the state %s and a lag of %v", f, err, state, lag)
	}
}

func TestFreshness(t *testing.T) {
	for name, test := range map[string]func(*monitoredJob){
		"a function may miss one of its scheduled invocations": func(j *monitoredJob) {
			j.stop(false)
			j.schedule.Every = 15 * time.Minute
			j.start(true)
			j.stop(true)
			j.after(30*time.Minute, Running, 30*time.Minute, time.Second)
			j.after(time.Minute, Stopped, 31*time.Minute, time.Second)
		},
		"a function without views names its alias if it takes requests": func(j *monitoredJob) {
			j.stop(false)
			j.schedule.Wake = "arn"
			for _, c := range []struct{ source, want string }{{"orders", ""}, {plan.RequestsSource, "arn"}} {
				j.change(func(s *coord.Status) {
					s.Manifest.Tables, s.Manifest.Sources = nil, []*pb.Source{{Name: c.source}}
				})
				j.start(true)
				j.stop(true)
				if p, err := j.log.lastPulse(j.Context()); err != nil || p.Wake != c.want {
					j.Errorf("with the source %s, the pulse is %+v, %v", c.source, p, err)
				}
			}
		},
		"an idle job keeps up, with one write a minute": func(j *monitoredJob) {
			j.after(time.Hour, Running, 0, 0)
			puts := 0
			for _, c := range j.calls.Calls() {
				if c.Op == fault.Put && c.Key == "j/PULSE" {
					puts++
				}
			}
			if puts != 60 {
				j.Errorf("%d pulses in an hour", puts)
			}
		},
		"a busy job keeps up": func(j *monitoredJob) {
			for range 100 {
				j.change(func(s *coord.Status) {
					s.Uncommitted, s.Manifest.Epoch, s.NextCheckpoint = true, s.NextCheckpoint, s.NextCheckpoint+1
				})
				time.Sleep(time.Second)
			}
			j.after(0, Running, 0, 0)
		},
		"a stopped job falls behind": func(j *monitoredJob) {
			j.after(time.Hour, Running, 0, 0)
			j.stop(false)
			j.after(time.Minute, Stopped, time.Minute, pollInterval)
		},
		"the pulse of a killed job expires": func(j *monitoredJob) {
			j.after(time.Hour, Running, 0, 0)
			j.kill()
			j.after(pulse{}.lifetime(), Unknown, pulse{}.lifetime(), pulseInterval)
		},
		"a backlog ends": func(j *monitoredJob) {
			j.setSplit("a", 1000, time.Hour)
			j.after(time.Minute, Running, time.Hour, laggingInterval)
			j.setSplit("a", 0, 0)
			j.after(pollInterval, Running, 0, 0)
		},
		"a source is unreachable": func(j *monitoredJob) {
			j.after(time.Minute, Running, 0, 0)
			j.setSplit("a", -1, -1)
			j.after(20*time.Second, Running, 20*time.Second, pollInterval)
		},
		"readers learn of an outage while it holds the views back": func(j *monitoredJob) {
			wantOutage := func(after time.Duration, want string) {
				j.Helper()
				time.Sleep(after)
				if f, err := j.log.Freshness(j.Context(), j.status.Manifest); err != nil || f.Outage != want {
					j.Fatalf("got %+v, %v; want the outage %q", f, err, want)
				}
			}
			setOutages := func(outages ...*pb.Outage) {
				j.change(func(s *coord.Status) {
					s.Workers = []coord.WorkerStatus{{Load: &pb.Load{Outages: outages}}}
				})
			}
			sink := &pb.Outage{Name: "copies", Error: "timeout", Us: time.Minute.Microseconds()}
			source := &pb.Outage{Name: "orders", Error: "refused", Us: time.Hour.Microseconds()}
			setOutages(sink)
			wantOutage(time.Minute, "")
			setOutages(sink, source)
			j.setSplit("a", -1, -1)
			wantOutage(j.status.Interval+tolerance+2*pollInterval, `"orders": refused`)
			setOutages()
			wantOutage(pollInterval, "")
			setOutages(source)
			wantOutage(pollInterval, `"orders": refused`)
			j.kill()
			wantOutage(pulse{}.lifetime(), "")
		},
		"rows are read but not committed": func(j *monitoredJob) {
			j.after(time.Minute, Running, 0, 0)
			j.change(func(s *coord.Status) { s.Uncommitted = true })
			j.after(time.Minute, Running, time.Minute, pollInterval)
		},
		"a source transaction holds the views back": func(j *monitoredJob) {
			j.after(time.Minute, Running, 0, 0)
			j.change(func(s *coord.Status) { s.Manifest.Transaction, s.Manifest.Epoch = &pb.OpenTransaction{Epoch: 1}, 2 })
			j.after(time.Minute, Running, time.Minute, pollInterval)
		},
		"a file is always open": func(j *monitoredJob) {
			j.setSplit("first", 5, -1)
			j.after(time.Minute, Running, -1, 0)
			for i := range 20 {
				j.setSplit(string(rune('a'+i)), 5, -1)
				j.after(2*time.Second, Running, 0, 0)
			}
			j.after(time.Minute, Running, time.Minute, 3*time.Second)
		},
		"a restart continues from the last pulse": func(j *monitoredJob) {
			j.after(time.Minute, Running, 0, 0)
			j.stop(false)
			time.Sleep(time.Hour)
			j.setSplit("b", 5, -1)
			j.start(false)
			j.after(time.Minute, Running, time.Hour+time.Minute, 2*pollInterval)
		},
		"a restore voids the pulse": func(j *monitoredJob) {
			j.after(time.Minute, Running, 0, 0)
			j.stop(false)
			j.change(func(s *coord.Status) { s.Manifest.Undone = []*pb.SnapshotRange{{}} })
			j.after(0, Stopped, -1, 0)
		},
		"invocations end": func(j *monitoredJob) {
			j.stop(false)
			j.start(true)
			j.stop(true)
			j.after(time.Minute, Running, time.Minute, pollInterval)
			j.after(time.Hour, Stopped, time.Hour+time.Minute, pollInterval)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newMonitoredJob(t)
				j.start(false)
				test(j)
			})
		})
	}
}
