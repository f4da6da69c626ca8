package objstate

import (
	"math"
	"sync/atomic"
)

// Memory is the state memory budget that all stores of a worker share. It is safe for concurrent
// use.
type Memory struct {
	limit       int64
	used        atomic.Int64
	uncommitted atomic.Int64 // bytes that cannot be evicted until a snapshot commits
	live        atomic.Int64 // bytes in occupied slots

	stores atomic.Int64 // number of stores that can spill
}

// NewMemory returns a budget of limit bytes for memtables, block indexes and bloom filters.
// Uncommitted changes cannot be evicted and may exceed the limit; see Full.
func NewMemory(limit int64) *Memory { return &Memory{limit: limit} }

// Limit returns the limit in bytes.
func (m *Memory) Limit() int64 { return m.limit }

// Used returns the number of bytes in use.
func (m *Memory) Used() int64 { return m.used.Load() }

// Charge counts bytes outside the stores as used, so that the stores evict state to make room for them.
// A negative number returns them. It does nothing if m is nil.
func (m *Memory) Charge(bytes int64) {
	if m != nil {
		m.used.Add(bytes)
	}
}

// NeedsSnapshot reports whether uncommitted changes are large enough to trigger an early snapshot.
func (m *Memory) NeedsSnapshot() bool { return m != nil && m.uncommitted.Load() > m.limit/6 }

// Full reports whether uncommitted changes are large enough for a write stall: sources must pause
// until the next commit.
func (m *Memory) Full() bool { return m != nil && m.uncommitted.Load() > m.limit/3 }

// isBloated reports whether tables must give up all their keys to return their memory. A table grows by
// half, so one step of growth cannot cause that.
func (m *Memory) isBloated() bool { return m.used.Load() > m.limit+m.limit/2 }

// evictor is state that can be evicted and reloaded. Only the lane's goroutine calls its methods.
type evictor interface {
	// onCommit makes the changes up to the given committed snapshot evictable.
	onCommit(committed uint64)
	memory() usage
	// shrink tries to evict the given number of bytes, and returns the number of evicted slots.
	shrink(bytes int64) (slots int)
	// release frees the memory of the tables that are empty.
	release()
	// startPaging makes complete tables partial. All their changes must have been flushed.
	startPaging()
}

// usage is the memory usage of a table in bytes.
type usage struct {
	allocated   int64 // including free slots
	live        int64 // in occupied slots
	uncommitted int64 // in slots with uncommitted changes
}

func (u usage) add(v usage) usage {
	return usage{u.allocated + v.allocated, u.live + v.live, u.uncommitted + v.uncommitted}
}

// manage makes m subject to the store's memory limit.
func (s *Store) manage(m evictor) { s.evictors = append(s.evictors, m) }

// Trim frees empty slots and, if the worker exceeds its memory limit, evicts cold keys. The
// operator must not hold any slot.
func (s *Store) Trim() {
	for _, k := range s.keys {
		k.endStep()
	}
	if s.o.Committed != nil {
		s.onCommit(s.o.Committed())
	}
	for _, e := range s.exports {
		e.chargeOwner()
	}
	for _, r := range s.runs {
		r.settle()
	}
	m := s.o.Memory
	if len(s.evictors) == 0 || m == nil {
		return
	}
	// Measuring walks every table, so only sample while memory is plentiful.
	s.trims++
	if s.trims%measureEvery != 0 && s.step == 0 && !m.NeedsSnapshot() && m.limit/2-m.used.Load() > plentiful {
		return
	}
	before := s.reported.live
	s.measure()
	s.adapt(s.reported.live - before)
	if m.used.Load() <= m.limit {
		return
	}
	// Eviction frees slots for new keys, which stops the growth. Every table of every store evicts
	// the same fraction. Only an empty table returns memory.
	keep, bloated := evictionTarget*float64(m.limit)/float64(m.used.Load()), m.isBloated()
	for _, t := range s.evictors {
		u := t.memory()
		drop := u.live - int64(keep*float64(u.allocated))
		if bloated && u.uncommitted == 0 && u.allocated > minRelease {
			drop = u.live
		}
		if drop > u.live/64 {
			s.stats.Evicted += int64(t.shrink(drop))
		}
		t.release()
	}
	s.measure()
}

// TrimVolatile is Trim for a store that is never frozen. Deleted rows leave stale elements in the lists of
// dirty slots, which otherwise only a barrier removes.
func (s *Store) TrimVolatile() {
	s.Trim()
	for _, k := range s.keys {
		k.dropStale()
		for _, e := range k.entries {
			e.t.dropStale()
		}
	}
}

// dropStale rebuilds t.dirty once most of it is stale.
func (t *Table) dropStale() {
	if len(t.dirty) <= 2*len(t.flags) {
		return
	}
	t.dirty = t.dirty[:0]
	for slot, f := range t.flags {
		if f&flagDirty != 0 {
			t.dirty = append(t.dirty, uint32(slot))
		}
	}
}

