package sabottest_test

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/sabottest"
)

// A sum over windows counts each of them once, with the result that late rows have corrected.
func TestSumOfCorrectedWindows(t *testing.T) {
	tier.Integration(t)
	type total struct {
		Ad string
		N  int64
	}
	job := func() *sabot.Job {
		job := sabot.NewJob("corrected")
		clicks := job.Source("clicks", sabottest.Source[click](), sabot.EventTime("at"))
		clicks.KeyBy("ad").Window(sabot.Tumbling(10*time.Second).Lateness(time.Minute)).Aggregate("counts", sabot.Count().As("n")).
			KeyBy("ad", "window_start").Top("latest", 1, sabot.Desc("pane")).
			KeyBy("ad").Aggregate("total", sabot.Sum("n").As("n")).Final("final").Sink("out", sabottest.Sink[total]())
		return job
	}
	sabottest.CrashEverywhere(t, job, func(h *sabottest.Harness) {
		sabottest.Feed(h, "clicks", click{after(1), "x", nil}, click{after(2), "x", nil},
			click{after(25), "x", nil}, // the watermark passes the first window
			click{after(3), "x", nil}, click{after(4), "y", nil}, click{after(5), "x", nil})
		sabottest.Want(h, "out", total{"x", 5}, total{"y", 1})
	})
}
