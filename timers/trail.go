package timers

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
)

// Trail lets a silent split follow the watermarks of the other splits, at the distance of the idle
// timeout. A row is then never late if it arrives within that timeout of rows with the same time in
// other splits, however long its own split has been silent before.
//
// The owner resets the Trail to its zero value when a row arrives.
type Trail struct {
	Waited time.Duration // for how long the split has held others back
	Polled base.Time     // the end of the time that Waited covers
	Marks  []Mark        // the watermarks that the split holds back, oldest first
}

// Mark is a watermark that other splits had reached at a time of the clock.
type Mark struct{ At, Watermark base.Time }

// Note records that a silent split has the watermark own, while others have reached front. It reports
// whether it has added a mark. A timeout of 0 means that the split never follows.
func (t *Trail) Note(now base.Time, timeout time.Duration, own, front base.Time) bool {
	t.Marks = slices.DeleteFunc(t.Marks, func(m Mark) bool { return m.Watermark <= own })
	for len(t.Marks) > 1 && t.Marks[1].isDue(now, timeout) { // Poll would pass both at once.
		t.Marks = t.Marks[1:]
	}
	if timeout <= 0 || front <= own {
		return false
	}
	if len(t.Marks) == 0 {
		if (Mark{At: t.Polled}).isDue(now, timeout) { // All splits have paused, so the others may merely be the first to resume.
			t.Waited = 0
		}
		t.Polled, t.Marks = now, []Mark{{now, front}}
		return true
	}
	last, step := &t.Marks[len(t.Marks)-1], max(1, base.Time(timeout.Microseconds()/IdlePolls))
	switch {
	case front <= last.Watermark:
		return false
	case last.At/step == now/step: // One mark for each step keeps the list short.
		*last = Mark{now, front}
		return false
	}
	t.Marks = append(t.Marks, Mark{now, front})
	return true
}

// Poll records that the source has just confirmed that the split is empty. It returns the watermark to
// which the split may advance, or base.NoTime.
//
// If the job may have been stopped or blocked since the previous poll, that time counts as only one of
// IdlePolls steps. It must count for something, or short runs would wait for a quiet split forever.
func (t *Trail) Poll(now base.Time, timeout time.Duration, mayHavePaused bool) base.Time {
	if timeout <= 0 || len(t.Marks) == 0 {
		return base.NoTime
	}
	gap := time.Duration(max(0, now-t.Polled)) * time.Microsecond
	if mayHavePaused {
		gap = min(gap, (timeout+IdlePolls-1)/IdlePolls)
	}
	t.Waited, t.Polled = min(timeout, t.Waited+gap), now
	watermark := base.NoTime
	for t.Waited == timeout && len(t.Marks) > 0 && t.Marks[0].isDue(now, timeout) {
		watermark, t.Marks = t.Marks[0].Watermark, t.Marks[1:]
	}
	return watermark
}

func (m Mark) isDue(now base.Time, timeout time.Duration) bool {
	return now-m.At >= base.Time(timeout.Microseconds())
}
