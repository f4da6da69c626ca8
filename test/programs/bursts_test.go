package programs

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var bursts = flag.Int("bursts", 0, "bursts of input for which sabot autoscale starts and stops workers, about a minute each")

// Bursts of input bring workers up, and they go when it has been read. That takes less work than a fixed number
// of workers for the bursts, and no row is lost or counted twice.
func TestWorkersFollowBursts(t *testing.T) {
	tier.Full(t)
	if *bursts == 0 {
		t.Skip("it takes a minute for each burst: set -bursts")
	}
	const (
		each = 30_000 // rows of a burst
		rate = 400    // rows per second that a worker reads
		most = 6
	)
	j := newJob(t, "flights", slice)
	in := filepath.Join(j.dir, "in")
	if err := os.Mkdir(in, 0o755); err != nil {
		t.Fatal(err)
	}
	j.input = filepath.Join(in, "*.parquet")
	c := newCluster(j, j.bucket(), "--watch", "200ms")
	web := freeport.Must(t)
	copyRows(t, slice, filepath.Join(in, "0000.parquet"), 0, 1000)
	c.coordinator(0, "--http", web, "--scale-down", "20s")
	c.autoscale(web, most, "--rate", fmt.Sprint(rate))

	s := sampler{t: t, url: "http://" + web + "/v1/scaling", pid: c.procs["autoscale"].Process.Pid}
	s.until("the first rows are read", func() bool { return s.lag == 0 && s.workers == 1 })
	began := time.Now()
	s.seconds, s.lags = 0, nil
	next := int64(1000)
	for i := range *bursts {
		for part := range int64(10) {
			end := min(next+each/10, 150_000)
			copyRows(t, slice, filepath.Join(in, fmt.Sprintf("%04d.parquet", int64(i)*10+part+1)), next, end)
			next = end
		}
		s.until("workers have started", func() bool { return s.workers > 2 })
		s.until("the burst has been read", func() bool { return s.lag == 0 })
		s.until("the workers have gone", func() bool { return s.workers == 1 })
		calm := time.Now()
		s.until("the calm is over", func() bool { return time.Since(calm) > 20*time.Second })
	}
	fixed := float64(s.highest) * time.Since(began).Seconds()
	slices.Sort(s.lags)
	t.Logf("%d bursts: at most %d workers, %.0f worker-seconds instead of %.0f; time without having read everything: median %.1f s, p99 %.1f s",
		*bursts, s.highest, s.seconds, fixed, s.lags[len(s.lags)/2], s.lags[len(s.lags)*99/100])
	if s.seconds > 0.75*fixed {
		t.Errorf("the workers ran for %.0f s in total; %d workers all the time would have been %.0f s", s.seconds, s.highest, fixed)
	}
	for _, name := range []string{"autoscale", "coordinator-0"} {
		c.signal(name, syscall.SIGTERM)
		c.exited(name)
	}
	copyRows(t, slice, filepath.Join(in, "9999.parquet"), next, 150_000)
	t.Log(j.finish())
	j.exact(mustFlights(t, slice))
}

// sampler watches the workers and the lag of a job.
type sampler struct {
	t       *testing.T
	url     string
	pid     int // of the process that starts the workers
	workers int
	highest int
	lag     int64     // rows
	calm    time.Time // when no rows were left last
	lags    []float64 // by sample: how long there have been some, in seconds
	seconds float64   // that workers have run in total
}

// until takes samples until f returns true.
func (s *sampler) until(what string, f func() bool) {
	s.t.Helper()
	last := time.Now()
	tier.Wait(s.t, what, func() bool {
		s.sample()
		now := time.Now()
		s.seconds += float64(s.workers) * now.Sub(last).Seconds()
		last = now
		return f()
	}, func() string { return fmt.Sprintf("%d workers, %d rows left", s.workers, s.lag) })
}

func (s *sampler) sample() {
	s.workers = 0
	found, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", s.pid)) // the pattern is valid
	for _, path := range found {
		text, _ := os.ReadFile(path) // the thread may have ended
		s.workers += len(strings.Fields(string(text)))
	}
	s.highest = max(s.highest, s.workers)
	s.lag = -1
	answer, err := http.Get(s.url)
	if err != nil {
		return // the coordinator is starting
	}
	defer answer.Body.Close()
	var d struct {
		LagRows int64 `json:"lag_rows"`
		Stale   bool
	}
	if json.NewDecoder(answer.Body).Decode(&d) != nil || d.Stale {
		return
	}
	if s.lag = d.LagRows; s.lag == 0 || s.calm.IsZero() {
		s.calm = time.Now()
	}
	s.lags = append(s.lags, time.Since(s.calm).Seconds())
}
