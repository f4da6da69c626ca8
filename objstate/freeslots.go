package objstate

import "math/bits"

// freeSlots is a bitmap allocator. It hands out adjacent slots consecutively, so rows that arrive
// together share cache lines in every column, and they tend to be probed and to expire together. A
// plain free list would scatter them a little more with each generation.
type freeSlots struct {
	words []uint64
	queue []uint32 // the nonzero words, oldest first: these have had the most time to drain
}

func (f *freeSlots) add(slot uint32) {
	word := slot / 64
	if int(word) >= len(f.words) {
		f.words = extend(f.words, int(word)+1)
	}
	if f.words[word] == 0 {
		f.queue = append(f.queue, word)
	}
	f.words[word] |= 1 << (slot % 64)
}

// take returns a free slot, or NoSlot.
func (f *freeSlots) take() uint32 {
	if len(f.queue) == 0 {
		return NoSlot
	}
	word := &f.words[f.queue[0]]
	slot := 64*f.queue[0] + uint32(bits.TrailingZeros64(*word))
	if *word &= *word - 1; *word == 0 {
		if len(f.queue) == 1 {
			f.queue = f.queue[:0] // keeps the capacity
		} else {
			f.queue = f.queue[1:]
		}
	}
	return slot
}

// extend pads s with zeros to length n. It grows faster than append, which copies a large slice
// four times over.
func extend[T any](s []T, n int) []T {
	if n > cap(s) {
		s = append(make([]T, 0, n+3*len(s)/4), s...)
	}
	return s[:n]
}
