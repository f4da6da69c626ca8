package lane

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/objstate"
)

// A lane reads from its split with the lowest watermark, and so from many files at a time. Only
// some of them stay open: when another split needs a place, the one that was read least recently is
// closed, and later reopened at its position.
const (
	maxOpen      = 32      // open splits of a group
	openBytes    = 8 << 20 // memory for state for each open split, if memory is bounded
	quantumReads = 16      // reads of a reopened split before the turn of another one
)

// splitScheduler decides when a source lane closes a split, and how long it stays with one.
type splitScheduler struct {
	maxOpen     int          // open splits of the lane
	current     *activeSplit // the split to read next; nil: the lane chooses
	left        int          // reads left of its turn
	amortizedAt time.Time    // when the lane has read it for as long as it took to open
}

func newSplitScheduler(lanes int, memory *objstate.Memory) splitScheduler {
	most := int64(maxOpen)
	if memory != nil {
		most = min(most, memory.Limit()/openBytes)
	}
	return splitScheduler{maxOpen: max(1, int(most)/lanes)}
}

// admit makes room for a split that is about to be opened.
func (t *splitScheduler) admit(s *activeSplit, all []*activeSplit) error {
	if s.reader != nil {
		return nil
	}
	if s.parked { // opening costs more than a read, so it must be worth it
		s.parked, t.left = false, quantumReads
	}
	for {
		open, oldest := 0, (*activeSplit)(nil)
		for _, x := range all {
			if !x.parkable() {
				continue
			}
			open++
			if oldest == nil || x.lastRead < oldest.lastRead {
				oldest = x
			}
		}
		if open < t.maxOpen {
			return nil
		}
		if err := oldest.close(); err != nil {
			return fmt.Errorf("close split %q of source %q: %w", oldest.id, oldest.in.name, err)
		}
		oldest.parked = true
	}
}

// opened records how long it took to open a split. That may be long, because a compressed file is
// unpacked up to its position. A reopened split is then read for at least as long, so that such
// files take at most twice their time.
func (t *splitScheduler) opened(began, now time.Time) {
	if t.left > 0 {
		t.amortizedAt = now.Add(now.Sub(began))
	}
}

// extend keeps a turn from ending before opening the split has paid.
func (t *splitScheduler) extend(now time.Time) {
	if t.left > 0 && now.Before(t.amortizedAt) {
		t.left = max(t.left, 2)
	}
}

// done records that a split has been read. The lane stays with the split during its turn, and also
// if the next read will show its end, because an ended split needs no place.
func (t *splitScheduler) done(s *activeSplit) {
	if t.current != nil && t.current != s {
		return // a silent split was asked in between, which does not end the turn of s
	}
	t.left = max(0, t.left-1)
	t.current = nil
	if !s.ended && !s.silence.Quiet() && s.split.Bounded && (t.left > 0 || s.done >= 1) {
		t.current = s
	} else {
		t.left = 0
	}
}
