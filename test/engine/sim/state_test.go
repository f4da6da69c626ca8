package sim

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// stateScenarios returns the scenarios of compactions, and of splitting and uniting partitions.
func stateScenarios() []scenario {
	task := func(k *worker) bool { return len(k.g.tasks) > 0 }
	all := []scenario{
		{"compaction ends after its inputs changed", 2, func(s *script) {
			s.slow()
			// Wait until a worker knows that the period has expired, and the manifest does not.
			s.overrides.compact = func(k *worker, t *pb.CompactionTask) bool {
				in := t.Compaction.Inputs[0]
				return in.Table != "open" || slices.ContainsFunc(k.g.parts[2],
					func(p *partition) bool { return p.lo == t.Compaction.Lo && p.watermark >= in.PeriodHi })
			}
			s.sees("compactions too late")
		}},
		{"compaction ends after its bounds changed", 3, func(s *script) {
			s.slow()
			s.shared()
			s.overrides.compact = func(*worker, *pb.CompactionTask) bool { return false }
			k := s.worker("a worker has a compaction to run", task)
			before := k.g
			s.after(func() { s.rescale(6, nil) }, "compactions over a change of partitions")
			s.overrides.compact = nil
			before.compact() // the old group runs the compaction, without knowing of the change
		}},
		{"a rescale leaves outputs with a group that owns nothing, and one process resumes", 2, func(s *script) {
			s.slow()
			s.shared()
			s.overrides.publish = func(*worker) bool { return false }
			s.untilCommit("both groups have outputs", func() bool {
				outputs := s.current.Outputs
				return slices.ContainsFunc(outputs, func(o *pb.Output) bool { return o.Group != outputs[0].Group })
			})
			s.rescale(1, nil)
			s.leads("the coordinator is between two commits", func(c *coordinator) bool { return !c.busy }).die()
			for _, k := range s.workers {
				k.crash()
			}
			s.giveAllToOneGroup()
			s.workers = s.workers[:1]
		}},
		{"compaction runs twice", 2, func(s *script) {
			s.slow()
			seen := map[*pb.CompactionTask]bool{}
			s.overrides.compact = func(k *worker, t *pb.CompactionTask) bool {
				if !seen[t] {
					k.g.tasks = append(k.g.tasks, t)
				}
				seen[t] = true
				return true
			}
			s.until("the first result is applied, and the second is rejected",
				func() bool { return s.stats["compactions applied"] > 0 && s.stats["compactions too late"] > 0 })
		}},
		{"compaction spans a commit", 2, func(s *script) {
			s.slow()
			var done *pb.Compaction
			s.overrides.compact = func(_ *worker, t *pb.CompactionTask) bool {
				if s.current.Epoch <= t.Compaction.Snapshot {
					return false
				}
				done = t.Compaction
				return true
			}
			s.until("a compaction scheduled before the last commit is done", func() bool { return done != nil })
			s.sees("compactions applied")
		}},
		{"a tombstone's segment is split, compacted on one side, merged", 2, func(s *script) {
			s.slow()
			s.untilCommit("a segment has tombstones",
				func() bool { return s.current != nil && len(s.tombstones(0, checkpoint.HashSpace)) > 0 })
			s.overrides.compact = func(_ *worker, t *pb.CompactionTask) bool { // run only compactions of the lower halves
				return slices.ContainsFunc(checkpoint.EvenPartitions(3),
					func(p *pb.Partition) bool { return p.Lo == t.Compaction.Lo })
			}
			s.rescale(6, nil)
			s.untilCommit("one side is compacted", func() bool { return s.oneSided() != nil })
			seg := s.oneSided()
			s.rescale(3, nil)
			s.must("the united partition references half of the segment",
				slices.ContainsFunc(stageParts(s.current, 1), func(p *pb.Partition) bool {
					return slices.ContainsFunc(p.Refs, func(r *pb.Reference) bool {
						return s.current.Objects[r.Object].Key == seg.key && r.Offset == seg.offset && r.Lo > p.Lo
					})
				}))
			s.overrides.compact = nil
			s.sees("compactions applied")
		}},
		{"compaction of tombstones above older rows", 2, func(s *script) {
			s.slow()
			var only *pb.CompactionTask
			s.overrides.compact = func(_ *worker, t *pb.CompactionTask) bool { return t == only }
			s.untilCommit("tombstones above older rows are compacted", func() bool {
				if t := s.aboveOlder(); t != nil {
					only = t
				}
				return s.stats["compactions applied"] > 0
			})
		}},
		{"compaction ends after it was given up, and its output is deleted", 2, func(s *script) {
			s.overrides.rows = func(*worker) bool { return s.intn(30) == 0 }
			s.shared()
			var given *pb.CompactionTask
			s.overrides.compact = func(_ *worker, t *pb.CompactionTask) bool {
				if given == nil && t.Compaction.Inputs[0].Table == "all" {
					given = t
				}
				return given == nil || (t == given && s.current.Floor > t.Compaction.Snapshot)
			}
			s.worker("the compaction is done, with a number below the floor",
				func(k *worker) bool { return len(k.g.results) > 0 })
			c := s.leads("a coordinator", func(*coordinator) bool { return true })
			c.sweep()
			for _, key := range c.deletes {
				s.del(key)
			}
			c.deletes = nil
			s.sees("compactions too late")
		}},
	}
	for _, x := range []struct {
		name string
		n    int
	}{{"split", 6}, {"merge", 2}} {
		all = append(all,
			scenario{x.name + " against rows in flight", 3, func(s *script) {
				s.reader()
				s.still()
				s.overrides.holdInput = true
				s.wait(time.Second) // for the heartbeats
				read := s.read()
				s.rescale(x.n, func() bool {
					s.overrides.holdInput = false
					return true
				})
				s.never("a planned restart has discarded rows", len(s.covered(s.current)) < read)
			}},
			scenario{x.name + " while the coordinator dies", 3, func(s *script) {
				s.slow()
				s.shared()
				c := s.leads("a coordinator", func(*coordinator) bool { return true })
				s.until("the coordinator accepts a new number of partitions",
					func() bool { return !c.busy && c.m.Rescale(x.n, c.now()) == nil })
				c.act()
				s.until("the job is quiet, and the new partitions are about to be committed",
					func() bool { return c.want != nil && len(stageParts(c.want, 1)) == x.n })
				c.die()
				s.sees("groups started")
			}})
	}
	return all
}

