package coord

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
)

// A short run, as with --until-idle, is a sync: it waits for its final round, and then drains. To
// save a commit, it drains as soon as the round is reached if the checkpoint of the drain can
// complete the round.

// advanceShortRun begins the drain of a short run, or cancels it. It reports whether it has begun
// it.
func (m *Machine) advanceShortRun(now time.Time) bool {
	awaitsRound := m.rounds.done < m.rounds.final && !m.endsInTransaction
	if m.idleStop && m.commit == nil && m.mayStop() && awaitsRound && !m.showsLastCheckpoint(m.rounds.final) {
		// The last barrier fell inside a transaction, say. Another checkpoint releases the sources.
		m.cancelIdleStop()
		m.stoppedEarly, m.rounds.epoch = true, m.manifest.Epoch+1
	}
	if !m.stopping && m.set.UntilIdle > 0 && m.isPausedByFailure() { // it would never catch up
		m.closeUntil = now.Add(connectors.RollGrace).UnixMicro()
		m.RequestDrain(now, now.Add(m.set.UntilIdle))
		return true
	}
	if m.stopping || !m.hasReadInput() || m.compacting() {
		return false
	}
	if awaitsRound && m.stoppedEarly {
		if m.manifest.Transaction != nil && !m.hasChanges() { // only a barrier shows whether the rest will come
			m.rounds.epoch = m.manifest.Epoch + 1
		}
		return false
	}
	m.log(false, "caught up with the input")
	m.closeUntil = now.Add(connectors.RollGrace).UnixMicro()
	m.RequestDrain(now, now.Add(m.set.UntilIdle))
	m.idleStop = true
	return true
}

// endsInTransaction reports whether a checkpoint has waited in vain for more rows of an open source
// transaction. A short run then ends with its views held back, or it might never end.
func endsInTransaction(old, next *pb.Manifest) bool {
	if slices.ContainsFunc(next.Sources, (*pb.Source).GetTwinsDiffer) { // the next listing ends that
		return false
	}
	return old.Transaction != nil && next.Transaction != nil && checkpoint.RowsRead(old) == checkpoint.RowsRead(next)
}

func (m *Machine) cancelIdleStop() {
	m.stopping, m.draining, m.extended, m.idleStop = false, false, false, false
	m.closeUntil = 0
}

// hasReadInput reports whether a short run has reached its final round, and no change of its
// splits is pending.
func (m *Machine) hasReadInput() bool {
	isStable := len(m.listings) == 0 && len(m.missing) == 0 && m.reassign == nil
	return m.awaitsBuilds(m.rounds.reached) && isStable && m.caughtUp(1)
}

// runningCompactions returns the number of compactions whose results the next checkpoint would
// lack.
func (m *Machine) runningCompactions() (n int) {
	for _, t := range m.tasks {
		if !t.failed {
			n++
		}
	}
	for _, w := range m.members {
		n -= int(w.progress.GetCompacted())
	}
	return max(0, n)
}
