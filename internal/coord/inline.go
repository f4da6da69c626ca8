package coord

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// InlineLimits are thresholds for the bytes of inline objects. With the zero value, workers report none.
type InlineLimits struct {
	Checkpoint int64 // the most that one checkpoint adds
	Round      int64 // this much inline state starts a round of compactions
	Move       int64 // this many bytes of any kind are moved to a pack
	Manifest   int64 // the most that a manifest has
}

// DefaultInlineLimits returns the limits of a Driver.
func DefaultInlineLimits() InlineLimits {
	return InlineLimits{Checkpoint: 256 << 10, Round: 1 << 20, Move: 1536 << 10, Manifest: 2 << 20}
}

// smallCheckpoint is the most state that a small checkpoint adds, as a multiple of InlineLimits.Checkpoint.
const smallCheckpoint = 4

// A round merges the inline state of all tables at once, so its limits are wider than the usual ones.
const (
	roundTasks = 8  // times Policy.Tasks
	roundBytes = 32 // times Policy.SmallBytes
)

// runsOn reports whether many checkpoints are likely to follow a manifest. Only then do inline objects
// pay off. Otherwise the manifest will soon be at rest, and its readers would fetch them for a long time.
func (m *Machine) runsOn(manifest *pb.Manifest) bool {
	if checkpoint.InWaves(manifest) || manifest.Ended {
		return false
	}
	return m.set.Woken || (m.set.UntilIdle == 0 && !m.stopping)
}

// inlineAllowance returns the inline bytes that each report of the next checkpoint may have. Nothing
// else adds any, so no manifest exceeds the bound.
func (m *Machine) inlineAllowance() int64 {
	if !m.runsOn(m.manifest) || m.sourcesEnded() {
		return 0
	}
	room := max(0, m.set.Inline.Manifest-checkpoint.InlineBytes(m.manifest))
	return min(room, m.set.Inline.Checkpoint) / int64(len(m.manifest.Groups))
}

// moveInline moves the inline objects of the next manifest to a pack, if they have grown too large or
// the run is about to end. It returns nil if it has moved nothing.
func (m *Machine) moveInline(body *pb.Manifest) *checkpoint.Pack {
	// A compaction is void once an input has moved. A long one might never succeed.
	compacting := map[string]bool{}
	for _, t := range m.tasks {
		for _, in := range t.inputs {
			compacting[in.object] = compacting[in.object] || (!t.failed && !body.Ended)
		}
	}
	moves := func(o *pb.Object) bool { return !compacting[o.Key] }
	var bytes int64
	for _, o := range body.Objects {
		if moves(o) {
			bytes += int64(len(o.Inline))
		}
	}
	if bytes == 0 || (m.runsOn(body) && bytes < m.set.Inline.Move) {
		return nil
	}
	// No floor is above the next number, so garbage collection spares the pack until it is committed.
	key := checkpoint.NewPaths(body.Job).Pack(body.Term, m.next, m.set.Random())
	return checkpoint.MoveInline(body, key, moves)
}

// isSmall reports whether the reports of a checkpoint add state, but so little that its compactions
// should wait for a round.
func (m *Machine) isSmall(reports []*pb.Report) bool {
	// A checkpoint of many tables may be too large to be inline, although it has only a few rows for each.
	room, adds := int64(0), false
	if m.runsOn(m.manifest) {
		room = smallCheckpoint * m.set.Inline.Checkpoint
	}
	for _, r := range reports {
		counted := map[segmentAt]bool{}
		for _, p := range r.Partitions {
			for _, ref := range p.Refs {
				adds = true
				if at := (segmentAt{ref.Object, ref.Offset}); !counted[at] && !checkpoint.IsInline(r.Objects[ref.Object]) {
					counted[at] = true
					room -= ref.Length
				}
			}
		}
	}
	return adds && room >= 0
}

// roundMayBeDue is a necessary condition of roundDue that does not measure the objects. It is false
// after most small checkpoints.
func (m *Machine) roundMayBeDue() bool {
	for _, part := range checkpoint.StatePartitions(m.manifest) {
		if hasTableWith(part, m.set.Policy.FanIn-4, checkpoint.LargeCompactionBytes) {
			return true
		}
	}
	return checkpoint.InlineBytes(m.manifest) >= m.set.Inline.Round
}

// roundDue reports whether the compactions of a small load can wait no longer. They are the only
// packs that such a job writes, so they run together and as rarely as possible.
func (m *Machine) roundDue(use usage) bool {
	var inlineState int64
	for i, o := range m.manifest.Objects {
		if checkpoint.IsInline(o) && !use.pinned[i] {
			inlineState += o.Size
		}
	}
	if inlineState >= m.set.Inline.Round && !m.compacting() {
		return true
	}
	cannotWait := func(c candidate) bool { return c.urgency >= urgencyFanIn || !quick(c.bytes) }
	return slices.ContainsFunc(m.manifest.Groups, func(g *pb.Group) bool {
		return slices.ContainsFunc(m.set.Policy.candidates(m.manifest, g.Id, use, m.tasksOf(g.Id)), cannotWait)
	})
}

// forRound returns the policy of a round.
func (p Policy) forRound() Policy {
	p.Tasks *= roundTasks
	p.inRound = true
	return p
}

// markInline marks all inline objects to be rewritten.
func (u usage) markInline(manifest *pb.Manifest) {
	for i, o := range manifest.Objects {
		u.sparse[i] = u.sparse[i] || checkpoint.IsInline(o)
	}
}
