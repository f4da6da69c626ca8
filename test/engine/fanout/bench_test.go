package fanout_test

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/run"
)

// slowBucket has the latency of S3.
type slowBucket struct{ objstore.Bucket }

const getLatency, putLatency, invokeLatency = 30 * time.Millisecond, 80 * time.Millisecond, 100 * time.Millisecond

func (b slowBucket) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	time.Sleep(getLatency)
	return b.Bucket.Get(ctx, key)
}

func (b slowBucket) GetRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	time.Sleep(getLatency)
	return b.Bucket.GetRange(ctx, key, off, n)
}

func (b slowBucket) Put(ctx context.Context, key string, body []byte) error {
	time.Sleep(putLatency)
	return b.Bucket.Put(ctx, key, body)
}

func (b slowBucket) PutIf(ctx context.Context, key string, body []byte, v objstore.Version) (objstore.Version, error) {
	time.Sleep(putLatency)
	return b.Bucket.PutIf(ctx, key, body, v)
}

func (b slowBucket) Delete(ctx context.Context, key string) error {
	time.Sleep(getLatency)
	return b.Bucket.Delete(ctx, key)
}

// speedup returns the time that one function needs for a backlog, over the time with 16 tasks. The
// rate limit simulates the CPU of a function, so the result hardly depends on the machine.
func speedup(t testing.TB, backlog, catchUp time.Duration, rate int) float64 {
	took := func(fanOut bool) time.Duration {
		r := newRig(t, changelog)
		r.input = clicks{splits: 32, rows: int(backlog.Seconds()) * rate / 32, fixed: true}
		r.options = run.Options{Store: slowBucket{r.bucket}, Lanes: 1, Rate: rate, Partitions: 16, CatchUp: catchUp}
		if !fanOut {
			r.options.MaxWorkers = 1
		}
		began := time.Now()
		res := r.invoke(timeout, func(ctx context.Context, payload []byte) ([]byte, error) {
			time.Sleep(invokeLatency)
			return r.task(ctx, payload)
		})
		took := time.Since(began)
		t.Logf("%v with %d tasks, %d at once", took, res.Tasks, res.Workers)
		if res.TaskError != nil {
			t.Error(res.TaskError)
		}
		r.finish()
		return took
	}
	return float64(took(false)) / float64(took(true))
}

// This runs in virtual time, so it counts the probing, the waves and the latency, but no CPU time.
func TestSpeedup(t *testing.T) {
	tier.Full(t)
	synctest.Test(t, func(t *testing.T) {
		got := speedup(t, 6*time.Minute, time.Minute, 100)
		if got < 5 {
			t.Errorf("16 tasks are %.1f times as fast as one function, want at least 5", got)
		}
		// make bench-report records this figure.
		if err := report.Print(os.Stdout, true, "speedup of 16 tasks", "x", got); err != nil {
			t.Error(err)
		}
	})
}

// BenchmarkBacklog takes two and a half minutes.
func BenchmarkBacklog(b *testing.B) {
	for b.Loop() {
		b.ReportMetric(speedup(b, 2*time.Minute, 20*time.Second, 5000), "speedup")
	}
}
