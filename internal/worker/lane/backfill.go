package lane

import (
	"slices"
	"sync/atomic"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/changelog"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// backfillNode is a node whose operator is an operator.Backfiller.
type backfillNode struct {
	*node
	of       string                       // the node whose rows it replays
	owner    string                       // the node whose state holds these rows
	manifest *atomic.Pointer[pb.Manifest] // the latest committed one
	gate     *gate
	pace     *replayPace
}

func (n backfillNode) unfinished() bool { return n.op.(operator.Backfiller).Unfinished() }

// ready reports whether the node has rows to replay, and need not wait for its source or a table.
func (n backfillNode) ready() bool {
	return n.unfinished() && !checkpoint.BackfillOf(n.manifest.Load(), n.name).GetWaits() && !n.gate.holds(n.name, false)
}

// backfilling reports whether the lane has stored rows left to replay.
func (l *lane) backfilling() bool { return slices.ContainsFunc(l.backfills, backfillNode.unfinished) }

// replayed returns the lane's entries of pb.Report.Backfills.
func (l *lane) replayed() (all []*pb.Backfill) {
	for _, n := range l.backfills {
		b := &pb.Backfill{Operator: n.name}
		for _, r := range n.op.(operator.Backfiller).Replayed() {
			b.Ranges = append(b.Ranges, &pb.HashRange{Lo: r.Lo, Hi: r.Hi})
		}
		all = append(all, b)
	}
	return all
}

// backfill replays some stored rows, and reports whether it did. Like a source, it pauses under
// backpressure and during a hold. If input is waiting, it takes at most half of the lane's time.
func (l *keyedLane) backfill(hasInput bool) (stepped bool, err error) {
	i := slices.IndexFunc(l.backfills, backfillNode.ready)
	if i < 0 || l.backpressure.blocked() || l.snapshots.hold.Load() || l.backfills[i].pace.bulk.mustWait() {
		return false, nil
	}
	began := l.clock.Now()
	if hasInput && began.Before(l.backfillAt) {
		return false, nil
	}
	n := l.backfills[i]
	from := l.nodeNamed(n.of)
	if from.imported != nil && from.imported.hasStep { // the barrier is about to arrive; see facts.Replay in package arrange
		return false, nil
	}
	if changelog.IsTruncating(from.op) { // Each row that it replays would have to be retracted.
		return false, nil
	}
	// The replay shows the state, which is ahead of the emitted rows while changes are buffered.
	if err := l.nodeNamed(n.owner).flushEarly(); err != nil {
		return false, err
	}
	leave := l.enter(n.call(nil))
	n.pace.Replayer = from.op.(operator.Replayer)
	err = n.op.(operator.Backfiller).Step(n.pace, n.node)
	leave()
	if err != nil {
		return false, err
	}
	now := l.clock.Now()
	l.catchUp.step(now)
	l.backfillAt = now.Add(now.Sub(began))
	l.dirty.Store(true)
	if !n.unfinished() {
		if err := n.advance(n.watermark); err != nil { // it has been held back
			return false, err
		}
	}
	if !l.backfilling() {
		l.noteEnd()
		l.behind.Store(false)
		l.progress.notify()
	}
	return true, nil
}

// noteBehindSources sets the lane's entries of pb.Report.BehindSources. The checkpoint may show the
// results of any other source.
func (l *sourceLane) noteBehindSources(p *part) {
	for _, name := range l.manifest.Load().GetBuild().GetSources() {
		isBehind := func(s *activeSplit) bool { return s.in.name == name && s.isBehind() }
		if l.replaying() || slices.ContainsFunc(l.splits, isBehind) {
			p.behindSources = append(p.behindSources, name)
		}
	}
	for _, in := range l.inputs {
		in.hidden = in.hidden && slices.Contains(p.behindSources, in.name)
	}
}

// onlyBuilds reports whether all results of a source are hidden until it has caught up.
func onlyBuilds(manifest *pb.Manifest, in *sourceInput) bool {
	if !slices.Contains(manifest.GetBuild().GetSources(), in.name) {
		return false
	}
	for _, n := range in.downstream() {
		if n.IsResult() && !checkpoint.Building(manifest, n.Name) {
			return false
		}
	}
	return true
}

// nodeNamed returns the lane's node with the given name, which must exist.
func (l *lane) nodeNamed(name string) *node {
	return l.nodes[slices.IndexFunc(l.nodes, func(n *node) bool { return n.name == name })]
}
