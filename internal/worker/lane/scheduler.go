package lane

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/objstate"
)

// Merging by event time reads many files at once, but each open reader costs memory.
const (
	maxOpen      = 32      // open splits of a group
	openBytes    = 8 << 20 // state budget required per open split
	quantumReads = 16      // minimum reads after reopening a split
)

// splitScheduler limits a lane's open readers by LRU eviction. A reopened split gets a scheduling
// quantum, to prevent thrashing.
type splitScheduler struct {
	maxOpen     int          // open splits of the lane
	current     *activeSplit // the split to read next; nil: the lane chooses
	left        int          // reads left in the quantum
	amortizedAt time.Time    // when reading has taken as long as reopening
}

func newSplitScheduler(lanes int, memory *objstate.Memory) splitScheduler {
	most := int64(maxOpen)
	if memory != nil {
		most = min(most, memory.Limit()/openBytes)
	}
	return splitScheduler{maxOpen: max(1, int(most)/lanes)}
}

// admit closes the least recently read splits until s can be opened.
func (t *splitScheduler) admit(s *activeSplit, all []*activeSplit) error {
	if s.reader != nil {
		return nil
	}
	if s.parked {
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
			return fmt.Errorf("close split %q of source %q: %w", oldest.id, oldest.in.label, err)
		}
		oldest.parked = true
	}
}

// opened makes the quantum at least as long as the reopening, which may have decompressed the file
// up to its position. This limits the overhead to a factor of two.
func (t *splitScheduler) opened(began, now time.Time) {
	if t.left > 0 {
		t.amortizedAt = now.Add(now.Sub(began))
	}
}

// extend prolongs the quantum until the reopening is amortized.
func (t *splitScheduler) extend(now time.Time) {
	if t.left > 0 && now.Before(t.amortizedAt) {
		t.left = max(t.left, 2)
	}
}

// done accounts for a read. A split stays current during its quantum, and if it is about to end and
// free its reader.
func (t *splitScheduler) done(s *activeSplit) {
	if t.current != nil && t.current != s {
		return // polling an empty split does not end the quantum
	}
	t.left = max(0, t.left-1)
	t.current = nil
	hasRows := !s.ended && !s.silence.Quiet()
	if hasRows && s.split.Bounded && (t.left > 0 || s.done >= 1) {
		t.current = s
	} else {
		t.left = 0
	}
}
