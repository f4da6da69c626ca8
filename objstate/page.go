package objstate

// page is an open-addressing hash table within an index. Its maximum load factor is 1/2, or 1/4 for
// small pages, where short probes matter more than memory.
//
// A page doubles until it has 1<<pageBits entries, and then splits on the next hash bit. A large
// index therefore never stalls the lane for a full rehash.
type page struct {
	entries []entry // the length is a power of two
	live    int
	depth   int // local depth: number of hash bits above pageBits that all keys share
}

// entry holds the tag in its high 32 bits and slot+1 in its low 32 bits. Zero means empty.
type entry uint64

const (
	firstEntries  = 16
	sparseEntries = 1 << 12
	pageBits      = 16
	// maxDepth limits the local depth. A page at this depth doubles instead of splitting.
	maxDepth = 13
)

func entryOf(hash uint64, slot uint32) entry { return entry(hash<<32 | uint64(slot+1)) }

func (e entry) tag() uint32 { return uint32(e >> 32) }

func (e entry) slot() uint32 { return uint32(e) - 1 }

func newPage(entries, depth int) *page { return &page{entries: make([]entry, entries), depth: depth} }

// full reports whether the page must grow before another entry is added.
func (p *page) full() bool {
	capacity := len(p.entries) / 2
	if len(p.entries) <= sparseEntries {
		capacity /= 2
	}
	return p.live >= capacity
}

// first reports whether i is the lowest directory index that refers to the page.
func (p *page) first(i int) bool { return i < 1<<p.depth }

// put adds an entry. The page must not be full.
func (p *page) put(e entry) {
	mask := uint64(len(p.entries) - 1)
	i := uint64(e.tag()) & mask
	for p.entries[i] != 0 {
		i = (i + 1) & mask
	}
	p.entries[i] = e
	p.live++
}

// after returns the first entry for the hash beyond its home position, or 0.
func (p *page) after(hash uint64) entry {
	for i := hash + 1; ; i++ {
		if e := p.entries[i&uint64(len(p.entries)-1)]; e == 0 || e.tag() == uint32(hash) {
			return e
		}
	}
}

// remove deletes an entry by backward shifting, so that probe sequences need no tombstones.
func (p *page) remove(e entry) {
	mask := uint64(len(p.entries) - 1)
	i := uint64(e.tag()) & mask
	for p.entries[i] != e {
		i = (i + 1) & mask
	}
	for j := (i + 1) & mask; p.entries[j] != 0; j = (j + 1) & mask {
		home := uint64(p.entries[j].tag()) & mask
		if (j-home)&mask >= (j-i)&mask {
			p.entries[i] = p.entries[j]
			i = j
		}
	}
	p.entries[i] = 0
	p.live--
}

// grow doubles or splits page p, and returns the updated directory. Entries move in memory order,
// so that both reads and writes are sequential.
func grow(dir []*page, p *page) []*page {
	if len(p.entries) < 1<<pageBits || p.depth == maxDepth {
		old := p.entries
		p.entries, p.live = make([]entry, 2*len(old)), 0
		for _, e := range old {
			if e != 0 {
				p.put(e)
			}
		}
		return dir
	}
	// If the local depth equals the global depth, the directory must double before the split.
	if len(dir) == 1<<p.depth {
		dir = append(dir[:len(dir):len(dir)], dir...)
	}
	upper := p.split()
	for i, q := range dir {
		if q == p && i>>(p.depth-1)&1 != 0 {
			dir[i] = upper
		}
	}
	return dir
}

// split moves the entries whose next hash bit is set to a new page. The others are rehashed in
// place, because page faults on fresh memory dominate the cost of a split.
func (p *page) split() (upper *page) {
	bit := pageBits + p.depth
	p.depth++
	upper = newPage(len(p.entries), p.depth)
	mask := len(p.entries) - 1
	start := 0
	for p.entries[start] != 0 {
		start++
	}
	// Start after an empty position, which no probe sequence crosses. Each entry is then reinserted
	// only after all positions between its home and itself have been processed.
	p.live = 0
	for k := 1; k <= mask; k++ {
		i := (start + k) & mask
		e := p.entries[i]
		if e == 0 {
			continue
		}
		p.entries[i] = 0
		if e.tag()>>bit&1 != 0 {
			upper.put(e)
		} else {
			p.put(e)
		}
	}
	return upper
}
