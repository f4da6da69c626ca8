package node

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// minStandstill is the shortest time without progress that counts as a failure.
const minStandstill = 5 * time.Second

// checkProgress returns an error if an invocation has reached its deadline without reading any of
// the input that waits. A database sends a transaction from its beginning to each new connection,
// so the next invocation would get no further.
func checkProgress(s *starter, o Outcome, d *deadline) error {
	first, last, took := s.found, o.Manifest, time.Since(s.foundAt)
	if first == nil || last == nil || took < minStandstill {
		return nil
	}
	// These keep a job from reading, and are reported separately.
	hasOtherWork := first.Build != nil || last.Build != nil || len(o.SlowSinks) > 0
	isBehind := last.Transaction != nil || d.lag.Load() > 0
	if hasOtherWork || !isBehind || !logsStandStill(first, last) {
		return nil
	}
	return base.WithKind(base.Retry, fmt.Errorf("the invocation has read no new change in %s, probably because one "+
		"transaction takes longer to read. Raise the function's timeout, or run the job once with sabot run "+
		"--until-idle --take-over and the same bucket. Nothing is lost", took.Round(time.Second)))
}

// logsStandStill reports whether the job has made no progress in any change log. Other sources
// count as progress unless the results wait for a transaction.
func logsStandStill(first, last *pb.Manifest) (hasLog bool) {
	if last.Transaction == nil && checkpoint.RowsRead(first) != checkpoint.RowsRead(last) {
		return false
	}
	for source, split := range checkpoint.Splits(last) {
		if source.ChangeLog == "" {
			continue
		}
		before := checkpoint.SourceOf(first, source.Name).GetSplits() // a captured table has one
		if len(before) != 1 || before[0].Position != split.Position {
			return false
		}
		hasLog = true
	}
	return hasLog
}
