package diskcache

import (
	"sync/atomic"
)

// slot is the in-memory entry of a page on disk. Used, n, crc and id change only under the cache's
// lock and while the slot is not pinned.
type slot struct {
	id   pageID
	n    uint32
	crc  uint32
	pins atomic.Int32 // readers, plus one for a writer; a pinned slot is not reused
	hit  atomic.Bool  // CLOCK reference bit
	used bool
}

// slotsPerBlock is the number of slots that are allocated together.
const slotsPerBlock = 1024

// slots holds all slots and the state of the CLOCK algorithm. It is protected by the cache's lock,
// which readers may hold shared.
type slots struct {
	// Blocks are added as the cache fills. A slot never moves, because readers unpin it without the lock.
	blocks   []*[slotsPerBlock]slot
	capacity int

	index map[pageID]uint32
	used  int
	high  int // high-water mark: lower slots already have disk space
	free  int // where the search for an unused slot continues
	hand  int
}

// at returns slot i, which must have been allocated.
func (s *slots) at(i int) *slot { return &s.blocks[i/slotsPerBlock][i%slotsPerBlock] }

// allocate returns slot i, and adds the blocks up to it. It requires the exclusive lock.
func (s *slots) allocate(i int) *slot {
	for len(s.blocks) <= i/slotsPerBlock {
		s.blocks = append(s.blocks, new([slotsPerBlock]slot))
	}
	return s.at(i)
}

func (s *slots) find(id pageID) (int, bool) {
	i, ok := s.index[id]
	return int(i), ok
}

// fill assigns slot i to a page.
func (s *slots) fill(i int, h *header) {
	x := s.allocate(i)
	x.id, x.n, x.crc, x.used = h.id(), h.n, h.crc, true
	x.hit.Store(false)
	s.index[x.id] = uint32(i)
	s.used++
	s.high = max(s.high, i+1)
}

// drop removes the page in slot i.
func (s *slots) drop(i int) {
	x := s.at(i)
	if !x.used {
		return
	}
	delete(s.index, x.id)
	x.used = false
	s.used--
}

// take pins a free slot, or else evicts a page with CLOCK. Unless grow is set, it stays below the
// high-water mark. It returns -1 if all slots are pinned.
func (s *slots) take(grow bool) (i int, evicted bool) {
	limit := s.capacity
	// Objects come and go all the time, so the file would otherwise reach its limit however few are alive.
	if mostlyFree := s.used < s.high/2; !grow || mostlyFree {
		limit = s.high
	}
	if s.used < limit {
		for range limit {
			s.free = (s.free + 1) % limit
			if x := s.allocate(s.free); !x.used && x.pins.Load() == 0 {
				x.pins.Store(1)
				return s.free, false
			}
		}
	}
	for range 2 * limit {
		s.hand = (s.hand + 1) % limit
		x := s.allocate(s.hand)
		if x.pins.Load() > 0 || (x.used && x.hit.Swap(false)) {
			continue
		}
		evicted = x.used
		s.drop(s.hand)
		x.pins.Store(1)
		return s.hand, evicted
	}
	return -1, false
}
