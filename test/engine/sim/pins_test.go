package sim

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord"
)

// pinScenarios returns the scenarios of savepoints, restores, clones and fresh starts.
func pinScenarios() []scenario {
	return []scenario{
		{"savepoint against garbage collection", 3, func(s *script) {
			s.slower()
			s.shared()
			pin := s.savepoint()
			var only []string
			s.untilCommit("only the pin keeps some object", func() bool { only = s.keptBy(pin); return len(only) > 0 })
			s.still()
			c := s.leads("a coordinator", func(*coordinator) bool { return true })
			c.sweep()
			s.until("the coordinator has deleted all garbage", func() bool { return len(c.deletes) == 0 })
			s.must("the coordinator accepts the removal of the savepoint", c.m.RemovePin(pin, c.now()) == nil)
			c.act()
			s.slow()
			s.until("the objects of the savepoint are deleted",
				func() bool { return !slices.ContainsFunc(only, s.exists) })
		}},
		{"restore against garbage collection", 3, func(s *script) {
			s.slower()
			s.shared()
			pin := s.savepoint()
			s.untilCommit("only the pin keeps some object", func() bool { return len(s.keptBy(pin)) > 0 })
			s.after(s.user.restore, "restores")
			s.sees("published")
		}},
		{"restore against a frozen worker", 3, func(s *script) {
			s.slow()
			s.shared()
			s.savepoint()
			r := s.frozenReport()
			s.after(s.user.restore, "restores")
			s.comesToNext(r)
		}},
		{"clone against garbage collection", 3, func(s *script) {
			s.slow()
			s.shared()
			pin := s.savepoint()
			cloneJob := s.clone()
			for _, k := range cloneJob.workers {
				k.frozen = forGood
			}
			held := s.current.Pins[len(s.current.Pins)-1].Id
			c := s.leads("a coordinator", func(*coordinator) bool { return true })
			s.must("the coordinator accepts the removal of the savepoint", c.m.RemovePin(pin, c.now()) == nil)
			c.act()
			s.untilCommit("the clone uses objects that only its pin keeps", func() bool {
				mine := s.keptBy(held)
				return slices.ContainsFunc(checkpoint.Foreign(cloneJob.current),
					func(key string) bool { return slices.Contains(mine, key) })
			})
			s.must("the source job still has the clone's pin", checkpoint.PinOf(s.current, held) != nil)
			for _, k := range cloneJob.workers {
				k.frozen = 0
			}
			s.until("the clone has been taken over and commits",
				func() bool {
					return cloneJob.current.Term > 1 && cloneJob.current.Epoch > cloneJob.origin.manifest.Epoch+2
				})
		}},
		{"clone drops objects of the source job without deleting them", 3, func(s *script) {
			s.slow()
			s.shared()
			s.savepoint()
			cloneJob := s.clone()
			foreign := checkpoint.Foreign(cloneJob.current)
			s.untilCommit("the clone no longer uses some object of the source job",
				func() bool { return len(checkpoint.Foreign(cloneJob.current)) < len(foreign) })
			s.commits(6)
			s.must("the objects of the source job still exist",
				!slices.ContainsFunc(foreign, func(key string) bool { return !s.exists(key) }))
		}},
		{"fresh against garbage collection", 3, func(s *script) {
			s.slow()
			s.shared()
			var old []string
			for _, o := range s.current.Objects {
				old = append(old, o.Key)
			}
			s.fresh()
			s.must("packs of the earlier run exist", slices.ContainsFunc(old, s.exists))
			s.until("packs of the earlier run are deleted", func() bool { return !slices.ContainsFunc(old, s.exists) })
		}},
		{"fresh against a frozen publisher of an earlier run", 3, func(s *script) {
			s.slow()
			s.shared()
			s.overrides.publish = func(*worker) bool { return false }
			k := s.worker("an output waits for publication", func(k *worker) bool {
				return slices.ContainsFunc(k.g.manifest.Outputs, func(o *pb.Output) bool {
					name := s.outputName(s.current.Run,
						&pb.OutputKey{Sink: o.Sink, Range: o.Range, Number: o.Number})
					return o.Closed && o.Group == k.g.id && !k.g.done[name] && len(o.Sections) == 1 &&
						k.g.written[section{k.g.manifest.Objects[o.Sections[0].Object].Key, o.Sections[0].Offset}] != nil
				})
			})
			k.frozen = forGood
			s.overrides.publish = nil
			s.fresh()
			s.sees("sweeps")
			published := s.stats["published"]
			for range 20 {
				k.g.publish()
			}
			s.must("the frozen worker publishes an output of the earlier run", s.stats["published"] > published)
			k.frozen = 0
		}},
		{"fresh against a frozen worker of an earlier run", 3, func(s *script) {
			s.slow()
			s.shared()
			r := s.frozenReport()
			s.fresh()
			s.comesToNext(r)
		}},
	}
}

// savepoint makes a savepoint, waits until it is written, and returns the id of its pin.
func (s *script) savepoint() string {
	s.user.savepoint()
	pin := func() *pb.Pin {
		for _, p := range s.current.Pins {
			if p.Kind == pb.PinKind_SAVEPOINT && p.Written {
				return p
			}
		}
		return nil
	}
	s.until("the savepoint is written", func() bool { return pin() != nil })
	return pin().Id
}

// clone clones the job from its savepoint, and waits until the clone has a manifest.
func (s *script) clone() *job {
	s.user.clone()
	s.until("the clone's pin is committed", func() bool {
		return s.user.cloning != nil && checkpoint.PinOf(s.current, s.user.cloning.pin) != nil
	})
	s.user.finishClone()
	s.must("the clone has a manifest", s.user.cloneJob != nil && s.user.cloneJob.current != nil)
	return s.user.cloneJob
}

// fresh starts the job again with --fresh.
func (s *script) fresh() {
	s.user.wantsFresh = true
	s.startCoordinator()
	s.must("the job has started again with an earlier run to remove", s.stats["fresh"] == 1 &&
		len(s.current.OldRuns) == 1)
}

// frozenReport freezes a worker that has written the objects of a snapshot, and returns the report that
// it has not sent yet.
func (s *script) frozenReport() *pb.Report {
	k := s.worker("a worker has written a snapshot",
		func(k *worker) bool { return k.g.pending != nil && len(k.g.pending.keys) == 0 })
	k.frozen = forGood
	return k.g.pending.report
}

// comesToNext delivers a report to the next coordinator.
func (s *script) comesToNext(r *pb.Report) {
	c := s.leads("a new coordinator leads", func(*coordinator) bool { return true })
	c.delayed = append(c.delayed,
		delayedMessage{coord.WorkerID("nobody"), &pb.FromWorker{Message: &pb.FromWorker_Report{Report: r}}})
	s.after(c.deliverDelayed, staleReport)
}

// keptBy returns the packs that only the given pin keeps.
func (s *script) keptBy(pin string) []string {
	manifest, err := checkpoint.DecodeManifest(s.body())
	if err != nil || !checkpoint.DropPins(manifest, func(p *pb.Pin) bool { return p.Id == pin }) {
		return nil
	}
	return slices.DeleteFunc(checkpoint.Garbage(s.current, manifest),
		func(key string) bool { return !strings.HasPrefix(key, s.paths.Packs()) })
}

// body returns the contents of CURRENT.
func (s *script) body() []byte {
	b, _, err := s.bucket.Get(s.ctx(), s.paths.Current())
	s.must("CURRENT exists", err == nil)
	return b
}
