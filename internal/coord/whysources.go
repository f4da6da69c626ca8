package coord

import (
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
)

// reading reports whether the watermark waits for a split.
func (s SplitStatus) reading() bool { return !s.Ended && !s.Idle }

// splits finds the split that stalls the watermark, ignoring sources already reported as
// unreachable.
func (e *explanation) splits() {
	var unstarted []SplitStatus
	var lowest *SplitStatus
	started, mayBeEmpty := false, e.tablesThatMayBeEmpty()
	isUntimed, isBusy := map[string]bool{}, map[uint32]bool{}
	for _, s := range e.Splits {
		isUntimed[s.Source] = isUntimed[s.Source] || (s.Rows > 0 && !s.Started)
		if s.Rows > 0 && s.Still > 0 && s.Still < stuckAfter {
			isBusy[s.Group] = true
		}
	}
	for i, s := range e.Splits {
		switch {
		case !s.reading() || e.fails[s.Source] || e.calls[s.Group] || mayBeEmpty[s.Source]:
		case isUntimed[s.Source] && !s.Started && (s.LagRows == 0 || isBusy[s.Group]):
			// Without event times, nothing waits for an empty partition, or for a file in the queue.
		case !s.Started && s.Rows == 0 && s.Still >= stuckAfter:
			unstarted = append(unstarted, s)
		case s.Started:
			started = true
			if lowest == nil || s.WatermarkUs < lowest.WatermarkUs {
				lowest = &e.Splits[i]
			}
		}
	}
	// A split without any rows holds back the watermark completely, so it comes first.
	if len(unstarted) > 0 {
		s := unstarted[0]
		text := fmt.Sprintf(
			"split %q of source %q%s has returned no row for %s", s.ID, s.Source, e.at(s.Group), seconds(s.Still))
		if n := len(unstarted); n > 1 {
			text = fmt.Sprintf(
				"%d splits have returned no row for %s, such as %q of source %q%s",
				n, seconds(s.Still), s.ID, s.Source, e.at(s.Group))
		}
		if started {
			text += ": the watermark waits for it" + e.quietRemedy()
		}
		e.why.Stuck = append(e.why.Stuck, text)
		return
	}
	// Otherwise blame the lowest split if it is stalled while another split advances.
	if lowest == nil || lowest.Still < stuckAfter || !slices.ContainsFunc(e.Splits, func(s SplitStatus) bool {
		return s.reading() && s.Started && s.WatermarkUs > lowest.WatermarkUs && s.Still < lowest.Still
	}) {
		return // no other split is ahead of it
	}
	text := fmt.Sprintf(
		"split %q of source %q%s has held the watermark at %s for %s",
		lowest.ID, lowest.Source, e.at(lowest.Group), checkpoint.Instant(lowest.WatermarkUs), seconds(lowest.Still))
	switch {
	case lowest.LagRows == 0:
		text += ": it has no new rows" + e.quietRemedy()
	case lowest.LagRows > 0:
		text += fmt.Sprintf(": %d of its rows have not been read", lowest.LagRows)
	}
	e.why.Stuck = append(e.why.Stuck, text)
}

// quietRemedy returns the advice for a split without rows that holds back the watermark. Ignoring that
// split helps only if another one advances.
func (e *explanation) quietRemedy() string {
	for _, s := range e.Splits {
		if s.reading() && s.Started && s.Still < stuckAfter {
			return ". To stop waiting for quiet splits, set event_time.idle = '10s'"
		}
	}
	return allQuietRemedy
}

const allQuietRemedy = ". All splits are quiet: to let the watermark follow the clock, " +
	"set event_time.idle = '10s then clock'"

// silence finds windows that stay open because all input is quiet. That is normal for a quiet input, so
// the job does not count as stuck.
func (e *explanation) silence() {
	var quiet time.Duration
	for _, w := range e.Workers {
		if w.Has {
			quiet = max(quiet, w.InputStill)
		}
	}
	for _, s := range e.Splits {
		if s.LagRows > 0 || s.LagBytes > 0 || e.calls[s.Group] {
			return
		}
		if !s.Ended {
			quiet = min(quiet, s.Still)
		}
	}
	if quiet < stuckAfter {
		return
	}
	for _, d := range e.Manifest.Described {
		if d.NeedsLaterRows && checkpoint.OperatorOf(e.Manifest, d.Name).GetRowsIn() > 0 {
			e.why.Slow = append(e.why.Slow, fmt.Sprintf("the last windows of %q stay open, because no row has arrived "+
				"for %s", checkpoint.LabelOf(e.Manifest, d.Name), seconds(quiet))+allQuietRemedy)
			return
		}
	}
}

// tablesThatMayBeEmpty returns the captured tables for which no watermark waits. Most mirrors have
// empty tables.
func (e *explanation) tablesThatMayBeEmpty() map[string]bool {
	hasWatermark := map[string]bool{}
	for _, s := range e.Splits {
		hasWatermark[s.Source] = hasWatermark[s.Source] || s.Started
	}
	timed := map[string]bool{} // by component
	for _, src := range e.Manifest.Sources {
		if src.Component != "" && hasWatermark[src.Name] {
			timed[src.Component] = true
		}
	}
	tables := map[string]bool{}
	for _, src := range e.Manifest.Sources {
		tables[src.Name] = src.ChangeLog != "" && !hasWatermark[src.Name] && !timed[src.Component]
	}
	return tables
}
