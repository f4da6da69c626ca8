package clusters

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/golden"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// script runs a job step by step and records the storage requests of each step. It runs in virtual
// time, so a step ends when every goroutine is idle.
type script struct {
	*runtest.Cluster
	calls *fault.Bucket
	in    *channel.Source[runtest.Measure]
	sent  int
	seen  int // number of recorded calls
	text  strings.Builder
}

// runningTotal keeps a sum for each meter. Every row changes it.
func runningTotal(p *sabot.Proc[string, runtest.Measure, runtest.ByMeter]) {
	sum := sabot.NewValue[int64](p, "sum")
	p.OnRow(func(m runtest.Measure) error {
		s, _ := sum.Get()
		sum.Put(s + m.Value)
		p.Emit(runtest.ByMeter{Meter: m.Meter, Sum: s + m.Value})
		return nil
	})
}

func newScript(t *testing.T) *script {
	s := &script{calls: fault.Wrap(mem.New(), nil), in: channel.New[runtest.Measure]()}
	ctx, cancel := context.WithCancel(context.Background())
	s.Cluster = &runtest.Cluster{T: t, Ctx: ctx, Bucket: s.calls, Arrivals: make(chan runtest.Arrival), Job: func() *sabot.Job {
		job := sabot.NewJob("meters")
		sabot.Process(job.Source("measures", s.in, sabot.EventTime("at")).KeyBy("meter"), "sums", runningTotal).
			Immediate("out", callback.Immediate(func(context.Context, []runtest.ByMeter) error { return nil }))
		return job
	}}
	s.Opt = run.Options{Checkpoint: 100 * time.Millisecond, Lanes: 1, Partitions: 2, Retain: -1}
	t.Cleanup(func() {
		cancel()
		s.Wg.Wait()
	})
	return s
}

// send passes eight rows to the job, with keys in every partition.
func (s *script) send() {
	var rows []runtest.Measure
	for i := range 8 { // enough meters to reach every partition
		rows = append(rows, runtest.Measure{At: virtualStart.Add(time.Duration(s.sent) * time.Second), Meter: fmt.Sprintf("m%02d", i), Value: 1})
		s.sent++
	}
	if _, err := s.in.Send(s.Ctx, rows...); err != nil {
		s.T.Fatal(err)
	}
}

// virtualStart lies before the start of virtual time, so that event times are never in the future.
var virtualStart = time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC)

// randomParts matches the random parts of object keys.
var randomParts = regexp.MustCompile(`((?:packs|plans)/[0-9a-f]{16}-[0-9a-f]{16}|probe)-[0-9a-f]{16}`)

// step calls do, waits until the job is idle, and records the storage requests. The order of
// concurrent requests is random, so consecutive requests of one kind are sorted.
func (s *script) step(name string, do func()) {
	do()
	time.Sleep(5 * time.Second)
	synctest.Wait()
	calls := s.calls.Calls()
	var lines []string
	for _, c := range calls[s.seen:] {
		op := strings.ToUpper(strings.ReplaceAll(string(c.Op), " ", "-"))
		lines = append(lines, randomParts.ReplaceAllString(op+" "+c.Key, "$1-ID"))
	}
	s.seen = len(calls)
	// A start reads these objects while it reads the manifest, which may take several requests.
	for _, read := range []string{"GET meters/REQUESTS", "GET meters/BACKUP"} {
		if i := slices.Index(lines, read); i >= 0 {
			lines = slices.Insert(slices.Delete(lines, i, i+1), 0, read)
		}
	}
	// Workers read state and write packs concurrently, so these count as one kind of request. So do the
	// concurrent requests that test the bucket.
	op := func(line string) string {
		if strings.Contains(line, "/probe-") || line == "LIST meters/" {
			return "probe"
		}
		return strings.Replace(line[:strings.Index(line, " ")], "GET-RANGE", "PUT", 1)
	}
	for from := 0; from < len(lines); {
		to := from
		for to < len(lines) && op(lines[to]) == op(lines[from]) {
			to++
		}
		slices.Sort(lines[from:to])
		from = to
	}
	fmt.Fprintf(&s.text, "# %s\n", name)
	if len(lines) == 0 {
		s.text.WriteString("(none)\n")
	}
	for from := 0; from < len(lines); {
		to := from
		for to < len(lines) && lines[to] == lines[from] {
			to++
		}
		s.text.WriteString(lines[from])
		if to-from > 1 {
			fmt.Fprintf(&s.text, " (%d times)", to-from)
		}
		s.text.WriteByte('\n')
		from = to
	}
	s.text.WriteByte('\n')
}

