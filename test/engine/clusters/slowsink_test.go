package clusters

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/control/status"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// lockable is a sink that takes an output after each checkpoint, and blocks while it is locked. It
// fails the test if two attempts of an output have different rows.
type lockable struct {
	t      *testing.T
	locked atomic.Bool
	fails  bool // while it is locked, it returns errors instead of blocking

	mu       sync.Mutex
	attempts map[string][]runtest.Measure
	done     map[string]bool
	outputs  [][]runtest.Measure // in the order of their publication
}

func newLockable(t *testing.T, locked bool) *lockable {
	s := &lockable{t: t, attempts: map[string][]runtest.Measure{}, done: map[string]bool{}}
	s.locked.Store(locked)
	return s
}

func (s *lockable) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{RollBytes: 1}
}

func (s *lockable) Publish(ctx context.Context, out connectors.Output) error {
	b, err := out.Collect()
	if err != nil {
		return err
	}
	defer b.Release()
	rows, err := sabot.Rows[runtest.Measure](b)
	if err != nil {
		return sabot.Permanent(err)
	}
	s.mu.Lock()
	if was, ok := s.attempts[out.ID.String()]; ok && !slices.Equal(was, rows) {
		s.t.Errorf("output %s had %d rows, and now has %d others", out.ID, len(was), len(rows))
	}
	s.attempts[out.ID.String()] = rows
	s.mu.Unlock()
	for s.locked.Load() {
		if s.fails || ctx.Err() != nil {
			return sabot.WithKind(sabot.Retry, errors.New("the destination is locked"))
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.done[out.ID.String()] {
		s.done[out.ID.String()], s.outputs = true, append(s.outputs, rows)
	}
	return nil
}

func (s *lockable) published() [][]runtest.Measure {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.outputs)
}

func (s *lockable) rows() []runtest.Measure { return slices.Concat(s.published()...) }

// checkCounts checks that each meter has counted from 1 to n once, and in order if that is required.
func (s *lockable) checkCounts(n int64, ordered bool) {
	s.t.Helper()
	values := map[string][]int64{}
	for _, m := range s.rows() {
		values[m.Meter] = append(values[m.Meter], m.Value)
	}
	for split := range runtest.MeterSplits {
		got := values[countingMeter(split, 0).Meter]
		if !ordered {
			slices.Sort(got)
		}
		if int64(len(got)) != n || !slices.IsSorted(got) || int64(len(slices.Compact(got))) != n {
			s.t.Errorf("meter %d has the values %v, want 1 to %d", split, got, n)
		}
	}
}

// orderedLog is a lockable like a topic.
type orderedLog struct{ *lockable }

func (s orderedLog) Capabilities() connectors.SinkCapabilities {
	caps := s.lockable.Capabilities()
	caps.Ordered = true
	return caps
}

// keyedTable is a lockable like a table with a key.
type keyedTable struct{ orderedLog }

func (s keyedTable) Capabilities() connectors.SinkCapabilities {
	caps := s.orderedLog.Capabilities()
	caps.Transactional = true
	caps.Key = []string{"meter"}
	return caps
}

// unmergeable is a sink whose outputs are full after any checkpoint, so that its backlog grows quickly.
type unmergeable struct{ orderedLog }

func (s unmergeable) Capabilities() connectors.SinkCapabilities {
	caps := s.orderedLog.Capabilities()
	caps.MergeRows = 1
	return caps
}

// countingMeter gives each split one meter, whose values count from 1.
func countingMeter(split, i int) runtest.Measure {
	return runtest.Measure{At: time.Unix(int64(i), 0).UTC(), Meter: fmt.Sprint("m", split), Value: int64(i + 1)}
}

// byMeterUnchanged shuffles rows, so that a rescale moves them to other ranges.
func byMeterUnchanged(rows *sabot.Stream) *sabot.Stream {
	return sabot.Process(rows.KeyBy("meter"), "pass", func(p *sabot.Proc[string, runtest.Measure, runtest.Measure]) {
		p.OnRow(func(m runtest.Measure) error { p.Emit(m); return nil })
	})
}

func sectionsOf(m *pb.Manifest) int { return len(slices.Collect(checkpoint.Sections(m))) }

// While one sink is locked, its checkpoints are merged, the manifest stays small, and another sink
// keeps up, although workers die and keys move.
func TestLockedSink(t *testing.T) {
	tier.Integration(t)
	const steps = 100
	for name, sinkOf := range map[string]func(*lockable) connectors.Sink{
		"unordered": func(s *lockable) connectors.Sink { return s },
		"ordered":   func(s *lockable) connectors.Sink { return orderedLog{s} },
		"keyed":     func(s *lockable) connectors.Sink { return keyedTable{orderedLog{s}} },
		"failing":   func(s *lockable) connectors.Sink { return s },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				slow, other, here := newLockable(t, true), newLockable(t, false), new(atomic.Int64)
				slow.fails = name == "failing"
				c := runtest.NewCluster(t, func() *sabot.Job {
					job := sabot.NewJob("meters")
					rows := byMeterUnchanged(job.Source("in", runtest.Metering{Of: countingMeter, Here: here}))
					rows.Sink("slow", sinkOf(slow))
					rows.Sink("other", other)
					return job
				})
				c.Opt.Lanes = 1
				leader, first := c.Coordinator(), c.Worker("a")
				c.Worker("b")
				c.Wait(leader, "both workers", func(m *pb.Manifest) bool { return len(m.Groups) == 2 })
				for here.Load() < steps {
					n := int(here.Add(1)) * runtest.MeterSplits
					tier.Wait(t, "the other sink", func() bool { return len(other.rows()) == n }, c.Stuck)
					switch here.Load() {
					case 10:
						c.Worker("c")
					case 20:
						first.Kill()
					case 30:
						leader.Rescale(t.Context(), 12)
					}
				}
				tier.Wait(t, "the status", func() bool {
					return strings.Contains(leader.Status(t.Context()), `sink "slow" is`)
				})
				if text := leader.Status(t.Context()); strings.Contains(text, `sink "other"`) {
					t.Errorf("the status blames the other sink: %s", text)
				}
				c.Wait(leader, "a manifest that shows the slow sink", func(m *pb.Manifest) bool {
					return len(status.Committed(m, time.Now(), -1).Slow) == 1
				})
				time.Sleep(checkpoint.SlowSinkDelay) // each worker notices the delay of its own outputs
				m := c.Manifest()
				if len(m.Outputs) > 8 || sectionsOf(m) > 70 || len(m.Objects) > 70 {
					t.Errorf("the manifest has %d outputs, %d sections and %d objects",
						len(m.Outputs), sectionsOf(m), len(m.Objects))
				}
				time.Sleep(checkpoint.SlowSinkDelay + time.Second)
				if now := c.Manifest(); now.Epoch != m.Epoch {
					t.Errorf("the idle job took %d checkpoints while it waited", now.Epoch-m.Epoch)
				}

				slow.locked.Store(false)
				c.Wait(leader, "the publication", func(m *pb.Manifest) bool { return len(m.Outputs) == 0 })
				other.checkCounts(steps, false)
				if name != "keyed" {
					slow.checkCounts(steps, name == "ordered")
					return
				}
				outputs := slow.published()
				last := outputs[len(outputs)-1]
				outdated := func(m runtest.Measure) bool { return m.Value != steps }
				if len(outputs) != 2 || len(last) != runtest.MeterSplits || slices.ContainsFunc(last, outdated) {
					t.Errorf("the sink got %d outputs, and the last one has %v", len(outputs), last)
				}
			})
		})
	}
}

