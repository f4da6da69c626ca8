package lane

import (
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/operators/changelog"
)

// A copy that replaces a table begins with a truncation, and the rest of the log would have to wait
// until every row has been retracted. So the reader postpones the copy, and the lane retracts the
// rows between its reads. The table's results are held meanwhile. No progress is stored: after a
// restart, the lane retracts the rows that are left.

// maxTruncatedRows is the most rows for which the log waits. If the copy follows at once, the rows
// that have not changed usually cancel out before they reach a sink.
const maxTruncatedRows = 1 << 14

// clearing is the progress of a table's retractions ahead of its copy. The reader's goroutine uses
// only the atomic fields.
type clearing struct {
	isWanted, isDone atomic.Bool

	hasBegun bool
	next     time.Time // before this time, the log takes precedence
}

// reset is called when the table's truncation has been consumed.
func (c *clearing) reset() {
	c.isWanted.Store(false)
	c.isDone.Store(false)
	c.hasBegun = false
}

// clearFunc returns the connectors.CapturedTable.Clear of a split.
func (l *sourceLane) clearFunc(s *activeSplit) func() bool {
	if !s.in.normalized() || s.in.spec.History != "" { // A history needs the time of the truncation.
		return nil
	}
	// A stream that looks the table up must not overtake its copy; see gate.copyPriority. The gate may
	// also pause the log for a backfill of the table, which would wait for the retractions forever.
	if l.gate.behind[s.in.name] != nil {
		return nil
	}
	committed := s.rows
	return func() bool {
		rows := committed // all that were ever read, which is an upper bound
		if status := s.status.Load(); status != nil {
			rows = status.rows
		}
		if rows <= maxTruncatedRows || s.clearing.isDone.Load() {
			return true
		}
		if !s.clearing.isWanted.Swap(true) {
			s.notified.Store(true)
			base.Signal(l.wake)
		}
		return false
	}
}

// clearSome retracts some rows of a table whose copy waits for that. If the log has records, it
// takes at most half of the lane's time.
func (l *sourceLane) clearSome(s *activeSplit, hasRecords bool) error {
	c := &s.clearing
	if !c.isWanted.Load() || c.isDone.Load() || s.inTransaction() {
		return nil
	}
	if !s.owesRows() || s.copyKind() != connectors.TruncatingCopy { // The reader is ahead of the lane.
		return nil
	}
	began := l.clock.Now()
	if s.bulk.mustWait() || (hasRecords && began.Before(c.next)) {
		s.retry = began.Add(pollInterval)
		return nil
	}
	var at []byte
	if !c.hasBegun {
		at = changecodec.EncodeTime(base.NoTime)
	}
	l.dirty.Store(true)
	more, err := s.in.to[0].(shuffleNode).Truncate(at)
	if err != nil {
		return err
	}
	now := l.clock.Now()
	c.hasBegun = true
	c.next = now.Add(now.Sub(began))
	c.isDone.Store(!more)
	s.retry = time.Time{}
	s.bulk.add(changelog.TruncateStep)
	l.progress.worked()
	return nil
}
