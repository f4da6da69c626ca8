package inputs

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/cli/cost"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/timers"
)

// A busy invocation sends ten requests to the job's bucket, and an idle one reads the lease, the manifest and the
// requests. Estimates of costs rely on these numbers.
func TestRequestsOfInvocations(t *testing.T) { synctest.Test(t, testRequestsOfInvocations) }

func testRequestsOfInvocations(t *testing.T) {
	time.Sleep(time.Until(time.Unix(1_701_000_000, 0))) // the rows are not from the future
	bucket := fault.Wrap(fault.Shared(mem.New()), nil)
	outputs := &resultsByOutput{of: map[connectors.OutputID][]sum{}}
	var input days
	var rows int64
	warm := run.Options{Store: bucket, Lanes: 1, Plans: new(checkpoint.Cache)}
	invocation := func(want run.InvocationEnd) (calls []string) {
		t.Helper()
		before, running := len(bucket.Calls()), runtime.NumGoroutine()
		res, err := run.Invoke(t.Context(), dailyJob(input, sabot.Tumbling(time.Hour), time.Minute, outputs), warm)
		if err != nil || res.End != want || res.RowsRead != rows {
			t.Fatalf("the invocation ended with %+v, %v, want %s and %d rows", res, err, want, rows)
		}
		for began := time.Now(); runtime.NumGoroutine() > running; time.Sleep(time.Millisecond) {
			if time.Since(began) > tier.Timeout {
				buf := make([]byte, 1<<16)
				t.Fatalf("%d goroutines have survived the invocation:\n%s", runtime.NumGoroutine()-running, buf[:runtime.Stack(buf, true)])
			}
		}
		for _, c := range bucket.Calls()[before:] {
			if c.Op != fault.Delete { // which stores do not charge for
				calls = append(calls, fmt.Sprint(c.Op, " ", c.Key))
			}
		}
		return calls
	}
	for day := range 6 {
		var more []runtest.Measure
		for i := range 100 {
			more = append(more, runtest.Measure{At: time.Unix(1_700_000_000+int64(day*86400+i*300), 0), Meter: string(rune('a' + i%5)), Value: 1})
		}
		input = append(input, more)
		rows += int64(len(more))
		check := func(what string, calls []string, reads, writes int) {
			for _, c := range calls {
				if strings.HasPrefix(c, "get") {
					reads--
				} else {
					writes--
				}
			}
			if reads < 0 || writes < 0 {
				t.Errorf("%s of day %d sent more requests than internal/cli/cost says:\n%s", what, day, strings.Join(calls, "\n"))
			}
		}
		calls := invocation(run.InvocationIdle)
		if day > 1 { // before, there is no state to read, and the bucket is new
			check("the invocation", calls, cost.InvocationReads, cost.InvocationWrites)
		}
		check("the idle invocation", invocation(run.InvocationIdle), cost.IdleReads, 0)
	}
	warm.Plans = nil
	if calls := invocation(run.InvocationIdle); len(calls) != cost.IdleReads+1 {
		t.Errorf("a cold invocation sent %q, want one more request, for the plan", calls)
	}
}

// An invocation returns before its deadline although there is more to read, and the next one continues.
func TestInvocationEndsInTime(t *testing.T) {
	bucket, outputs := mem.New(), &resultsByOutput{of: map[connectors.OutputID][]sum{}}
	var rows []runtest.Measure
	for i := range 3000 {
		rows = append(rows, runtest.Measure{At: time.Unix(1_700_000_000+int64(i), 0), Meter: "a", Value: 1})
	}
	read := int64(0)
	for range 2 {
		ctx, cancel := context.WithTimeout(t.Context(), 900*time.Millisecond)
		res, err := run.Invoke(ctx, dailyJob(days{rows}, sabot.Tumbling(time.Hour), time.Minute, outputs), run.Options{Store: bucket, Rate: 1000})
		if err != nil || res.End != run.InvocationDeadline || res.RowsRead <= read || ctx.Err() != nil {
			t.Fatalf("the invocation ended with %+v, %v, %v after %d rows", res, err, ctx.Err(), read)
		}
		read = res.RowsRead
		cancel()
	}
}