// giveAllToOneGroup commits the assignment of a job with one split and one partition. The simulated
// job has too many splits to reach that assignment naturally.
func (s *script) giveAllToOneGroup() {
	s.depth += 99 // no other actor runs meanwhile
	defer func() { s.depth -= 99 }()
	store := newStore(s.job)
	old, version, err := store.Read(s.ctx())
	s.must("the manifest is readable", err == nil)
	manifest := checkpoint.TakeOver(old)
	for _, split := range checkpoint.Splits(manifest) {
		split.Group = 0
	}
	for _, p := range checkpoint.Partitions(manifest) {
		p.Group = 0
	}
	_, err = store.Commit(s.ctx(), manifest, version)
	s.must("the assignment is committed", err == nil)
}

// rescale asks for n partitions once a condition holds, and waits until the job has them.
func (s *script) rescale(n int, when func() bool) {
	s.until("the coordinator accepts a new number of partitions", func() bool {
		c := s.leader()
		if c == nil || (when != nil && !when()) || c.m.Rescale(n, c.now()) != nil {
			return false
		}
		c.act()
		return true
	})
	s.until("the job has the new partitions", func() bool { return len(stageParts(s.current, 1)) == n })
}

// segmentAt is the position of a segment.
type segmentAt struct {
	key    string
	offset int64
}

// tombstones returns the segments of table "last" that contain tombstones and that partitions
// within the given range reference.
func (s *script) tombstones(lo, hi uint64) map[segmentAt]bool {
	found := map[segmentAt]bool{}
	for _, p := range stageParts(s.current, 1) {
		for _, r := range p.Refs {
			if p.Lo < lo || p.Hi > hi || r.Table != "last" {
				continue
			}
			key := s.current.Objects[r.Object].Key
			b, err := s.bucket.GetRange(s.ctx(), key, r.Offset, r.Length)
			if err == nil && slices.ContainsFunc(decode(b), row.deletes) {
				found[segmentAt{key, r.Offset}] = true
			}
		}
	}
	return found
}

// aboveOlder schedules a compaction of the two newest references of a partition's table "last", of
// which one has a tombstone for a row in an older reference. It returns nil if there is no such
// partition.
func (s *script) aboveOlder() *pb.CompactionTask {
	for _, k := range s.workers {
		if k.g == nil || k.conn == nil {
			continue
		}
		for _, p := range k.g.own(s.current, 1) {
			refs := slices.DeleteFunc(slices.Clone(p.Refs), func(r *pb.Reference) bool { return r.Table != "last" })
			n := len(refs) - 2
			if n < 1 {
				continue
			}
			var older, newer []row
			for i, r := range refs {
				rows := auditor{s.job, s.current}.rows(r.Object, r.Offset, r.Length)
				if i < n {
					older = append(older, rows...)
				} else {
					newer = append(newer, rows...)
				}
			}
			if !slices.ContainsFunc(newer, func(r row) bool {
				return r.deletes() && slices.Contains(older, r-2) &&
					!slices.Contains(newer, r+2)
			}) {
				continue
			}
			t := &pb.CompactionTask{Compaction: &pb.Compaction{
				Term:     s.current.Term,
				Snapshot: s.current.Epoch + 50,
				Stage:    1,
				Lo:       p.Lo,
				Hi:       p.Hi,
			}}
			for i, r := range refs[n:] {
				in := proto.Clone(r).(*pb.Reference)
				in.Object = uint32(i)
				t.Compaction.Inputs = append(t.Compaction.Inputs, in)
				t.Objects = append(t.Objects, s.current.Objects[r.Object])
			}
			k.g.tasks = append([]*pb.CompactionTask{t}, k.g.tasks...)
			return t
		}
	}
	return nil
}

// oneSided returns a segment of tombstones that only the upper half of a former partition still
// references, because the lower half has compacted it. It returns nil if there is none.
func (s *script) oneSided() *segmentAt {
	for _, p := range checkpoint.EvenPartitions(3) {
		mid := (p.Lo + p.Hi) / 2
		for _, half := range stageParts(s.current, 1) {
			if half.Lo > p.Lo && half.Lo < p.Hi {
				mid = half.Lo
			}
		}
		lower := s.tombstones(p.Lo, mid)
		for at := range s.tombstones(mid, p.Hi) {
			if !lower[at] && len(lower) > 0 {
				return &at
			}
		}
	}
	return nil
}
