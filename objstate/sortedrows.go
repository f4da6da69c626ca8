package objstate

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// sortedRows lists the rows of each key of an Ordered table in the order of their suffixes.
//
// Most keys have few rows, which are a single leaf: a sorted array in a pointer-free arena. A larger key
// has a B+tree of fixed height, whose root lists groups of leaves. The root of a key with a hundred million
// rows has about 20,000 entries, and changes once in several thousand inserts.
type sortedRows struct {
	suffix    func(row uint32) []byte
	keys      []keyRows // by key slot
	trees     []tree
	freeTrees []uint32
	arena     itemArena
	leaves    int    // in trees
	version   uint64 // changes whenever items move
}

// keyRows describes the rows of one key that are in memory.
type keyRows struct {
	leaf  // if large is set, at is an index into sortedRows.trees
	large bool
	state uint8 // see keyCovered
}

// leaf is an array of n items in the arena, with room for 1<<class. An empty leaf has no memory.
type leaf struct {
	at       uint32
	n, class uint8
}

// tree holds the leaves of a large key. It has at least two, and no group or leaf is empty.
type tree [][]branch

// branch is a leaf and a copy of its first item.
type branch struct {
	first item
	leaf
}

// item is a row and its abbreviated key: the first bytes of its suffix, padded with zeros, and the
// suffix's length up to abbreviatedBytes+1. Most comparisons therefore need not read the row.
type item struct {
	hi  uint64
	lo  uint32
	row uint32
}

const (
	abbreviatedBytes    = 11
	leafClass, leafSize = 6, 1 << leafClass
	groupSize           = 256
)

// probe is a suffix to search for.
type probe struct {
	item
	suffix []byte
}

func probeOf(suffix []byte) probe {
	if len(suffix) > abbreviatedBytes { // reading back a copy would stall the CPU
		lo := binary.BigEndian.Uint32(suffix[8:])&^0xff | (abbreviatedBytes + 1)
		return probe{item{hi: binary.BigEndian.Uint64(suffix), lo: lo}, suffix}
	}
	var b [abbreviatedBytes + 1]byte
	copy(b[:abbreviatedBytes], suffix)
	b[abbreviatedBytes] = byte(min(len(suffix), abbreviatedBytes+1))
	return probe{item{hi: binary.BigEndian.Uint64(b[:]), lo: binary.BigEndian.Uint32(b[8:])}, suffix}
}

// compare orders an item relative to a probe.
func (x *sortedRows) compare(it item, p *probe) int {
	switch {
	case it.hi < p.hi:
		return -1
	case it.hi > p.hi:
		return 1
	}
	return x.compareRest(it, p)
}

func (x *sortedRows) compareRest(it item, p *probe) int {
	if it.lo != p.lo || len(p.suffix) <= abbreviatedBytes {
		return int(int64(it.lo) - int64(p.lo))
	}
	return bytes.Compare(x.suffix(it.row), p.suffix)
}

// position addresses an item of a key. It may be just before or after the items of its leaf.
type position struct{ group, leaf, item int }

// items returns the items of the leaf at a position. They are valid until the version changes.
func (x *sortedRows) items(slot uint32, at position) []item {
	return x.arena.items(*x.leafAt(slot, at))
}

func (x *sortedRows) leafAt(slot uint32, at position) *leaf {
	k := &x.keys[slot]
	if k.large {
		return &x.trees[k.at][at.group][at.leaf].leaf
	}
	return &k.leaf
}

// isEmpty reports whether a key has no rows in memory.
func (x *sortedRows) isEmpty(slot uint32) bool { return x.keys[slot].n == 0 && !x.keys[slot].large }

// end returns the position after the last item of a key.
func (x *sortedRows) end(slot uint32) (at position) {
	if k := &x.keys[slot]; k.large {
		t := x.trees[k.at]
		at.group = len(t) - 1
		at.leaf = len(t[at.group]) - 1
	}
	at.item = int(x.leafAt(slot, at).n)
	return at
}

// seek returns the position at which a suffix is or would be inserted, and its row or NoSlot.
func (x *sortedRows) seek(slot uint32, p *probe) (at position, row uint32) {
	k := &x.keys[slot]
	l := k.leaf
	if k.large {
		t := x.trees[k.at]
		at = x.descend(t, p)
		l = t[at.group][at.leaf].leaf
	}
	items := x.arena.items(l)
	// The first word decides most comparisons. Random suffixes would make a branch on it
	// unpredictable, so this search has none.
	for n := len(items); n > 0; n /= 2 {
		_, less := bits.Sub64(items[at.item+n/2].hi, p.hi, 0)
		at.item += (n - n/2) & -int(less)
	}
	// Suffixes with a common prefix need a second search.
	for hi := len(items); at.item < hi && items[at.item].hi == p.hi; {
		m := (at.item + hi) / 2
		switch d := x.compare(items[m], p); {
		case d < 0:
			at.item = m + 1
		case d > 0:
			hi = m
		default:
			at.item = m
			return at, items[m].row
		}
	}
	return at, NoSlot
}

