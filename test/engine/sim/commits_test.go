package sim

import (
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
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
			s.sees("groups started")
		}},
		{"a new coordinator reuses the number of a delayed report", 1, func(s *script) {
			s.slow()
			s.commits(3)
			r, k := s.frozenReport(), s.workers[0]
			s.leads("a coordinator", func(*coordinator) bool { return true }).die()
			k.crash()
			k.frozen = 0
			s.reports(delivered, func(next *pb.Report) bool { // the old report overtakes this one
				s.must("the checkpoint has the number of the old report", next.Snapshot == r.Snapshot)
				k.conn.to.receive(k.conn.id, &pb.FromWorker{Message: &pb.FromWorker_Report{Report: r}})
				return true
			})
			s.sees(staleReport)
			s.checkpoints(2)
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
			s.sees("groups started")
		}},
		{"CAS answer lost", 3, func(s *script) {
			s.slow()
			s.shared()
			c := s.leads("the coordinator has a manifest to commit", toCommit)
			s.commitsOf(c, responseLost)
			s.sees("answers lost")
			s.commits(2)
			s.must("the coordinator still leads", !c.over() && s.current.Term == c.manifest.Term)
		}},
		{"CAS applied late, after a timeout", 3, func(s *script) {
			s.slow()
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
