package sim

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord"
)

// commitScenarios returns the scenarios of coordinators and their conditional writes.
func commitScenarios() []scenario {
	toCommit := func(c *coordinator) bool { return c.want != nil }
	return []scenario{
		{"coordinator dies before the CAS", 3, func(s *script) {
			s.shared()
			c := s.leads("the coordinator has a manifest to commit", toCommit)
			c.die()
			s.leads("another coordinator leads", func(x *coordinator) bool { return x != c })
			s.sees("groups that continue")
		}},
		{"coordinator dies, and a snapshot gets a new number after more rows were read", 3, func(s *script) {
			s.slow()
			s.shared()
			c := s.leads("a coordinator", func(*coordinator) bool { return true })
			var k *worker
			s.reports(lost, func(r *pb.Report) bool {
				for _, x := range s.workers {
					if x.g != nil && x.g.id == r.Group && len(r.Splits) > 0 && !r.Splits[0].Ended {
						k = x
						return true
					}
				}
				return false
			})
			s.sees("reports lost")
			s.overrides.rows = nil
			s.until("the group has read all its input", func() bool {
				return k.g != nil && k.g.pending == nil && !slices.ContainsFunc(slices.Collect(maps.Values(k.g.pos)),
					func(at int) bool { return at < splitRows })
			})
			c.die()
			s.sees("snapshots renumbered")
		}},
		{"a new coordinator gives the number of a lost snapshot to another group", 2, func(s *script) {
			s.slow()
			s.shared()
			s.still()
			c := s.leads("there is nothing to commit", func(c *coordinator) bool {
				busy := slices.ContainsFunc(c.m.Status(c.now()).Workers,
					func(w coord.WorkerStatus) bool { return w.Open != 0 })
				for _, k := range s.workers {
					busy = busy || k.g == nil || k.g.dirty ||
						len(k.g.published)+len(k.g.tasks)+len(k.g.results)+len(k.conn.toWork) > 0
				}
				return !busy && len(s.current.Exchanges) == 0 && !slices.ContainsFunc(s.current.Outputs,
					func(o *pb.Output) bool { return o.Closed })
			})
			a, b := s.workers[0], s.workers[1]
			only := func(k *worker) func(*worker) bool { return func(x *worker) bool { return x == k } }
			number := uint64(0)
			s.reports(lost, func(r *pb.Report) bool {
				number = r.Snapshot
				return r.Group == a.g.id
			})
			s.overrides.rows = only(a)
			s.sees("reports lost")
			c.die()
			a.frozen, s.pace = forGood, 4 // the other group commits before the frozen one is declared dead
			s.overrides.rows = only(b)
			s.until("the other group has committed a snapshot",
				func() bool { return checkpoint.GroupOf(s.current, b.g.id).Snapshot >= number })
			s.must("the snapshot has the number of the lost snapshot", s.current.Epoch == number)
			a.frozen, s.overrides.rows = 0, nil
			s.sees("snapshots renumbered")
		}},
		{"coordinator dies after the CAS and before the answer", 3, func(s *script) {
			s.shared()
			c := s.leads("the coordinator has a manifest with new snapshots to commit",
				func(c *coordinator) bool { return c.want != nil && c.want.Epoch > s.current.Epoch })
			body := c.want
			c.busy, c.want = true, nil
			_, err := c.store.Commit(s.ctx(), body, c.version)
			s.must("the commit takes effect", err == nil)
			c.die()
			s.leads("another coordinator leads", func(x *coordinator) bool { return x != c })
			s.sees("groups that continue")
		}},
		{"CAS answer lost", 3, func(s *script) {
			s.shared()
			c := s.leads("the coordinator has a manifest to commit", toCommit)
			s.commitsOf(c, responseLost)
			s.sees("answers lost")
			s.commits(2)
			s.must("the coordinator still leads", !c.over() && s.current.Term == c.manifest.Term)
		}},
		{"CAS applied late, after a timeout", 3, func(s *script) {
			s.shared()
			c := s.leads("the coordinator has a manifest to commit", toCommit)
			s.overrides.holdLate = true
			n := 0
			s.overrides.commit = func(*job, []byte) delivery {
				if n++; n == 1 {
					return late
				}
				if len(s.late) > 0 { // apply the first request just before the second one
					s.applyLate()
				}
				return delivered
			}
			s.until("the first request takes effect late, and the second one is refused",
				func() bool { return s.stats["applied late"] == 1 && s.stats["412"] == 1 })
			s.commits(2)
			s.must("the coordinator still leads", !c.over() && s.current.Term == c.manifest.Term)
		}},
		{"CAS applied late, after a takeover", 3, func(s *script) {
			s.shared()
			c := s.leads("the coordinator has a manifest to commit", toCommit)
			s.overrides.holdLate = true
			s.commitsOf(c, late, lost, lost, lost, lost, lost, lost, lost, lost, lost, lost, lost, lost, lost, lost,
				lost, lost, lost, lost, lost, lost)
			s.until("the commit is delayed", func() bool { return len(s.late) > 0 })
			c.die()
			s.leads("another coordinator leads", func(x *coordinator) bool { return x != c })
			s.commits(2)
			s.applyLate()
			s.never("a commit of a deposed coordinator takes effect", s.stats["applied late"] > 0)
		}},
		{"two take over together", 3, func(s *script) {
			s.shared()
			c := s.leads("a coordinator", toCommit)
			term, n := s.current.Term, 0
			s.overrides.commit = func(j *job, _ []byte) delivery {
				if n++; n == 1 { // another coordinator is faster
					j.startCoordinator()
				}
				return delivered
			}
			c.die()
			s.leads("another coordinator leads", func(x *coordinator) bool { return x != c })
			leaders := 0
			for _, x := range s.coords {
				if x.manifest.Term > term {
					leaders++
				}
			}
			s.must("two coordinators have tried to take over, and one leads", n >= 2 && leaders == 1 &&
				s.current.Term == term+1)
		}},
		{"a paused coordinator resumes and commits", 3, func(s *script) {
			s.shared()
			c := s.leads("the coordinator has a manifest with new snapshots to commit",
				func(c *coordinator) bool { return c.want != nil && c.want.Epoch > s.current.Epoch })
			s.replace(c)
			s.commits(2)
			term := s.current.Term
			c.frozen = 0
			c.doCommit()
			s.never("a deposed coordinator has committed", s.current.Term != term)
			s.must("the coordinator knows that it is deposed", c.ended)
		}},
		{"a paused coordinator resumes and deletes", 3, func(s *script) {
			s.slow()
			s.shared()
			c := s.leads("the coordinator has garbage to delete",
				func(c *coordinator) bool { return len(c.deletes) > 1 })
			s.replace(c)
			s.commits(2)
			was := s.stats["deletes"]
			for _, key := range c.deletes {
				s.del(key)
			}
			s.must("the deposed coordinator has deleted objects", s.stats["deletes"] > was+1)
			c.deletes, c.frozen = nil, 0
		}},
		{"storms of 409, 429, 503", 3, func(s *script) {
			s.shared()
			s.overrides.put = func(*job, string) delivery { return lost }
			s.until("some PUTs are refused", func() bool { return s.stats["puts refused or lost"] > 2 })
			s.overrides.put = nil
			c, n := s.leads("the coordinator has a manifest to commit", toCommit), 0
			s.overrides.commit = func(*job, []byte) delivery {
				if n++; n%3 == 0 {
					return conflict
				}
				return lost
			}
			s.until("the coordinator gives up", func() bool { return c.ended })
			s.must("commits were refused in all ways", s.stats["409"] > 2 && s.stats["commits refused or lost"] > 2)
			s.overrides.commit = nil
			s.leads("another coordinator leads", func(x *coordinator) bool { return x != c })
		}},
		{"identical bodies", 2, func(s *script) {
			c, request := s.savepointOfStillJob()
			before := proto.Clone(s.current).(*pb.Manifest)
			s.until("the savepoint is written", func() bool {
				return len(s.current.Pins) > len(before.Pins) && s.current.Pins[len(s.current.Pins)-1].Written
			})
			s.must("the coordinator accepts the removal of the savepoint",
				c.m.RemovePin(s.current.Pins[len(s.current.Pins)-1].Id, c.now()) == nil)
			c.act()
			s.until("the removal is committed", func() bool { return len(s.current.Pins) == len(before.Pins) })
			s.must("the manifest is unchanged except for its nonce", equalManifests(before, s.current))
			s.must("the first request is still delayed", len(s.late) == 1)
			request()
			s.never("a delayed request takes effect after later ones", s.stats["applied late"] > 0)
			s.overrides.rows = nil
			s.commits(2)
		}},
	}
}