// descend returns the position of the last leaf that starts by a probe, or else of the first leaf.
func (x *sortedRows) descend(t tree, p *probe) (at position) {
	for n := len(t); n > 1; n -= n / 2 {
		at.group += n / 2 & x.startsBy(&t[at.group+n/2][0], p)
	}
	group := t[at.group]
	for n := len(group); n > 1; n -= n / 2 {
		b := &group[at.leaf+n/2]
		_, after := bits.Sub64(p.hi, b.first.hi, 0)
		mask := int(after) - 1
		if b.first.hi == p.hi {
			mask = x.startsBy(b, p)
		}
		at.leaf += n / 2 & mask
	}
	return at
}

// startsBy returns all ones if the first item of a leaf is at most a probe, and otherwise 0.
func (x *sortedRows) startsBy(b *branch, p *probe) (mask int) {
	if x.compare(b.first, p) <= 0 {
		return -1
	}
	return 0
}

// nextLeaf moves to the first item of the following leaf, and reports whether there is one.
func (x *sortedRows) nextLeaf(slot uint32, at *position) bool {
	k := &x.keys[slot]
	switch {
	case !k.large:
		return false
	case at.leaf+1 < len(x.trees[k.at][at.group]):
		*at = position{group: at.group, leaf: at.leaf + 1}
	case at.group+1 < len(x.trees[k.at]):
		*at = position{group: at.group + 1}
	default:
		return false
	}
	return true
}

// previousLeaf moves to the last item of the preceding leaf, and reports whether there is one.
func (x *sortedRows) previousLeaf(slot uint32, at *position) bool {
	switch {
	case at.leaf > 0:
		at.leaf--
	case at.group > 0:
		at.group--
		at.leaf = len(x.trees[x.keys[slot].at][at.group]) - 1
	default:
		return false
	}
	at.item = int(x.leafAt(slot, *at).n) - 1
	return true
}

// insert adds an item at the position that seek has returned.
func (x *sortedRows) insert(slot uint32, at position, it item) {
	x.version++
	l := x.leafAt(slot, at)
	switch {
	case l.n == 0:
		*l = leaf{at: x.arena.alloc(0)}
	case l.n == leafSize:
		at = x.split(slot, at)
		l = x.leafAt(slot, at)
	case l.n == 1<<l.class:
		x.arena.resize(l, l.class+1)
	}
	l.n++
	items := x.arena.items(*l)
	copy(items[at.item+1:], items[at.item:])
	items[at.item] = it
	if k := &x.keys[slot]; k.large && at.item == 0 {
		x.trees[k.at][at.group][at.leaf].first = it
	}
}

// split divides a full leaf, and returns the new position for an insert into it. The leaf at that
// position may be empty.
func (x *sortedRows) split(slot uint32, at position) position {
	k := &x.keys[slot]
	if !k.large {
		x.plant(k)
	}
	t := &x.trees[k.at]
	left := &(*t)[at.group][at.leaf]
	// Ascending inserts would leave every leaf half empty, so they start a new one.
	keep := leafSize / 2
	if at.item == leafSize {
		keep = leafSize
	}
	right := branch{leaf: leaf{at: x.arena.alloc(leafClass), n: uint8(leafSize - keep), class: leafClass}}
	if moved := x.arena.items(left.leaf)[keep:]; len(moved) > 0 {
		right.first = moved[0]
		copy(x.arena.items(right.leaf), moved)
	}
	left.n = uint8(keep)
	group := slices.Insert((*t)[at.group], at.leaf+1, right)
	(*t)[at.group] = group
	x.leaves++
	if at.item >= keep {
		at.leaf, at.item = at.leaf+1, at.item-keep
	}
	if len(group) > groupSize {
		const half = groupSize / 2
		(*t)[at.group] = group[:half]
		*t = slices.Insert(*t, at.group+1, slices.Clone(group[half:]))
		if at.leaf >= half {
			at.group, at.leaf = at.group+1, at.leaf-half
		}
	}
	return at
}

// plant turns the only leaf of a key into a tree.
func (x *sortedRows) plant(k *keyRows) {
	number := uint32(len(x.trees))
	if n := len(x.freeTrees); n > 0 {
		number, x.freeTrees = x.freeTrees[n-1], x.freeTrees[:n-1]
	} else {
		x.trees = append(x.trees, nil)
	}
	x.trees[number] = tree{{{first: x.arena.items(k.leaf)[0], leaf: k.leaf}}}
	x.leaves++
	k.leaf, k.large = leaf{at: number}, true
}