// Short runs keep extending the same output while a sink is down.
func TestSinkDownInShortRuns(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		const runs = 40
		slow, other, here, bucket := newLockable(t, true), newLockable(t, false), new(atomic.Int64), mem.New()
		invoke := func(lanes int) run.Result {
			job := sabot.NewJob("meters")
			rows := byMeterUnchanged(job.Source("in", runtest.Metering{Of: countingMeter, Here: here}))
			rows.Sink("slow", orderedLog{slow})
			rows.Sink("other", other)
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			res, err := run.Invoke(ctx, job, run.Options{Store: bucket, Lanes: lanes, Partitions: 6})
			if ctx.Err() != nil || (err != nil && sabot.KindOf(err) != sabot.Retry) {
				t.Fatalf("the invocation ended with %v, %v", err, ctx.Err())
			}
			return res
		}
		var res run.Result
		for i := range runs {
			here.Add(1)
			res = invoke(1 + i%3)
			other.checkCounts(here.Load(), false)
		}
		if got := slices.Collect(maps.Keys(res.SlowSinks)); !slices.Equal(got, []string{"slow"}) {
			t.Errorf("the slow sinks are %q", got)
		}
		m, _, err := checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths("meters")}.Read(t.Context())
		if err != nil || len(m.Outputs) > 6 || sectionsOf(m) > 45 {
			t.Errorf("the manifest has %d outputs and %d sections (%v)", len(m.GetOutputs()), sectionsOf(m), err)
		}
		slow.locked.Store(false)
		if res = invoke(2); len(res.Waiting) > 0 || len(res.SlowSinks) > 0 {
			t.Errorf("rows are still waiting: %v, %v", res.Waiting, res.SlowSinks)
		}
		slow.checkCounts(runs, true)
	})
}

