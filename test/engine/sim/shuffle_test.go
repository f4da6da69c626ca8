package sim

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

const missingNotice = "a notice is missing, restarting"

// shuffleScenarios returns the scenarios of notices, shuffle objects, credits and barriers.
func shuffleScenarios() []scenario {
	hasRows := func(n *pb.Notice) bool { return len(n.Blocks) > 0 && n.Barrier == 0 }
	spoil := func(remove bool, stat string) func(*script) {
		return func(s *script) {
			k := s.reader()
			s.spoil(unread(k), remove)
			s.sees(stat)
			s.restarts()
		}
	}
	return []scenario{
		{"notice lost", 3, func(s *script) {
			s.sharedFromStart()
			s.notices(lost, hasRows)
			s.sees(missingNotice)
			s.restarts()
		}},
		{"barrier lost", 3, func(s *script) {
			s.sharedFromStart()
			s.notices(lost, func(n *pb.Notice) bool { return n.Barrier != 0 && n.Stage == 1 })
			generation := s.current.Generation
			s.until("the job restarts", func() bool { return s.current.Generation > generation })
			s.must("the barrier was missed", s.stats[timedOut]+s.stats[missingNotice] == 1)
		}},
		{"notices duplicated", 3, func(s *script) {
			s.sharedFromStart()
			seen, generation := map[*pb.Notice]bool{}, s.current.Generation
			s.overrides.notice = func(n *pb.Notice) delivery {
				if seen[n] {
					return delivered
				}
				seen[n] = true
				return duplicated
			}
			s.until("the input has ended", func() bool { return s.current.Ended })
			s.never("a duplicate has restarted the job", s.current.Generation != generation)
		}},
		{"a notice arrives in the next generation", 3, func(s *script) {
			s.still()
			s.assigned()
			k := s.worker("a worker has a split", func(k *worker) bool { return len(k.g.pos) > 0 })
			s.overrides.holdLate = true
			s.overrides.rows = func(x *worker) bool { return x == k }
			for len(k.g.outboxes[0].sealed) == 0 {
				k.g.readRows()
			}
			s.notices(late, func(n *pb.Notice) bool { return n.Sequence == 1 && n.Stage == 0 && n.Sender == k.g.id })
			c := s.leads("the first notice is delayed", func(c *coordinator) bool { return len(c.delayed) > 0 })
			s.still()
			generation := s.current.Generation
			k.g.abort("failures")
			s.until("the next generation has started", func() bool { return c.manifest.Generation > generation })
			s.after(c.deliverDelayed, "notices of an old generation")
		}},
		{"shuffle object deleted", 3, spoil(true, "missing shuffle objects")},
		{"shuffle object damaged", 3, spoil(false, "damaged shuffle objects")},
		{"worker dies between upload and notice", 3, func(s *script) {
			s.sharedFromStart()
			var key string
			s.worker("a worker has uploaded a shuffle object", func(k *worker) bool {
				if all := k.g.outboxes[0].sealed; len(all) > 0 && all[0].body == nil {
					key = all[0].notice.Object
				}
				return key != ""
			}).crash()
			s.still()
			s.wait(10 * time.Second)
			s.never("an unannounced shuffle object is left", s.exists(key))
		}},
		{"a survivor uploads after the sweep, and restarts before its notice", 3, func(s *script) {
			s.sharedFromStart()
			k := s.worker("a worker has a shuffle object to upload", func(k *worker) bool {
				return len(k.g.outboxes[0].sealed) > 0 && k.g.outboxes[0].sealed[0].body != nil
			})
			g, c, key := k.g, k.conn.to, k.g.outboxes[0].sealed[0].notice.Object
			k.frozen = forGood
			s.worker("another worker", func(x *worker) bool { return x != k }).g.abort("failures")
			s.until("the job has restarted", func() bool { return c.manifest.Generation > g.manifest.Generation })
			s.wait(2 * time.Second)
			g.announce(0)
			s.must("the object is uploaded", s.exists(key))
			k.drop()
			k.frozen = 0
			s.checkpoints(1)
			s.wait(10 * time.Second)
			s.never("an unannounced shuffle object is left", s.exists(key))
		}},
		{"a slow reader meets garbage collection", 3, func(s *script) {
			k := s.reader()
			k.frozen = forGood
			g, key := k.g, unread(k)
			s.until("the object is deleted", func() bool { return !s.exists(key) })
			for g.outboxes[1].unread = nil; g.take(1); g.outboxes[1].unread = nil { // without waiting for credits
			}
			s.must("the reader has noticed the missing object", s.stats["missing shuffle objects"] > 0 && k.g == nil)
			k.frozen = 0
		}},
		{"a barrier passes a stage without credits", 3, func(s *script) {
			s.sharedFromStart()
			s.overrides.holdCredits = true
			s.worker("a source stage has no credit", func(k *worker) bool { return !k.g.hasCredit(0) })
			s.still()
			read := s.read()
			s.withoutTimeouts("its rows are committed", func() bool { return len(s.covered(s.current)) == read })
		}},
		{"backpressure in both stages", 2, func(s *script) {
			s.sharedFromStart()
			for _, k := range s.workers {
				for range 20 {
					k.g.readRows()
				}
				for k.g.take(1) { // its own rows
				}
			}
			s.must("the stages wait for credits", s.stats["waits for a credit"] > 0)
			s.withoutTimeouts("the input has ended", func() bool { return s.current.Ended })
		}},
		{"a barrier overtakes the successor of a shard", 3, func(s *script) {
			s.twoShards()
			s.overrides.holdListings = true
			s.sharedFromStart()
			s.untilCommit("the first splits have ended",
				func() bool { return len(s.covered(s.current)) == 2*splitRows })
			// A third new split moves the successors away from the groups of their predecessors.
			const held = splits // the successor of split 0
			s.splitSchedule.from[firstLate], s.overrides.holdListings = s.now, false
			s.overrides.adopt = func(g *group, lane int) bool {
				return lane != held%len(g.lanes) || g.splits[held] == nil
			}
			s.untilCommit("the other new splits are read",
				func() bool { return len(s.covered(s.current)) == 4*splitRows })
			s.must("the summaries differ", s.stats["summaries of different versions"] > 0)
		}},
		{"a lane without rows adopts a listing before its peer", 1, func(s *script) {
			s.twoShards()
			s.pausedUntil[1] = forGood
			s.untilCommit("lane 0 has no rows left", func() bool {
				return s.current != nil && len(s.covered(s.current)) == 2*splitRows
			})
			s.wait(5 * time.Second)
			// Lane 1 passes the watermark that its new split inherits.
			c := s.leads("a coordinator", func(c *coordinator) bool { return c.want == nil })
			s.splitSchedule.from[ephemeral], s.pausedUntil[1], c.found = s.now, 0, nil
			c.discover()
			c.discover()
			s.must("the new split is about to be committed", c.want != nil)
			for g := s.workers[0].g; g.pos[1] == 0; {
				g.readRows()
			}
			s.checkpoints(1)
		}},
		{"a watermark lags in an idle job", 3, func(s *script) {
			s.sharedFromStart()
			s.slow()
			s.overrides.holdWatermark = true
			s.overrides.publish = func(*worker) bool { return false }
			s.overrides.compact = func(*worker, *pb.CompactionTask) bool { return false }
			s.untilCommit("the source is ahead of the stages", func() bool { return !newFlow().Settled(s.current) })
			s.still()
			s.wait(5 * time.Second)
			s.overrides.holdWatermark = false
			s.wait(5 * time.Second)
			s.never("the stages stay behind the source", !newFlow().Settled(s.current))
			epoch := s.current.Epoch
			s.wait(3 * time.Second)
			s.never("an idle job takes checkpoints", s.current.Epoch != epoch)
		}},
	}
}

