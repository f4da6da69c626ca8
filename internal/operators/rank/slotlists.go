package rank

import "github.com/sabot-stream/sabot/internal/operators/operator"

// slotLists holds a list of entries for each key slot. The lists come from a slab allocator with
// power-of-two size classes, because millions of small slices would burden the garbage collector.
type slotLists struct {
	lists []slotList
	mem   [][]uint32    // blocks
	used  int           // elements allocated from the last block
	free  [32][]slabRef // free lists by size class
}

type slotList struct {
	slabRef
	n    uint32
	size uint8 // size class: log2(capacity) + 1, or 0 if unallocated
}

type slabRef struct{ block, at uint32 }

const listBlock = 1 << 16

// of returns the list of a key, which is valid until the next insert.
func (l *slotLists) of(key uint32) []uint32 {
	if int(key) >= len(l.lists) {
		return nil
	}
	x := &l.lists[key]
	if x.n == 0 {
		return nil
	}
	return l.mem[x.block][x.at : x.at+x.n]
}

// insert inserts a slot at position i of a list.
func (l *slotLists) insert(key uint32, i int, slot uint32) {
	if n := int(key) + 1; n > len(l.lists) {
		l.lists = operator.Resized(l.lists, n+n/2)
	}
	x := &l.lists[key]
	if x.size == 0 || x.n == 1<<(x.size-1) {
		l.grow(x)
	}
	x.n++
	list := l.mem[x.block][x.at : x.at+x.n]
	copy(list[i+1:], list[i:])
	list[i] = slot
}

// truncate shortens a list to at most n elements.
func (l *slotLists) truncate(key uint32, n int) {
	if int(key) < len(l.lists) {
		l.lists[key].n = min(l.lists[key].n, uint32(n))
	}
}

// grow doubles the capacity of a list.
func (l *slotLists) grow(x *slotList) {
	was, size := *x, x.size+1
	if x.size == 0 {
		size = 3 // start with a capacity of 4
	}
	n := 1 << (size - 1)
	if f := l.free[size]; len(f) > 0 {
		x.slabRef, l.free[size] = f[len(f)-1], f[:len(f)-1]
	} else {
		if len(l.mem) == 0 || l.used+n > len(l.mem[len(l.mem)-1]) {
			l.mem, l.used = append(l.mem, make([]uint32, max(n, listBlock))), 0
		}
		x.slabRef = slabRef{uint32(len(l.mem) - 1), uint32(l.used)}
		l.used += n
	}
	x.size = size
	if was.size > 0 {
		copy(l.mem[x.block][x.at:], l.mem[was.block][was.at:was.at+was.n])
		l.free[was.size] = append(l.free[was.size], was.slabRef)
	}
}
