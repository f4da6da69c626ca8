package coord

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
)

// A short run, as with --until-idle, is a sync: it waits for round 1, and then drains. To save a
// commit, it drains as soon as the round is reached if the checkpoint of the drain can complete the
// round.

// advanceShortRun begins the drain of a short run, or cancels it. It reports whether it has begun
// it.
func (m *Machine) advanceShortRun(now time.Time) bool {
	if m.idleStop && m.commit == nil && m.mayStop() && m.rounds.done == 0 && !showsLastCheckpoint(m.manifest) {
		// The last barrier fell inside a transaction, say. Another checkpoint releases the sources.
		m.cancelIdleStop()
		m.stoppedEarly, m.rounds.epoch = true, m.manifest.Epoch+1
	}
	if m.stopping || !m.hasReadInput() || m.compacting() {
		return false
	}
	if m.rounds.done == 0 && (m.stoppedEarly || m.watermarksNeedCommit()) {
		return false
	}
	m.log(false, "caught up with the input")
	m.closeUntil = now.Add(connectors.RollGrace).UnixMicro()
	m.RequestDrain(now, now.Add(m.set.UntilIdle))
	m.idleStop = true
	return true
}

func (m *Machine) cancelIdleStop() {
	m.stopping, m.draining, m.extended, m.idleStop = false, false, false, false
	m.closeUntil = 0
}

// hasReadInput reports whether a short run has reached round 1, and no change of its splits is
// pending.
func (m *Machine) hasReadInput() bool {
	isStable := len(m.listings) == 0 && len(m.missing) == 0 && m.reassign == nil
	return m.set.UntilIdle > 0 && m.rounds.reached > 0 && isStable && m.caughtUp(1)
}

// watermarksNeedCommit reports whether some watermarks propagate only through the manifest, from
// active sources to idle sources.
func (m *Machine) watermarksNeedCommit() bool {
	return slices.ContainsFunc(m.manifest.Sources, func(s *pb.Source) bool { return s.Component != "" })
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