// A sink at the bound of its backlog pauses its own source only. The job still takes savepoints and
// stops, and it finishes once the sink is back.
func TestBackpressureOfASink(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		const total = 120
		slow, other, here := newLockable(t, true), newLockable(t, false), new(atomic.Int64)
		c := runtest.NewCluster(t, func() *sabot.Job {
			job := sabot.NewJob("meters")
			source := runtest.Metering{Of: countingMeter, Here: here, Rows: total}
			rows := byMeterUnchanged(job.Source("feeds", source, sabot.EventTime("at")))
			rows.Sink("slow", unmergeable{orderedLog{slow}})
			job.Source("unrelated", source, sabot.EventTime("at")).Sink("other", other)
			return job
		})
		leader := c.Coordinator()
		c.Worker("a")
		c.Worker("b")
		advanceTo := func(step int64) {
			for here.Load() < step {
				n := int(here.Add(1)) * runtest.MeterSplits
				tier.Wait(t, "the other sink", func() bool { return len(other.rows()) == n }, c.Stuck)
			}
		}
		advanceTo(100)
		paused := checkpoint.RowsInto(c.Manifest(), "slow")
		text := leader.Status(t.Context())
		if paused > 80*runtest.MeterSplits || !strings.Contains(text, "sources are paused") {
			t.Errorf("the sink has a backlog of %d rows, and the status is %s", paused, text)
		}

		err := leader.Driver.Load().Do(t.Context(), func(m *coord.Machine, now time.Time) {
			if err := m.StopWithSavepoint("a1", "paused", false, now, now.Add(time.Minute)); err != nil {
				t.Error(err)
			}
		})
		<-leader.Ended
		if err != nil || leader.Err != nil || checkpoint.PinOf(c.Manifest(), "a1") == nil {
			t.Fatalf("the stop ended with %v, %v, and the pins %v", err, leader.Err, c.Manifest().Pins)
		}
		leader = c.Coordinator()
		c.Worker("c")
		advanceTo(total)
		if now := checkpoint.RowsInto(c.Manifest(), "slow"); now != paused {
			t.Errorf("the paused source went from %d to %d rows", paused, now)
		}

		slow.locked.Store(false)
		<-leader.Ended
		if leader.Err != nil || !leader.Res.Finished {
			t.Fatalf("the job ended with %v: %s", leader.Err, c.Stuck())
		}
		slow.checkCounts(total, true)
		c.Fsck()
	})
}

// blockedLog is a commitLog whose outputs are full after any checkpoint, and which blocks until it is
// released. It is not transactional, so its backlog also grows within a source transaction.
type blockedLog struct {
	commitLog
	released chan struct{}
}

func (s *blockedLog) Capabilities() connectors.SinkCapabilities {
	caps := s.commitLog.Capabilities()
	caps.MergeRows = 1
	caps.Transactional = false
	return caps
}

func (s *blockedLog) Publish(ctx context.Context, out connectors.Output) error {
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	defer rows.Release()
	select {
	case <-s.released:
		return s.commitLog.Publish(ctx, connectors.NewOutput(out.ID, rows))
	case <-ctx.Done():
		return ctx.Err()
	}
}