// twoShards makes the source live. Only the successors of its two splits appear, when these end.
func (s *script) twoShards() {
	later := s.now.Add(time.Hour)
	s.splitSchedule = &splitSchedule{from: [allSplits]time.Time{firstLate: later, later, later, later}}
}

// assigned runs the job until all workers run a group of the committed generation.
func (s *script) assigned() {
	s.until("all workers have an assignment", func() bool {
		return !slices.ContainsFunc(s.workers, func(k *worker) bool {
			return k.g == nil || k.g.manifest.Generation != s.current.Generation
		})
	})
}

// sharedFromStart lets the job read its first row when all workers have an assignment.
func (s *script) sharedFromStart() {
	s.still()
	s.assigned()
	s.overrides.rows = nil
}

// reader runs the job from its start until a worker has a shuffle object to read, and returns it.
func (s *script) reader() *worker {
	s.sharedFromStart()
	s.overrides.holdInput = true
	defer func() { s.overrides.holdInput = false }()
	return s.worker("a worker has a shuffle object to read", func(k *worker) bool { return unread(k) != "" })
}

// withoutTimeouts is like until, but a stuck checkpoint is a violation.
func (s *script) withoutTimeouts(goal string, holds func() bool) {
	s.until(goal, func() bool {
		s.never("deadlock: a checkpoint has timed out", s.stats[timedOut] > 0)
		return holds()
	})
}

// notices sets the fate of the next notice for which a condition holds.
func (s *script) notices(f delivery, holds func(n *pb.Notice) bool) {
	s.overrides.notice = func(n *pb.Notice) delivery {
		if !holds(n) {
			return delivered
		}
		s.overrides.notice = nil
		return f
	}
}

// unread returns a shuffle object that stage 1 of a worker can take next, or "" if there is none.
func unread(k *worker) string {
	if in := k.g.inboxes[1]; in != nil {
		for _, q := range in.queues {
			if len(q.notices) > 0 && !q.aligning && len(q.notices[0].Blocks) > 0 && q.notices[0].Object != "" {
				return q.notices[0].Object
			}
		}
	}
	return ""
}

// read returns the number of rows that the running groups have read.
func (s *script) read() (rows int) {
	for _, k := range s.workers {
		for _, at := range k.g.pos {
			rows += at
		}
	}
	return rows
}