// savepointOfStillJob runs the job until there is nothing to commit, and then asks for a savepoint
// whose first commit is delayed. The returned function applies that commit.
func (s *script) savepointOfStillJob() (*coordinator, func()) {
	s.slow()
	s.shared()
	s.commits(4)
	s.still()
	s.until("there is nothing to commit", func() bool {
		was := s.stats["commits"]
		for range 2000 {
			s.step++
			s.world.runStep()
		}
		return s.stats["commits"] == was
	})
	c := s.leads("a coordinator", func(c *coordinator) bool { return c.want == nil })
	ask := func(name string) {
		s.must("the coordinator accepts a savepoint", c.m.Savepoint(s.name(), name, c.now()) == nil)
		c.act()
	}
	ask("first") // commits pending changes, so that the second savepoint is the only change
	s.removeSavepoint(c)
	s.overrides.holdLate = true
	s.commitsOf(c, late)
	ask("second")
	return c, s.applyLate
}

// removeSavepoint waits until the job's newest savepoint is written, and removes it.
func (s *script) removeSavepoint(c *coordinator) {
	n := len(s.current.Pins)
	s.until("the savepoint is written", func() bool { return len(s.current.Pins) > n && s.current.Pins[n].Written })
	s.must("the coordinator accepts the removal of the savepoint", c.m.RemovePin(s.current.Pins[n].Id, c.now()) == nil)
	c.act()
	s.until("the savepoint is removed", func() bool { return len(s.current.Pins) == n })
}

// equalManifests reports whether two manifests are equal except for nonce and time.
func equalManifests(a, b *pb.Manifest) bool {
	a, b = proto.Clone(a).(*pb.Manifest), proto.Clone(b).(*pb.Manifest)
	a.Nonce, a.CommittedUs, b.Nonce, b.CommittedUs = "", 0, "", 0
	return proto.Equal(a, b)
}
