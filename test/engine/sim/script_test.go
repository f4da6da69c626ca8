package sim

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// script controls one history. It lets the job run until a condition holds, then does something
// that would hardly happen by chance, and continues. All other decisions are random, without
// faults.
//
// After a change of the simulation, a script may no longer reach its situation. It then fails with
// "not reached".
type script struct{ *job }

// scenario is a named script. After play has returned, the job runs to its end without faults, and
// the usual invariants are checked.
type scenario struct {
	name    string
	workers int
	play    func(s *script)
}

// halted is the panic value that ends a script after a violation.
type halted struct{}

const (
	notReached  = "not reached: "
	staleReport = "reports of an old generation"
	forGood     = 1 << 40 // in steps
)

// run plays the scenario and returns the result.
func (sc scenario) run(seed int64, rules Rules) Outcome {
	w := newWorld(&choices{fair: rand.New(rand.NewSource(seed))}, rules, sc.workers, Steady)
	w.scripted, w.pace, w.trace = true, 12, []string{}
	for s := range w.arrived {
		w.arrived[s] = arrivals{rows: splitRows, gap: splitRows}
	}
	s := &script{w.jobs[0]}
	func() {
		defer func() {
			if r := recover(); r != nil && r != (halted{}) {
				panic(r)
			}
		}()
		sc.play(s)
		if w.violation == "" {
			w.end()
		}
	}()
	return Outcome{Violation: w.violation, Step: w.step, Stats: w.stats, Trace: w.trace}
}

// until runs the job until a condition holds. Goal describes the condition for failures.
func (s *script) until(goal string, holds func() bool) {
	for range 20000 {
		if s.violation != "" {
			panic(halted{})
		}
		if holds() {
			return
		}
		s.step++
		s.world.runStep()
	}
	s.must(goal, false)
}

// untilCommit is like until, for conditions that can only change with a commit.
func (s *script) untilCommit(goal string, holds func() bool) {
	was := -1
	s.until(goal, func() bool {
		if s.stats["commits"] == was {
			return false
		}
		was = s.stats["commits"]
		return holds()
	})
}

// must fails the script as "not reached" if a condition does not hold.
func (s *script) must(goal string, holds bool) {
	if !holds {
		s.fail(notReached+"%s; %s", goal, s.describe())
	}
	if s.violation != "" {
		panic(halted{})
	}
}

// never reports a violation if something has happened that must not happen.
func (s *script) never(event string, happened bool) {
	if happened {
		s.fail("%s", event)
	}
	if s.violation != "" {
		panic(halted{})
	}
}

// worker runs the job until a condition holds for one of its workers, and returns that worker.
func (s *script) worker(goal string, holds func(k *worker) bool) (found *worker) {
	s.until(goal, func() bool {
		for _, k := range s.workers {
			if k.g != nil && k.frozen == 0 && holds(k) {
				found = k
				return true
			}
		}
		return false
	})
	return found
}

// leads runs the job until the current coordinator meets a condition, and returns that coordinator.
func (s *script) leads(goal string, holds func(c *coordinator) bool) (found *coordinator) {
	s.until(goal, func() bool {
		found = s.leader()
		return found != nil && found.manifest.Term == s.current.Term && holds(found)
	})
	return found
}

// shared runs the job until all workers have an assignment and a snapshot is committed.
func (s *script) shared() {
	s.until("all workers have an assignment", func() bool {
		ready := s.current != nil && s.current.Epoch > 0 && len(s.current.Groups) == len(s.workers)
		for _, k := range s.workers {
			ready = ready && k.g != nil && k.g.shared
		}
		return ready
	})
}

// commits runs the job for n more commits.
func (s *script) commits(n int) {
	to := s.stats["commits"] + n
	s.until(fmt.Sprint(n, " more commits"), func() bool { return s.stats["commits"] >= to })
}

// sees runs the job until the counter stat increases.
func (s *script) sees(stat string) {
	was := s.stats[stat]
	s.until(stat, func() bool { return s.stats[stat] > was })
}

// after calls do, and runs the job until an event is counted that do causes, at once or later.
func (s *script) after(do func(), stat string) {
	was := s.stats[stat]
	do()
	s.until(stat, func() bool { return s.stats[stat] > was })
}

// wait runs the job for some virtual time.
func (s *script) wait(d time.Duration) {
	end := s.now.Add(d)
	s.until("time passes", func() bool { return s.now.After(end) })
}

// restarts runs the job until a checkpoint of a later generation is committed.
func (s *script) restarts() {
	generation := s.current.Generation
	s.until("the generation rises", func() bool { return s.current.Generation > generation })
	s.checkpoints(1)
}

// checkpoints runs the job until n more checkpoints are committed.
func (s *script) checkpoints(n int) {
	for range n {
		epoch := s.current.Epoch
		s.until("a checkpoint is committed", func() bool { return s.current.Epoch > epoch })
	}
}

// slow makes the workers read few rows, so that the input does not end before the script does.
func (s *script) slow() { s.overrides.rows = func(*worker) bool { return s.intn(8) == 0 } }

// slower is like slow, for scripts that wait for compactions.
func (s *script) slower() { s.overrides.rows = func(*worker) bool { return s.intn(24) == 0 } }

// still stops reading from all splits.
func (s *script) still() { s.overrides.rows = func(*worker) bool { return false } }

// reports sets the fate of the next report for which a condition holds.
func (s *script) reports(f delivery, holds func(r *pb.Report) bool) {
	done := false
	s.overrides.report = func(_ *coordinator, r *pb.Report) delivery {
		if done || !holds(r) {
			return delivered
		}
		done = true
		return f
	}
}

// commitsOf sets the fates of the next commits of a coordinator.
func (s *script) commitsOf(c *coordinator, fates ...delivery) {
	s.overrides.commit = func(j *job, body []byte) delivery {
		manifest, err := checkpoint.DecodeManifest(body)
		if err != nil || manifest.Term != c.manifest.Term || len(fates) == 0 {
			return delivered
		}
		f := fates[0]
		fates = fates[1:]
		return f
	}
}

// replace freezes the coordinator, and runs the job until another one leads.
func (s *script) replace(c *coordinator) *coordinator {
	c.frozen = forGood
	for _, k := range s.workers {
		if k.conn != nil && k.conn.to == c {
			k.disconnect() // their connection is dead
		}
	}
	return s.leads("another coordinator leads", func(x *coordinator) bool { return x != c })
}

// gone runs the job until a worker's assignment belongs to others, which have committed since.
func (s *script) gone(k *worker) {
	s.until("other workers own the assignment", func() bool {
		return !slices.ContainsFunc(s.current.Groups, func(g *pb.Group) bool { return g.Worker == k.name })
	})
	s.commits(3)
}

// TestScenarios plays each scenario with several seeds.
func TestScenarios(t *testing.T) {
	n := int64(8)
	if tier.IsUnit() {
		n = 1
	}
	for _, sc := range scenarios() {
		t.Run(sc.name, func(t *testing.T) {
			for seed := range n {
				if o := sc.run(seed, nil); o.Violation != "" {
					t.Fatalf("seed %d, step %d: %s\n%s", seed, o.Step, o.Violation,
						strings.Join(o.Trace[max(0, len(o.Trace)-60):], "\n"))
				}
			}
		})
	}
}

func scenarios() (all []scenario) {
	all = append(all, workerScenarios()...)
	all = append(all, commitScenarios()...)
	all = append(all, shuffleScenarios()...)
	all = append(all, stateScenarios()...)
	return append(all, pinScenarios()...)
}