// Invocations overlap, and some are killed. The results must match an undisturbed run.
func TestInvocationsOverlap(t *testing.T) {
	tier.Integration(t)
	ends := map[run.InvocationEnd]int{}
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 2))
		bucket, outputs := mem.New(), &resultsByOutput{of: map[connectors.OutputID][]sum{}}
		d := &daily{size: time.Hour, slide: time.Hour}
		var rows []runtest.Measure
		for range 5000 {
			rows = append(rows, runtest.Measure{At: time.Unix(1_700_000_000+int64(r.IntN(100_000)), 0).UTC(), Meter: string(rune('a' + r.IntN(3))), Value: 1})
		}
		d.add(rows)
		job := func() *sabot.Job {
			return dailyJob(days{rows[:2000], rows[2000:]}, sabot.Tumbling(time.Hour), neverLate, outputs)
		}
		var mu sync.Mutex
		var invocations sync.WaitGroup
		for range 12 {
			abort := make(chan struct{})
			invocations.Go(func() {
				res, err := run.Invoke(t.Context(), job(), run.Options{Store: bucket, Rate: 20_000, Checkpoint: 10 * time.Millisecond, Abort: abort})
				if err != nil && !errors.Is(err, run.ErrAborted) {
					t.Errorf("seed %d: %v", seed, err)
				}
				mu.Lock()
				defer mu.Unlock()
				ends[res.End]++
			})
			time.Sleep(time.Duration(r.IntN(80)) * time.Millisecond)
			if r.IntN(2) == 0 {
				close(abort)
			}
		}
		invocations.Wait()
		if res, err := run.Run(t.Context(), job(), run.Options{Store: bucket}); err != nil || !res.Finished {
			t.Fatalf("seed %d: %+v, %v", seed, res, err)
		}
		d.end()
		d.check(t, 0, outputs)
	}
	if ends[run.InvocationBusy] == 0 || ends[""] == 0 {
		t.Errorf("the invocations ended with %v, want some that were busy, and some that were killed", ends)
	}
}

// The time between invocations does not count toward the idle timeout. But each invocation counts as a step, or windows
// would wait for a silent split for ever.
func TestSilenceBetweenInvocations(t *testing.T) {
	for name, c := range map[string]struct {
		apart bool // the silent split is one of another source
		open  bool
		fixed bool // which does not look for splits while a job runs
	}{
		"a split":                 {false, true, false},
		"a source":                {true, true, false},
		"a source without splits": {true, false, false},
		"files without a watch":   {true, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(time.Unix(1_700_001_000, 0))) // the rows are not from the future
				busy, quiet, p := newLibrary(), newLibrary(), &pages{out: map[string][]runtest.Measure{}}
				bucket := mem.New()
				invocation := func() string {
					t.Helper()
					job := sabot.NewJob("meters")
					at := sabot.EventTime("at", sabot.IdleAfter(time.Hour))
					books := job.Source("busy", busy, at)
					other := connectors.Source(quiet)
					if c.apart {
						if c.fixed {
							other = withoutDiscovery{quiet}
						}
						books = books.Union(job.Source("quiet", other, at))
					}
					countPages(books, p)
					if res, err := run.Invoke(t.Context(), job, run.Options{Store: bucket}); err != nil || res.End != run.InvocationIdle {
						t.Fatalf("the invocation ended with %+v, %v", res, err)
					}
					return p.text()
				}
				busy.add("b0", 1, true)
				if !c.apart {
					quiet = busy
				}
				quiet.add("q", 1, c.open)
				invocation()
				busy.add("b1", 1, true)
				for i := range timers.IdlePolls {
					if got := invocation(); got != "" {
						t.Fatalf("invocation %d has published %q, although the silent split may only be behind", i, got)
					}
					time.Sleep(24 * time.Hour)
				}
				invocation()
				time.Sleep(24 * time.Hour)
				if got, want := invocation(), "b0:1 q:1"; got != want {
					t.Errorf("published %q, want %q", got, want)
				}
			})
		})
	}
}

// An invocation does not wait for the first file of a source, nor for an idle timeout.
func TestInvocationBeforeFirstFile(t *testing.T) {
	busy, p, job := newLibrary(), &pages{out: map[string][]runtest.Measure{}}, sabot.NewJob("meters")
	busy.add("b", 3, false)
	books := job.Source("busy", busy, sabot.EventTime("at", sabot.IdleAfter(time.Hour)))
	countPages(books.Union(job.Source("empty", newLibrary(), sabot.EventTime("at"))), p)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if res, err := run.Invoke(ctx, job, run.Options{Store: mem.New()}); err != nil || res.End != run.InvocationIdle || res.RowsRead != 3 {
		t.Errorf("the invocation ended with %+v, %v", res, err)
	}
	if got := p.text(); got != "" {
		t.Errorf("published %q before all sources had rows", got)
	}
}
