package join

import (
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// readMatches returns the build entries of all probes in columns. It returns nil if the probes need
// cursors. The build side must be ordered, and its rows must not expire.
func (j *join) readMatches() *objstate.Matches {
	other := j.state[1-j.in]
	if other.degree >= 0 {
		return nil // A match changes its entry.
	}
	if j.bounded || j.readsRanges() || j.needsNoPairs() || (j.in == 0 && j.stopsAtMatch) {
		return nil // A probe reads only a few entries of its key.
	}
	j.probeSlots = j.probeSlots[:0]
	for v := range j.probes {
		j.probeSlots = append(j.probeSlots, j.probes[v].slot)
	}
	return other.ordered.Matches(j.probeSlots)
}

// probeMatches is probe for the result of readMatches.
func (j *join) probeMatches(m *objstate.Matches, out operator.Collector) error {
	other := j.state[1-j.in]
	other.cols, other.matches = m.Cols, m
	defer func() { other.cols, other.matches = other.ordered.Cols, nil }()
	skipsMarkers := j.spec.How == plan.InnerJoin && other.mayHaveMarkers()
	for v := range j.probes {
		x := &j.probes[v]
		if x.null {
			continue
		}
		for e, end := m.Of(v); e < end; e++ {
			copies := m.Count(e)
			if copies <= 0 {
				continue
			}
			x.keyFound = true
			if x.filtered {
				break
			}
			if skipsMarkers && isMarker(m.Suffix(e), false) {
				continue // A selective filter leaves mostly markers, which would only fill the queue.
			}
			if err := j.pairWithCopies(v, e, copies, out); err != nil {
				return err
			}
		}
	}
	return j.emitMatches(out)
}