const (
	// evictionTarget is the fraction of a table's allowance that remains occupied after eviction.
	evictionTarget = 0.9
	// minRelease is the size below which a table is not worth emptying.
	minRelease = 16 << 10
	// While plentiful bytes are free, Trim measures only every measureEvery calls. That many
	// batches usually add far less.
	plentiful, measureEvery = 256 << 20, 8
)

func (s *Store) onCommit(committed uint64) {
	for _, m := range s.evictors {
		m.onCommit(committed)
	}
}

func (s *Store) usage() usage {
	total := usage{allocated: s.indexBytes()}
	for _, m := range s.evictors {
		total = total.add(m.memory())
	}
	return total
}

// Bytes estimates the memory that the store holds.
func (s *Store) Bytes() int64 { return s.usage().allocated }

// measure publishes the store's current usage to the worker's Memory.
func (s *Store) measure() { s.report(s.usage()) }

func (s *Store) report(now usage) {
	s.o.Memory.used.Add(now.allocated - s.reported.allocated)
	s.o.Memory.live.Add(now.live - s.reported.live)
	s.o.Memory.uncommitted.Add(now.uncommitted - s.reported.uncommitted)
	s.reported, s.stats.Peak = now, max(s.stats.Peak, now.allocated)
}

// Close closes the store's files and returns its memory to the worker's budget.
func (s *Store) Close() {
	for _, p := range s.parts {
		for _, l := range p.levels {
			s.closeFile(l.seg)
		}
	}
	if s.o.Memory != nil {
		s.report(usage{})
	}
	if s.spill != nil {
		s.o.Memory.stores.Add(-1)
		s.spill = nil
	}
}

// filterBytes returns the memory budget for the bloom filters of one part.
func (o Options) filterBytes() int64 {
	if o.Memory == nil {
		return 1 << 40
	}
	return o.Memory.limit / 16
}

// bounded reports whether new tables must be partial, so that they can evict. A store that can
// spill keeps complete tables, which are faster, until memory runs short.
func (s *Store) bounded() bool { return s.o.Memory != nil && (s.spill == nil || s.paging) }

// RowBudget returns how many rows or keys one step of work may bring into memory.
func (s *Store) RowBudget() int64 {
	if s.o.Memory == nil {
		return math.MaxInt64
	}
	return s.o.Memory.RowBudget(s.o.Memory.stores.Load())
}

// RowBudget is like Store.RowBudget, if the given number of stores share m.
func (m *Memory) RowBudget(stores int64) int64 { return max(256, m.limit/(512*max(2, stores))) }

// preloadBytes returns the stored size up to which a table is preloaded instead of loaded on
// demand.
func (s *Store) preloadBytes() int64 {
	if s.o.Memory == nil {
		return maxPreloadBytes
	}
	return min(maxPreloadBytes, s.o.Memory.limit/32)
}

// maxPreloadBytes is small enough not to delay startup noticeably.
const maxPreloadBytes = 16 << 20

func (s *Store) indexBytes() (n int64) {
	for _, p := range s.parts {
		n += p.indexes
	}
	return n
}

// usage estimates the table's memory usage from the average size of a slot.
func (t *Table) usage() usage {
	fixed, slots := t.index.bytes()
	slots += int64(cap(t.flags)) + 4*int64(cap(t.dirty)+cap(t.pins)+cap(t.inFlight)+cap(t.missing))
	for _, c := range []*pendingCopy{t.pending, t.spare} {
		if c != nil {
			slots += 4*int64(cap(c.slots)) + 8*int64(cap(c.uncopied))
		}
	}
	// Unlike fixed-width data, long keys and strings exist only for occupied slots.
	a := &t.keys.arena
	data := withGarbage(a.bytes(), int64(a.used-a.waste))
	for i := range t.Cols {
		slots, data = slots+t.Cols[i].SlotBytes(), data.add(withGarbage(t.Cols[i].DataBytes()))
	}
	u := data.add(usage{allocated: fixed + slots})
	if n := int64(t.size()); n > 0 {
		each := float64(slots)/float64(t.limit()) + float64(data.live)/float64(n)
		u.live, u.uncommitted = fixed+int64(each*float64(n)), int64(each*float64(t.uncommitted()))
	}
	if len(t.deleted) > 0 {
		n := int64(len(t.deleted)) * int64(64+len(t.deleted[0].key)+len(t.deleted[0].suffix))
		u = u.add(usage{n, n, n})
	}
	return u
}

// withGarbage returns the usage of an arena that is compacted once it is half garbage. Live bytes
// are charged for the average amount of garbage.
func withGarbage(held, live int64) usage { return usage{allocated: held, live: min(held, live+live/2)} }