// do calls f with the coordinator's state machine.
func (s *script) do(co *runtest.Process, f func(m *coord.Machine, now time.Time) error) {
	s.T.Helper()
	var refused error
	err := co.Driver.Load().Do(s.Ctx, func(m *coord.Machine, now time.Time) { refused = f(m, now) })
	if err != nil || refused != nil {
		s.T.Fatal(err, refused)
	}
}

// golden compares the recorded requests with a golden file.
func (s *script) golden(name string) {
	s.T.Helper()
	golden.Check(s.T, filepath.Join("testdata", name+".golden"), s.text.String())
}

// stop ends the job after a final checkpoint.
func (s *script) stop(co *runtest.Process) {
	co.Driver.Load().RequestStop()
	<-co.Ended
}

// The golden file lists every storage request of a job with one worker.
func TestRequestsOfOneWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		var co, w *runtest.Process
		start := func() {
			co = s.Coordinator()
			synctest.Wait()
			w = s.Worker("worker-0")
		}
		s.step("first start", start)
		s.step("steady snapshot", s.send)
		s.step("idle minute", func() { time.Sleep(time.Minute) })
		for range 12 {
			s.step("steady snapshot", s.send)
		}
		s.step("steady snapshot, followed by a round of compactions", s.send)
		s.step("savepoint", func() {
			s.do(co, func(m *coord.Machine, now time.Time) error { return m.Savepoint("s1", "mid", now) })
		})
		s.step("the coordinator dies, and another takes over", func() {
			co.Kill()
			co = s.Coordinator()
		})
		s.step("steady snapshot under the new coordinator", s.send)
		s.step("the worker dies, and another joins", func() {
			w.Kill()
			w = s.Worker("worker-1")
		})
		s.step("steady snapshot of the new worker, which looks up the keys' state", s.send)
		s.step("stop", func() { s.stop(co) })
		s.step("resume", start)
		s.step("end of input", func() {
			s.in.Close()
			<-co.Ended
		})
		s.golden("requests-one")
		s.Fsck()
	})
}

// The golden file lists every storage request of a job with two workers.
func TestRequestsOfTwoWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		var co *runtest.Process
		s.step("first start", func() {
			co = s.Coordinator()
			synctest.Wait()
			s.Worker("worker-0")
			time.Sleep(time.Millisecond)
			s.Worker("worker-1")
		})
		s.step("steady checkpoint, whose few rows need no shuffle object", s.send)
		s.step("idle minute", func() { time.Sleep(time.Minute) })
		s.step("from 2 partitions to 6", func() {
			s.do(co, func(m *coord.Machine, now time.Time) error { return m.Rescale(6, now) })
		})
		s.partitions(6)
		s.step("steady snapshot", s.send)
		s.step("from 6 partitions to 3", func() {
			s.do(co, func(m *coord.Machine, now time.Time) error { return m.Rescale(3, now) })
		})
		s.partitions(3)
		s.step("the coordinator dies, and another takes over", func() {
			co.Kill()
			co = s.Coordinator()
		})
		s.step("steady snapshot under the new coordinator", s.send)
		s.step("stop with a savepoint", func() {
			s.do(co, func(m *coord.Machine, now time.Time) error {
				return m.StopWithSavepoint("s1", "last", false, now, now.Add(time.Minute))
			})
			<-co.Ended
		})
		s.golden("requests-two")
		s.Fsck()
		if n := checkpoint.RowsRead(s.Manifest()); n != int64(s.sent) {
			t.Errorf("%d rows were read, want %d", n, s.sent)
		}
	})
}

// partitions checks the number of partitions in the manifest.
func (s *script) partitions(want int) {
	s.T.Helper()
	if got := len(s.Manifest().Stages[0].Partitions); got != want {
		s.T.Fatalf("%d partitions, want %d", got, want)
	}
	s.seen = len(s.calls.Calls()) // reading the manifest above was not a request of the job
}
