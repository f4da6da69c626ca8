package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// workerScenarios returns the scenarios of workers that die, freeze or return, and of their
// reports.
func workerScenarios() []scenario {
	anyReport := func(*pb.Report) bool { return true }
	uploading := func(k *worker) bool {
		return k.g.pending != nil && len(k.g.pending.keys) > 0 && len(k.g.pending.keys) < len(k.g.pending.bodies)
	}
	uploaded := func(k *worker) bool {
		return k.g.pending != nil && len(k.g.pending.keys) == 0 && len(k.g.pending.bodies) > 0
	}
	return []scenario{
		{"worker dies mid-upload", 3, func(s *script) {
			s.shared()
			k := s.worker("a worker has written some of a snapshot's objects", uploading)
			k.crash()
			s.must("there are orphaned objects", len(s.orphans()) > 0)
		}},
		{"worker dies after upload, before report", 3, func(s *script) {
			s.shared()
			k := s.worker("a worker has written a snapshot and not reported it", uploaded)
			k.crash()
			s.must("there are orphaned objects", len(s.orphans()) > 0)
		}},
		{"report lost", 3, func(s *script) {
			s.shared()
			s.reports(lost, anyReport)
			s.sees("reports lost")
			s.sees(timedOut)
		}},
		{"report duplicated", 3, func(s *script) {
			s.shared()
			s.reports(duplicated, anyReport)
			s.sees("reports duplicated")
			s.checkpoints(1)
		}},
		{"report late by several manifests", 3, func(s *script) {
			s.slow()
			s.shared()
			s.overrides.holdLate = true
			s.reports(late, anyReport)
			c := s.leads("a report is delayed", func(c *coordinator) bool { return len(c.delayed) > 0 })
			r := c.delayed[0].msg.GetReport()
			for i := range 3 {
				s.must("the coordinator accepts a savepoint",
					c.m.Savepoint(s.name(), fmt.Sprint("late", i), c.now()) == nil)
				c.act()
				s.commits(1)
			}
			s.must("the checkpoint is still open",
				s.current.Epoch < r.Snapshot && s.current.Generation == r.Generation)
			c.deliverDelayed()
			s.until("the delayed report is committed", func() bool { return s.current.Epoch == r.Snapshot })
		}},
		{"a report arrives after its checkpoint was abandoned", 3, func(s *script) {
			s.slow()
			s.shared()
			s.overrides.holdLate = true
			s.reports(late, anyReport)
			c := s.leads("a report is delayed", func(c *coordinator) bool { return len(c.delayed) > 0 })
			r := c.delayed[0].msg.GetReport()
			s.sees(timedOut)
			s.until("a later checkpoint is committed", func() bool { return s.current.Epoch > r.Snapshot })
			s.after(c.deliverDelayed, staleReport)
		}},
		{"a report is repeated after the next one", 3, func(s *script) {
			s.slow()
			s.shared()
			var again delayedMessage
			s.overrides.report = func(c *coordinator, r *pb.Report) delivery {
				if again.msg == nil {
					again = delayedMessage{s.holder(r.Group).conn.id,
						&pb.FromWorker{Message: &pb.FromWorker_Report{Report: r}}}
				}
				return delivered
			}
			s.until("the next snapshot is committed", func() bool {
				return again.msg != nil && s.current.Epoch > again.msg.GetReport().Snapshot
			})
			c := s.leads("a coordinator", func(*coordinator) bool { return true })
			c.delayed = append(c.delayed, again)
			s.sees("reports of a committed checkpoint")
		}},
		{"the report of a single group arrives after another has joined", 2, func(s *script) {
			s.slow()
			s.workers[1].frozen = forGood
			s.overrides.holdLate = true
			s.reports(late, func(r *pb.Report) bool { return s.current.Epoch > 0 })
			c := s.leads("a report of all stages is delayed", func(c *coordinator) bool { return len(c.delayed) > 0 })
			s.must("rows are sent in memory", !checkpoint.Distributed(s.current))
			s.workers[1].frozen = 0
			s.until("two groups share the partitions", func() bool { return checkpoint.Distributed(s.current) })
			s.after(c.deliverDelayed, staleReport)
		}},
		{"zombie worker reports after reassignment", 3, func(s *script) {
			s.slow()
			s.shared()
			k := s.worker("a worker has written a snapshot", uploaded)
			k.frozen = forGood
			c := s.leads("a coordinator", func(*coordinator) bool { return true })
			s.gone(k)
			s.must("the coordinator still leads", !c.over())
			k.g.upload()
			s.sees(staleReport)
			k.frozen = 0
		}},
		{"zombie worker uploads after garbage collection", 3, func(s *script) {
			s.slow()
			s.shared()
			k := s.worker("a worker has written some of a snapshot's objects", uploading)
			k.frozen = forGood
			first, last := k.g.pending.report.Objects[0].Key, k.g.pending.keys[0]
			s.gone(k)
			s.leads("a coordinator", func(*coordinator) bool { return true }).sweep()
			s.until("the objects of the snapshot are deleted", func() bool { return !slices.Contains(s.orphans(), first) })
			k.g.upload()
			s.must("the worker writes another object", slices.Contains(s.orphans(), last))
			k.frozen = 0
		}},
		{"a partition moves from A to B and back, with a stale cache", 2, func(s *script) {
			s.slow()
			s.shared()
			a, b := s.workers[0], s.workers[1]
			stale, lo := a.g, a.g.parts[1][0].lo
			a.frozen = forGood
			s.until("B owns all partitions",
				func() bool { return b.g != nil && !b.g.shared && b.g.manifest.Epoch > stale.manifest.Epoch })
			s.commits(2)
			a.frozen, b.frozen = 0, forGood
			s.until("A owns the partition again, as committed by B", func() bool {
				return a.g != nil && a.g.manifest.Epoch > stale.manifest.Epoch && slices.ContainsFunc(a.g.parts[1],
					func(p *partition) bool { return p.lo == lo })
			})
			b.frozen = 0
		}},
		{"crash between commit and publish, twice", 3, func(s *script) {
			s.shared()
			s.overrides.publish = func(*worker) bool { return false }
			waits := func() *pb.Output {
				i := slices.IndexFunc(s.current.Outputs, func(o *pb.Output) bool { return o.Closed })
				if i < 0 {
					return nil
				}
				return s.current.Outputs[i]
			}
			s.until("a closed output waits for publication", func() bool { return waits() != nil })
			name := s.outputName(s.current.Run,
				&pb.OutputKey{Sink: waits().Sink, Range: waits().Range, Number: waits().Number})
			for range 2 {
				k := s.worker("the output's owner is running",
					func(k *worker) bool {
						return k.g.id == waits().Group &&
							checkpoint.GroupOf(k.g.manifest, k.g.id) != nil
					})
				started := s.stats["groups started"]
				k.crash()
				s.until("groups start again", func() bool { return s.stats["groups started"] > started })
			}
			s.must("the output is not published yet", s.sinkFiles[name] == nil)
			s.overrides.publish = nil
			s.until("the output is published", func() bool { return s.sinkFiles[name] != nil })
		}},
		{"a split is abandoned while a lost worker's group has no owner", 3, func(s *script) {
			s.splitSchedule, s.job.gone.accepts = &splitSchedule{until: s.now.Add(time.Hour)}, true
			for i, k := range s.workers {
				k.stages = []uint32{uint32(i)}
			}
			s.still()
			s.assigned()
			k := s.workers[2] // no other worker can run its stage, so the reassignment waits
			k.crash()
			k.frozen, s.splitSchedule.until = forGood, s.now
			s.sees("splits lost")
			s.wait(time.Second)
			k.frozen = 0
		}},
		{"clock jumps of an hour", 3, func(s *script) {
			s.shared()
			s.worker("a snapshot is in progress", uploading)
			c := s.leads("a coordinator", func(*coordinator) bool { return true })
			c.skew += time.Hour
			s.after(func() { c.m.Tick(c.now()); c.act() }, "worker is silent, reassigning its work")
			s.now = s.now.Add(time.Hour)
			s.sees("published")
		}},
	}
}

// holder returns the worker that runs a group.
func (s *script) holder(group uint32) *worker {
	return s.workers[slices.IndexFunc(s.workers, func(k *worker) bool {
		return k.g != nil && k.g.id == group && k.g.manifest.Generation == s.current.Generation
	})]
}
