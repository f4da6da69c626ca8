package sim

import (
	"context"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// world is the state of one simulated history.
type world struct {
	*choices
	rules        Rules
	now          time.Time
	step         int
	healed       bool     // faults have ended; everything must now finish
	pace         int      // maximum duration of a step in milliseconds
	faultDivisor int      // divides all fault probabilities
	scripted     bool     // no random faults: a scenario injects its own
	depth        int      // nesting of runOthers and startCoordinator
	violation    string   // first violation of an invariant; empty: none
	trace        []string // log of events; nil: disabled

	bucket      *mem.Bucket
	late        []func()       // delayed requests that have not taken effect yet
	outageUntil int            // step until which the bucket refuses all requests
	jobs        []*job         // the job, and its clone if there is one
	overrides   overrides      // decisions of a scenario
	names       int            // number of names given out
	stats       map[string]int // number of events by name

	arrived       [allSplits]arrivals // by split
	splitSchedule *splitSchedule      // when splits appear and disappear; nil: the history is not live
	invocations   bool                // the history is one of Invocations
	synced        bool                // the history is of the kind Synced
	logged        bool                // the history is of the kind Logged
	staged        bool                // each worker runs one stage, like the tasks of a function
	inline        coord.InlineLimits  // zero unless the history is of the kind Inlined
	maxCompaction int64               // bytes; zero unless the history is of the kind Bisected

	edited  bool                               // the history is of the kind Edited
	edits   int                                // number of edits
	awaited map[definition][allSplits]arrivals // the input at each edit whose build waits for the source
	shown   map[*pb.Manifest]shownView         // by committed manifest
}

// Kind is a kind of random history.
type Kind uint8

// The kinds of history.
const (
	Steady Kind = iota // the splits of the source are fixed
	Live               // splits come and go
	// Invocations are short-lived processes that each run the whole job. They may overlap, and each
	// commits its takeover together with its first checkpoint.
	Invocations
	Logged   // like Steady, but the job has a view with a history, and a follower
	Edited   // like Steady, but edits replace the definition of a view
	Inlined  // any of the other kinds, with small snapshots inside the manifest
	Synced   // like Steady, Live or Edited, but clients wait for the views to include their rows
	Bisected // like Steady, but a partition is too large for one compaction
)

func newWorld(c *choices, rules Rules, workers int, kind Kind) *world {
	w := &world{choices: c, rules: rules, now: time.Unix(1_000_000, 0), bucket: mem.New(), stats: map[string]int{}}
	x := c.intn(4)
	w.faultDivisor, w.pace = []int{1, 4, 12, 40}[x], []int{40, 20, 12, 12}[x]
	w.synced = kind == Synced
	w.newArrivals()
	w.staged = c.fair == nil && c.oneIn(8) // scenarios choose for themselves
	if kind == Inlined {
		kind = Kind(c.intn(int(Inlined)))
		w.inline = coord.InlineLimits{Checkpoint: 96, Round: 24 << c.intn(3), Move: 24 << c.intn(3), Manifest: 128}
	}
	if w.synced {
		kind = []Kind{Steady, Live, Edited}[c.intn(3)]
	}
	switch kind {
	case Live:
		w.newSplitSchedule()
	case Invocations:
		w.invocations = true
	case Bisected:
		w.maxCompaction = 8 << c.intn(2)
	case Logged:
		w.logged = true
	case Edited:
		w.edited, w.awaited, w.shown = true, map[definition][allSplits]arrivals{}, map[*pb.Manifest]shownView{}
	}
	w.newJob("job", workers)
	return w
}

func (w *world) fail(format string, args ...any) {
	if w.violation == "" {
		w.violation = fmt.Sprintf(format, args...)
		w.tracef("VIOLATION %s", w.violation)
	}
}

func (w *world) tracef(format string, args ...any) {
	if w.trace != nil {
		w.trace = append(w.trace, fmt.Sprintf("%5d %s ", w.step, w.now.Format("15:04:05.000"))+fmt.Sprintf(format,
			args...))
	}
}

// fault reports whether to inject a fault whose base probability is 1/n.
func (w *world) fault(n int) bool { return !w.healed && !w.scripted && w.oneIn(n*w.faultDivisor) }

func (w *world) name() string { w.names++; return fmt.Sprintf("x%d", w.names) }

// simClock is a virtual clock. While a process sleeps, other actors run.
type simClock struct {
	clock.Clock
	w *world
}

func (c simClock) Now() time.Time { return c.w.now }
func (c simClock) Sleep(_ context.Context, d time.Duration) error {
	c.w.now = c.w.now.Add(d)
	c.w.runOthers(3)
	return nil
}
func (c simClock) Random(int) string { return c.w.name() }

// runOthers runs up to n steps of other actors while the caller is blocked.
func (w *world) runOthers(n int) {
	if w.depth > 2 || w.violation != "" {
		return
	}
	w.depth++
	defer func() { w.depth-- }()
	if len(w.late) > 0 && !w.overrides.holdLate && w.intn(4) == 0 {
		w.applyLate()
	}
	for range w.intn(n + 1) {
		w.runStep()
	}
}

// applyLate applies the oldest delayed request.
func (w *world) applyLate() {
	f := w.late[0]
	w.late = w.late[1:]
	f()
}

// runStep advances the clock and lets one actor do one step.
func (w *world) runStep() {
	w.now = w.now.Add(time.Duration(w.intn(w.pace)) * time.Millisecond)
	if w.fault(3000) {
		w.now = w.now.Add(time.Hour)
		w.tracef("all clocks jump forward by an hour")
	}
	if w.fault(2000) {
		w.outageUntil = w.step + w.intn(200)
		w.tracef("the bucket starts to refuse all requests")
	}
	j := w.jobs[0]
	if len(w.jobs) > 1 {
		j = w.jobs[w.intn(len(w.jobs))]
	}
	j.runStep()
}

// run simulates a history: the given number of steps with faults, and then all steps until the jobs
// have finished.
func (w *world) run(steps int) {
	for w.step = 0; w.step < steps && w.violation == ""; w.step++ {
		w.runStep()
	}
	w.end()
}

// end lets all jobs finish without faults, and checks the result.
func (w *world) end() {
	w.heal()
	for n := 0; n < 20000 && w.violation == "" && !w.ended(); n++ {
		w.step++
		w.runStep()
	}
	w.depth = 99 // keep actors from running while the checks read the bucket
	for _, j := range w.jobs {
		if w.violation == "" && (j.current != nil || j == w.jobs[0]) {
			j.final()
		}
	}
}

// heal ends all faults, and wakes up frozen processes.
func (w *world) heal() {
	w.healed, w.fair, w.outageUntil, w.overrides = true, rand.New(rand.NewSource(1)), 0, overrides{}
	w.pace = min(w.pace, 12) // fast enough for every checkpoint to meet its timeout
	w.tracef("faults end")
	for _, j := range w.jobs {
		for _, c := range j.coords {
			c.frozen = 0
			if w.invocations && !c.over() { // a new invocation must finish the job
				c.die()
			}
		}
		for _, k := range j.workers {
			k.frozen = 0
		}
	}
}

func (w *world) ended() bool {
	return len(w.late) == 0 && !slices.ContainsFunc(w.jobs, func(j *job) bool { return !j.over() })
}

func (w *world) ctx() context.Context { return context.Background() }

// Outcome is the result of a history.
type Outcome struct {
	Violation string         // violation of an invariant; empty: none
	Step      int            // last step
	Choices   []uint16       // choices, for Replay and Shrink
	Stats     map[string]int // number of events by name
	Trace     []string       // log of events, if enabled
}

// Seed runs the random history of a seed.
func Seed(seed int64, steps int, rules Rules, kind Kind) Outcome {
	return history(&choices{r: rand.New(rand.NewSource(seed))}, steps, rules, kind, false)
}

// Replay runs the history with the given choices. All further choices are 0.
func Replay(script []uint16, steps int, rules Rules, kind Kind, trace bool) Outcome {
	return history(&choices{script: script}, steps, rules, kind, trace)
}

func history(c *choices, steps int, rules Rules, kind Kind, trace bool) Outcome {
	w := newWorld(c, rules, 3, kind)
	if trace {
		w.trace = []string{}
	}
	w.run(steps)
	return Outcome{w.violation, w.step, c.made, w.stats, w.trace}
}

// Shrink minimizes the choices in made, while preserving a violation with the same prefix as bad.
func Shrink(made []uint16, steps int, rules Rules, kind Kind, bad string, attempts int) []uint16 {
	how := bad[:min(len(bad), 12)]
	return shrink(made, func(script []uint16) int {
		o := Replay(script, steps, rules, kind, false)
		if strings.HasPrefix(o.Violation, how) {
			return max(1, len(o.Choices))
		}
		return 0
	}, attempts)
}
