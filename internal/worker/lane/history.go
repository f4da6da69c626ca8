package lane

import (
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/plan"
)

// This file gives times to the changes of a source with plan.SourceSpec.History.

// usesCommitTime reports whether the event time of a change is the time of its commit.
func (in *sourceInput) usesCommitTime() bool { return in.spec.TimeCol == changecodec.TimeColumn }

// earliestCommit returns the lowest time that the next changes of a split may have, or base.NoTime.
//
// Commit times do not strictly follow the order of the log, and a snapshot has none. Raising them
// to the watermark keeps every change punctual, so a second snapshot takes effect where the log has
// ended.
func (s *activeSplit) earliestCommit() base.Time {
	switch {
	case !s.in.usesCommitTime():
		return base.NoTime
	case s.in.spec.History == plan.Changes: // queries see this time, and compute windows from it
		return max(s.watermark, 0)
	}
	return max(s.watermark, stateless.Earliest)
}

// followLog advances the watermark to the heartbeat of a chunk that has been consumed, and reports
// whether it has.
func (s *activeSplit) followLog(chunk connectors.Chunk, now time.Time) bool {
	through := min(base.Time(chunk.Changes.Through), base.TimeOf(now))
	if !s.in.usesCommitTime() || chunk.Unordered || through == 0 || through <= s.watermark {
		return false
	}
	s.watermark = through
	return true
}

// estimateCommitTimes gives each change without a commit time the latest event time of the split so
// far. A delete that has no other time ends its version then. The caller must own b exclusively.
func (s *activeSplit) estimateCommitTimes(b *batch.Batch) {
	if s.in.spec.History == "" || b.Times == nil {
		return
	}
	column := b.Schema.FieldIndices(changecodec.TimeColumn)[0]
	commits := b.Cols[column]
	if commits.NullN() == 0 {
		return
	}
	latest := max(s.watermark, s.deferred)
	if latest != base.NoTime {
		latest += base.Time(s.in.spec.MaxDelay.Microseconds())
	}
	times := make([]int64, b.N)
	for row := range times {
		latest = max(latest, base.Time(b.Times[row]))
		times[row] = int64(changecodec.TimeAt(commits, row))
		if commits.IsNull(row) {
			times[row] = int64(latest)
		}
	}
	b.Cols[column] = changecodec.Times(times)
	commits.Release()
}

// timeOfTruncation returns batch.Batch.TruncateAt for the truncation of a captured table, which is
// the only row.
func (in *sourceInput) timeOfTruncation(rows arrow.RecordBatch) []byte {
	if in.spec.History == "" {
		return changecodec.EncodeTime(base.NoTime)
	}
	commits := rows.Column(rows.Schema().FieldIndices(changecodec.TimeColumn)[0])
	return changecodec.EncodeTime(changecodec.TimeAt(commits, 0))
}
