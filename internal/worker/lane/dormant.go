package lane

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// A dormant lane opens its operators at its first input, and passes barriers on until then. A job
// with many views has hundreds of stages, each with a lane for each CPU, and most of these get no
// rows between two edits.

// mayBeDormant reports whether a lane has nothing to do before its first input.
func (b *builder) mayBeDormant(st *planner.Stage, l *keyedLane) bool {
	if b.opt.tap != nil || slices.Max(l.watermarks) != base.NoTime { // see keyedLane.announce
		return false
	}
	for _, n := range st.Nodes {
		// A new operator must report itself to the manifest, and show at once if it cannot be opened.
		isNew := !n.Shuffles() && !b.reported[n.Spec.Name]
		if isNew || !isPassive(n.Spec) || len(checkpoint.Unreplayed(b.manifest, n.Spec.Name, l.ranges)) > 0 {
			return false
		}
	}
	return true
}

// isPassive reports whether an operator is known to act only on its input. It has no timers, no
// output slot, no log and no state that expires or that other lanes read.
func isPassive(n *plan.Node) bool {
	switch n.Kind {
	case plan.KindFilter, plan.KindProject, plan.KindTrim, plan.KindUnion, plan.KindUnnest, plan.KindKeyBy,
		plan.KindBackfill, plan.KindIndex, plan.KindUnique:
		return true
	case plan.KindCarry, plan.KindChangedKeys, plan.KindReferrers, plan.KindFacts, plan.KindDeltaJoin, plan.KindJoined:
		return true // see activateForImports
	case plan.KindJoin, plan.KindOver:
		return n.TTL == 0 && !n.JoinsCurrentRows()
	case plan.KindTop:
		return n.TTL == 0 && n.Top.Within == 0
	case plan.KindAggregate:
		return n.TTL == 0 && !n.Aggregate.Global // that has a row even without input
	case plan.KindView:
		return n.View.History == 0
	}
	return false
}

// activate opens the operators of a dormant lane.
func (l *keyedLane) activate() error {
	if !l.dormant.Load() {
		return nil
	}
	if err := l.open(); err != nil {
		return err
	}
	l.dormant.Store(false)
	return l.announce()
}

// activateForImports activates a lane at a barrier if an index that it reads has changed. Such
// changes are input too, but do not pass the inbox.
func (l *keyedLane) activateForImports() error {
	for _, t := range l.imports {
		if l.dormant.Load() && t.hasChanged() {
			return l.activate()
		}
	}
	return nil
}

// operatorTimes returns lane.times to any goroutine.
func (l *lane) operatorTimes() []operatorTime {
	if l.dormant.Load() {
		return nil
	}
	return l.times
}
