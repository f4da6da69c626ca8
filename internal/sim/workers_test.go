package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord"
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
			s.sees("snapshot open for too long, restarting the group")
		}},
		{"report duplicated", 3, func(s *script) {
			s.shared()
			s.reports(duplicated, anyReport)
			s.sees("reports duplicated")
			s.sees("refused: committed already")
		}},
		{"reports reordered", 3, func(s *script) {
			s.slow()
			s.shared()
			s.overrides.holdLate = true
			s.reports(late, anyReport)
			c := s.leads("a report is delayed", func(c *coordinator) bool { return len(c.delayed) > 0 })
			r := c.delayed[0].msg.GetReport()
			s.until("a later snapshot is committed before it", func() bool { return s.current.Epoch > r.Snapshot })
			s.after(c.deliverDelayed, "applied below the epoch")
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
			s.must("the group has committed nothing since the report's base",
				checkpoint.GroupOf(s.current, r.Group).Snapshot == r.Base)
			c.deliverDelayed()
			s.until("the delayed report is committed",
				func() bool { return checkpoint.GroupOf(s.current, r.Group).SnapshotId == r.SnapshotId })
		}},
		{"a report whose base was refused", 3, func(s *script) {
			s.slow()
			s.shared()
			s.overrides.holdLate = true
			s.reports(late, anyReport)
			c := s.leads("a report is delayed", func(c *coordinator) bool { return len(c.delayed) > 0 })
			r := c.delayed[0].msg.GetReport()
			s.sees("snapshot open for too long, restarting the group")
			s.until("the group has committed another snapshot on the same base",
				func() bool { return checkpoint.GroupOf(s.current, r.Group).Snapshot > r.Snapshot })
			s.after(c.deliverDelayed, "refused: another generation")
		}},
		{"a report is repeated after the next one", 3, func(s *script) {
			s.slow()
			s.shared()
			var again delayedMessage
			s.overrides.report = func(c *coordinator, r *pb.Report) delivery {
				if again.msg == nil {
					again = delayedMessage{coord.WorkerID("nobody"),
						&pb.FromWorker{Message: &pb.FromWorker_Report{Report: r}}}
				}
				return delivered
			}
			s.until("the next snapshot is committed", func() bool {
				return again.msg != nil && checkpoint.GroupOf(s.current,
					again.msg.GetReport().Group).Snapshot > again.msg.GetReport().Snapshot
			})
			c := s.leads("a coordinator", func(*coordinator) bool { return true })
			c.delayed = append(c.delayed, again)
			s.sees("refused: " + checkpoint.WrongBase.String())
		}},
		{"half of an in-memory shuffle refused", 2, func(s *script) {
			s.slow()
			s.workers[1].frozen = forGood
			s.overrides.holdLate = true
			s.reports(late, func(r *pb.Report) bool { return s.current.Epoch > 0 })
			c := s.leads("a report of all stages is delayed", func(c *coordinator) bool { return len(c.delayed) > 0 })
			s.must("rows are sent in memory", len(s.current.Exchanges) == 0 && !checkpoint.Distributed(s.current))
			s.workers[1].frozen = 0
			s.until("two groups share the partitions", func() bool { return checkpoint.Distributed(s.current) })
			s.after(c.deliverDelayed, "refused: another generation")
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
			s.sees("refused: another generation")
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
		{"a slow reader meets garbage collection", 3, func(s *script) {
			s.slow()
			s.shared()
			k := s.worker("a worker has an exchange to read", func(k *worker) bool {
				e := k.g.read[1].Next(k.g.manifest)
				if e == nil {
					return false
				}
				from, to, _, _ := k.g.read[1].Span(e)
				return from < to
			})
			k.frozen = forGood
			g := k.g
			key := g.manifest.Objects[g.read[1].Next(g.manifest).Object].Key
			s.until("the exchange's object is deleted",
				func() bool { _, _, err := s.bucket.Get(s.ctx(), key); return err != nil })
			was := s.stats["stale reads"]
			g.readExchange(1)
			s.must("the reader has noticed the missing object", s.stats["stale reads"] > was && k.g == nil)
			k.frozen = 0
		}},
		{"a silent group against garbage collection", 3, func(s *script) {
			s.slower()
			s.shared()
			k := s.workers[0]
			k.frozen = forGood
			for began := s.now; s.now.Sub(began) < 2*taskTimeout; { // too short to be declared dead
				s.commits(1)
			}
			k.frozen = 0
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