// remove deletes the item at a position.
func (x *sortedRows) remove(slot uint32, at position) {
	x.version++
	l := x.leafAt(slot, at)
	items := x.arena.items(*l)
	copy(items[at.item:], items[at.item+1:])
	l.n--
	switch k := &x.keys[slot]; {
	case k.large:
		x.trees[k.at][at.group][at.leaf].first = items[0]
		x.rebalance(k, at)
	case l.n == 0:
		x.arena.release(*l)
	case l.n <= 1<<l.class/4:
		x.arena.resize(l, l.class-1)
	}
}

// rebalance drops the leaf at a position if it is empty, or merges it with a neighbor if both are sparse.
func (x *sortedRows) rebalance(k *keyRows, at position) {
	t := x.trees[k.at]
	group, gone := t[at.group], at.leaf
	if group[gone].n > 0 {
		gone = max(gone, 1)
		if len(group) < 2 || group[gone-1].n+group[gone].n > leafSize/2 {
			return
		}
		left, right := &group[gone-1].leaf, group[gone].leaf
		left.n += right.n
		copy(x.arena.items(*left)[left.n-right.n:], x.arena.items(right))
	}
	x.arena.release(group[gone].leaf)
	x.leaves--
	t[at.group] = slices.Delete(group, gone, gone+1)
	if len(t[at.group]) == 0 {
		t = slices.Delete(t, at.group, at.group+1)
		x.trees[k.at] = t
	}
	if len(t) == 1 && len(t[0]) == 1 {
		x.leaves--
		x.uproot(k, t[0][0].leaf)
	}
}

// uproot replaces the tree of a key by a leaf.
func (x *sortedRows) uproot(k *keyRows, l leaf) {
	x.trees[k.at] = nil
	x.freeTrees = append(x.freeTrees, k.at)
	k.leaf, k.large = l, false
}

// takeAll removes all items of a key and appends them to dst.
func (x *sortedRows) takeAll(slot uint32, dst []item) []item {
	x.version++
	k := &x.keys[slot]
	take := func(l leaf) {
		dst = append(dst, x.arena.items(l)...)
		x.arena.release(l)
	}
	switch {
	case k.large:
		for _, group := range x.trees[k.at] {
			x.leaves -= len(group)
			for _, b := range group {
				take(b.leaf)
			}
		}
		x.uproot(k, leaf{})
	case k.n > 0:
		take(k.leaf)
		k.leaf = leaf{}
	}
	return dst
}

// release frees the memory of the lists, which must all be empty.
func (x *sortedRows) release() {
	x.version++
	x.trees, x.freeTrees, x.arena = nil, nil, itemArena{}
}

// usage returns the memory of the lists.
func (x *sortedRows) usage() usage {
	const itemBytes, keyBytes, branchBytes = 16, 12, 48 // a group has spare capacity
	fixed := int64(keyBytes*cap(x.keys) + branchBytes*x.leaves)
	return usage{allocated: fixed + itemBytes*int64(x.arena.size), live: fixed + itemBytes*int64(x.arena.used)}
}

// itemArena allocates leaves from pages, with a free list for each size class.
type itemArena struct {
	pages      [][]item // the first is small, because most tables are
	next       int      // first unused item of the last page
	free       [leafClass + 1][]uint32
	size, used int // in items
}

const itemPageBits = 12

func (a *itemArena) items(l leaf) []item {
	if l.n == 0 {
		return nil
	}
	return a.pages[l.at>>itemPageBits][l.at%(1<<itemPageBits):][:l.n]
}

// alloc returns the address of 1<<class items.
func (a *itemArena) alloc(class uint8) (at uint32) {
	n := 1 << class
	a.used += n
	if free := a.free[class]; len(free) > 0 {
		a.free[class] = free[:len(free)-1]
		return free[len(free)-1]
	}
	if last := len(a.pages) - 1; last < 0 || a.next+n > len(a.pages[last]) {
		size := min(1<<itemPageBits, max(leafSize, a.size))
		a.pages, a.next = append(a.pages, make([]item, size)), 0
		a.size += size
	}
	at = uint32((len(a.pages)-1)<<itemPageBits + a.next)
	a.next += n
	return at
}

func (a *itemArena) release(l leaf) {
	a.used -= 1 << l.class
	a.free[l.class] = append(a.free[l.class], l.at)
}

// resize moves the items of a leaf to memory of another size class.
func (a *itemArena) resize(l *leaf, class uint8) {
	moved := leaf{at: a.alloc(class), n: l.n, class: class}
	copy(a.items(moved), a.items(*l))
	a.release(*l)
	*l = moved
}