// A source pauses between two transactions, so that other sinks get all rows that it has read.
func TestBackpressureAwaitsTheEndOfATransaction(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		const begin, end = 180, 195 // 60 short transactions nearly fill the backlog, and a long one follows
		source := tripleLog{available: new(atomic.Int64), long: [2]int{begin, end}}
		slow, other := &blockedLog{released: make(chan struct{})}, &commitLog{}
		c := runtest.NewCluster(t, func() *sabot.Job {
			job := sabot.NewJob("meters")
			rows := job.Source("in", source)
			rows.Sink("slow", slow)
			rows.Sink("other", other)
			return job
		})
		leader := c.Coordinator()
		c.Worker("a")
		read := func(m *pb.Manifest) bool { return checkpoint.RowsInto(m, "other") == source.available.Load() }
		for source.available.Load() < begin {
			source.available.Add(3)
			c.Wait(leader, "a transaction", read)
		}
		if len(checkpoint.Congested(c.Manifest())) > 0 {
			t.Fatalf("the sink is congested before the long transaction: %s", c.Stuck())
		}
		for len(checkpoint.Congested(c.Manifest())) == 0 {
			if source.available.Add(1) == end-1 {
				t.Fatalf("the transaction ends before the sink is congested: %s", c.Stuck())
			}
			c.Wait(leader, "a part of the transaction", read)
		}
		source.available.Add(1)
		c.Wait(leader, "a row that is read despite the congestion", read)

		source.available.Store(end + 30)
		c.Wait(leader, "the other sink to get the transaction", func(m *pb.Manifest) bool {
			waits := slices.ContainsFunc(m.Outputs, func(o *pb.Output) bool { return o.Sink == "other" })
			return checkpoint.RowsInto(m, "other") >= end && !waits
		})
		time.Sleep(15 * time.Second) // of the fake clock: any further row would be committed by then
		if n := checkpoint.RowsInto(c.Manifest(), "other"); n != end {
			t.Errorf("the source has paused after %d rows, want %d: %s", n, end, c.Stuck())
		}
		close(slow.released)
		c.Wait(leader, "the rest", func(m *pb.Manifest) bool { return read(m) && len(m.Outputs) == 0 })
		if !slices.ContainsFunc(other.commits, func(rows string) bool { return len(strings.Fields(rows)) == end-begin }) {
			t.Errorf("no commit of the other sink is the long transaction: %q", other.commits)
		}
	})
}

// A savepoint closes a merging output. Otherwise a restore would publish its rows again, under a new id.
func TestSavepointBehindASlowSink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, here := newLockable(t, true), new(atomic.Int64)
		c := runtest.NewCluster(t, func() *sabot.Job {
			job := sabot.NewJob("meters")
			job.Source("in", runtest.Metering{Of: countingMeter, Here: here}).Sink("slow", orderedLog{slow})
			return job
		})
		leader := c.Coordinator()
		c.Worker("a")
		for range 3 {
			n := here.Add(1) * runtest.MeterSplits
			c.Wait(leader, "a checkpoint", func(m *pb.Manifest) bool { return checkpoint.RowsRead(m) == n })
		}
		if !slices.ContainsFunc(c.Manifest().Outputs, checkpoint.Merging) {
			t.Fatalf("no output is merging: %s", c.Stuck())
		}
		err := leader.Driver.Load().Do(t.Context(), func(m *coord.Machine, now time.Time) {
			if err := m.Savepoint("a1", "behind", now); err != nil {
				t.Error(err)
			}
		})
		c.Wait(leader, "the savepoint", func(m *pb.Manifest) bool { return checkpoint.PinOf(m, "a1").GetWritten() })
		if err != nil || slices.ContainsFunc(c.Manifest().Outputs, checkpoint.Merging) {
			t.Errorf("an output is still merging (%v): %s", err, c.Stuck())
		}
		slow.locked.Store(false)
		c.Wait(leader, "the publication", func(m *pb.Manifest) bool { return len(m.Outputs) == 0 })
		slow.checkCounts(3, true)
	})
}
