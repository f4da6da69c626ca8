package sabottest_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/sabottest"
)

type view struct {
	User string
	At   time.Time
}

type pageView struct {
	User  string
	Views int64
}

// pageViews counts the views of a user until there has been none for half an hour. It expects the timer that
// ends a visit to fire before the next view comes, which is so only if no batch has both.
func pageViews(p *sabot.Proc[string, view, pageView]) {
	last := sabot.NewValue[time.Time](p, "last")
	views := sabot.NewCounter(p, "views")
	over := p.Timer("over", sabot.ByEventTime, func(at time.Time) error {
		if end, _ := last.Get(); end.Add(30 * time.Minute).Equal(at) {
			p.Emit(pageView{p.Key(), views.Get()})
			views.Clear()
		}
		return nil
	})
	p.OnRow(func(v view) error {
		last.Put(v.At)
		views.Inc()
		over.Set(v.At.Add(30 * time.Minute))
		return nil
	})
}

// failing is a test that may fail.
type failing struct {
	testing.TB
	message string
}

func (f *failing) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func (f *failing) Helper() {}

// viewed runs the job of visits and returns the message with which the test fails, or "".
func viewed(t *testing.T, set func(*sabottest.Harness), opts ...sabot.ProcessOption) string {
	job := func() *sabot.Job {
		job := sabot.NewJob("visits")
		in := job.Source("views", sabottest.Source[view](), sabot.EventTime("at"))
		sabot.Process(in.KeyBy("user"), "visits", pageViews, opts...).Sink("out", sabottest.Sink[pageView]())
		return job
	}
	f := &failing{TB: t}
	done := make(chan struct{})
	go func() {
		defer close(done)
		sabottest.Run(f, job, func(h *sabottest.Harness) {
			set(h)
			sabottest.Feed(h, "views", view{"ada", after(0)}, view{"ada", after(60)}, view{"bob", after(4000)},
				view{"ada", after(7200)})
			sabottest.Want(h, "out", pageView{"ada", 2}, pageView{"ada", 1}, pageView{"bob", 1})
		})
	}()
	<-done
	return f.message
}

// A function whose results depend on the batches fails in its first test, and the message names the option
// that helps.
func TestResultsThatDependOnBatches(t *testing.T) {
	none := func(*sabottest.Harness) {}
	seeded := func(h *sabottest.Harness) { h.Seed = 42 }
	if m := viewed(t, seeded); !strings.Contains(m, "sabot.InTimeOrder()") || !strings.Contains(m, "Seed = 42") {
		t.Errorf("without time order, the test fails with %q, want advice", m)
	}
	if m := viewed(t, none, sabot.InTimeOrder()); m != "" {
		t.Errorf("in time order, the test fails: %s", m)
	}
	if m := viewed(t, func(h *sabottest.Harness) { h.BatchesMatter = "this test knows" }); m != "" {
		t.Errorf("with a reason, the test fails: %s", m)
	}
}
