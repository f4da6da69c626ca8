package scaling

import (
	"cmp"
	"math"
	"slices"
	"testing"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// jobModel is a job whose workers follow a Tracker. Rates are in workers' worth of rows.
type jobModel struct {
	arrival  float64
	capacity func(workers float64) float64
	waits    bool // all workers look busy while the job is behind
	suspect  Reason
	most     int // workers that the autoscaler starts; 0: any number

	tracker *Tracker
	sample  Sample
	last    Status
}

func (j *jobModel) start(workers int) {
	j.tracker = NewTracker(Limits{Max: 16, Settle: time.Minute})
	j.sample = Sample{At: noon, Workers: workers, Partitions: 1024, Suspect: j.suspect}
}

// run returns the changes of the number of workers within some seconds.
func (j *jobModel) run(seconds int) (decisions []int) {
	const perWorker = 1000
	s := &j.sample
	for range seconds {
		s.At = s.At.Add(time.Second)
		s.Lag += int64(j.arrival * perWorker)
		capacity := j.capacity(float64(s.Workers)) * perWorker
		read := min(s.Lag, int64(capacity))
		s.Lag -= read
		s.Rows += read
		s.Peak = float64(read) / capacity
		s.Busy = float64(read) / perWorker
		if j.waits && s.Lag > 0 {
			s.Busy = float64(s.Workers)
		}
		s.Work = s.Busy
		j.last = j.tracker.Observe(*s)
		if n := min(j.last.Workers, cmp.Or(j.most, math.MaxInt)); n != s.Workers {
			s.Workers = n
			decisions = append(decisions, s.Workers)
		}
	}
	return decisions
}

func upTo(limit float64) func(float64) float64 {
	return func(workers float64) float64 { return min(workers, limit) }
}

func TestWorkersMustRaiseTheRate(t *testing.T) {
	hotKey := func(workers float64) float64 { return 1 / (0.9 + 0.1/workers) }
	sixSplits := func(workers float64) float64 { return 6 / math.Ceil(6/workers) }
	for name, c := range map[string]struct {
		job    jobModel
		want   []int // the first number is given
		reason string
	}{
		"a saturated service": {
			jobModel{arrival: 3, capacity: upTo(1), waits: true, suspect: SplitLimited}, []int{1, 2, 1}, "no-gain",
		},
		"a larger service": {jobModel{arrival: 9, capacity: upTo(2.9), waits: true}, []int{1, 2, 4, 8, 4}, "no-gain"},
		"a hot key":        {jobModel{arrival: 3, capacity: hotKey, suspect: KeyLimited}, []int{1, 2, 1}, "hot-key"},
		"a hot key on many workers": {
			jobModel{arrival: 20, capacity: hotKey, suspect: KeyLimited}, []int{6, 12, 6}, "hot-key",
		},
		"six splits": {
			jobModel{arrival: 20, capacity: sixSplits, suspect: SplitLimited}, []int{3, 6, 12, 6}, "single-split",
		},
		"never below the proven number": {
			jobModel{arrival: 20, capacity: func(w float64) float64 { return min(w/2, 2) }},
			[]int{4, 8, 4}, "no-gain",
		},
		"the autoscaler has a lower maximum": {
			jobModel{arrival: 20, capacity: upTo(4), waits: true, most: 6}, []int{4, 6, 4}, "no-gain",
		},
		"all help":  {jobModel{arrival: 20, capacity: upTo(99)}, []int{1, 2, 4, 8, 16}, "steady"},
		"no input":  {jobModel{capacity: upTo(99)}, []int{8, 1}, "steady"},
		"a trickle": {jobModel{arrival: 0.01, capacity: upTo(99)}, []int{8, 1}, "steady"},
	} {
		c.job.start(c.want[0])
		if got := c.job.run(180); !slices.Equal(got, c.want[1:]) || c.job.last.Reason.String() != c.reason {
			t.Errorf("%s: decisions %v and %s, want %v and %s", name, got, c.job.last.Reason, c.want[1:], c.reason)
		}
	}
}

func TestFailoverDuringATrial(t *testing.T) {
	j := jobModel{arrival: 9, capacity: upTo(1), waits: true}
	j.start(1)
	decisions := j.run(25)
	for range 4 {
		advice := j.tracker.Advice()
		j.tracker = NewTracker(j.tracker.limits)
		j.tracker.Resume(advice)
		decisions = append(decisions, j.run(20)...)
	}
	decisions = append(decisions, j.run(60)...)
	if !slices.Equal(decisions, []int{2, 1}) {
		t.Errorf("decisions %v, want 2 and then 1", decisions)
	}
}

func TestFailedIncreaseIsRetried(t *testing.T) {
	j := jobModel{arrival: 3, capacity: upTo(1), waits: true}
	j.start(1)
	if got, want := j.run(1000), []int{2, 1, 2, 1, 2, 1}; !slices.Equal(got, want) {
		t.Errorf("decisions %v, want %v, with growing pauses", got, want)
	}
	j.capacity = upTo(99)
	got := j.run(900)
	if j.sample.Lag > 0 {
		t.Errorf("the service has recovered, but the lag is %d after the decisions %v", j.sample.Lag, got)
	}
}

func TestUnknownIsNotZero(t *testing.T) {
	j := jobModel{arrival: 2, capacity: upTo(99)}
	j.start(4)
	j.run(5)
	j.sample.Lag += 50_000
	j.sample.Basis++
	j.run(16)
	if math.Abs(j.last.Facts.Arrival-2000) > 1 {
		t.Errorf("%v rows arrive per second after a lag has become known, want 2000", j.last.Facts.Arrival)
	}
	j.arrival = 0
	j.sample.Partial = true
	if got := j.run(300); len(got) > 0 || j.last.Reason != Stale {
		t.Errorf("decisions %v and %s while the source is unreachable, want none", got, j.last.Reason)
	}
	j.sample.Partial = false
	j.sample.Partitions = 0
	if got := j.run(90); !slices.Equal(got, []int{1}) {
		t.Errorf("decisions %v after all files have been read, want the minimum", got)
	}
}

// Rows that only fill the queue of a slow lane do not show its rate.
func TestQueuedRowsAreNotDone(t *testing.T) {
	tracker := NewTracker(Limits{})
	tracker.Observe(Sample{At: noon.Add(-time.Second), Workers: 2, Moving: true})
	const before = 9000 // rows that the move commits
	for second := range int64(50) {
		st := tracker.Observe(Sample{
			At:         noon.Add(time.Duration(second) * time.Second),
			Rows:       before + 5000*second,
			Committed:  before + second/20*20_000,
			Queued:     second%20 > 3,
			Busy:       1,
			Peak:       1,
			Partitions: 8,
			Workers:    2,
		})
		if second < 20 && !st.Reason.Frozen() {
			t.Fatalf("before the first commit: %+v, want no decision", st)
		}
		if second >= 20 && math.Abs(st.Facts.PerWorker-1000) > 1 {
			t.Fatalf("after %d seconds: %v rows per worker, want 1000", second, st.Facts.PerWorker)
		}
	}
}

func TestHotKeyThatHoldsUpACheckpoint(t *testing.T) {
	j := jobModel{arrival: 3, capacity: upTo(99), suspect: KeyLimited}
	j.start(1)
	j.run(17)
	j.sample.Queued = true // The second worker reads as much as the first, but nothing is committed.
	if got := j.run(60); !slices.Equal(got, []int{1}) || j.last.Reason != KeyLimited {
		t.Errorf("decisions %v and %s, want the second worker taken back", got, j.last.Reason)
	}
}

func TestSilenceTakesOneDecision(t *testing.T) {
	j := jobModel{arrival: 5, capacity: upTo(99)}
	j.start(8)
	j.run(100)
	j.arrival = 0
	if got := j.run(150); !slices.Equal(got, []int{1}) {
		t.Errorf("decisions %v, want only the minimum", got)
	}
}

func TestBurstIsNoGain(t *testing.T) {
	j := jobModel{arrival: 9, capacity: upTo(1), waits: true}
	j.start(1)
	j.tracker = NewTracker(Limits{})
	got := j.run(16)
	j.capacity = upTo(2)
	got = append(got, j.run(10)...)
	j.capacity = upTo(1)
	got = append(got, j.run(300)...)
	if want := []int{2, 1}; !slices.Equal(got, want) {
		t.Errorf("decisions %v, want %v", got, want)
	}
}

func TestOutageDoesNotFailATrial(t *testing.T) {
	j := jobModel{arrival: 20, capacity: upTo(4)}
	j.start(4)
	got := j.run(16)
	j.sample.Partial = true
	j.capacity = upTo(1)
	got = append(got, j.run(100)...)
	j.sample.Partial = false
	j.capacity = upTo(99)
	got = append(got, j.run(60)...)
	if want := []int{8, 16}; !slices.Equal(got, want) {
		t.Errorf("decisions %v, want %v", got, want)
	}
}

func TestBackfillKeepsItsWorkers(t *testing.T) {
	for _, s := range []Sample{{Peak: 0.85, Busy: 6}, {Peak: 0.3, Busy: 2, Lag: 100}} {
		tracker := NewTracker(Limits{Settle: time.Minute})
		s.Workers = 8
		s.Partitions = 64
		var st Status
		for second := range 150 {
			s.At = noon.Add(time.Duration(second) * time.Second)
			st = tracker.Observe(s)
		}
		if st.Workers != 8 || st.Reason != Unknown {
			t.Errorf("at a utilization of %v: %+v, want 8 workers at an unknown rate", s.Peak, st.Decision)
		}
	}
}
