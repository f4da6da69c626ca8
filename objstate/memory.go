package objstate

import (
	"math"
	"sync/atomic"
)

// Memory limits the state that the lanes of one worker hold in memory. It is safe for concurrent
// use.
type Memory struct {
	limit int64
	used  atomic.Int64
	busy  atomic.Int64 // cannot be evicted before a snapshot is committed
	live  atomic.Int64 // taken by slots in use

	stores atomic.Int64 // number of stores that can spill
}

// NewMemory returns a limit in bytes for tables, indexes and filters. Uncommitted changes cannot be
// evicted and may exceed it: see Full.
func NewMemory(limit int64) *Memory { return &Memory{limit: limit} }

// Limit returns the limit in bytes.
func (m *Memory) Limit() int64 { return m.limit }

// Used returns the number of bytes in use.
func (m *Memory) Used() int64 { return m.used.Load() }

// NeedsSnapshot reports whether uncommitted changes take so much memory that a snapshot should be taken at once.
func (m *Memory) NeedsSnapshot() bool { return m != nil && m.busy.Load() > m.limit/6 }

// Full reports whether uncommitted changes take so much memory that sources must wait for a commit.
func (m *Memory) Full() bool { return m != nil && m.busy.Load() > m.limit/3 }

// managed is state that can be evicted and read back. Its methods are called by the lane's
// goroutine.
type managed interface {
	// settle reports the last committed snapshot. Changes up to it can be read back, and so may be
	// evicted.
	settle(committed uint64)
	// Memory returns the state's memory usage.
	memory() usage
	// Shrink evicts about the given number of bytes, or fewer, and returns the number of evicted
	// slots.
	shrink(bytes int64) (slots int)
	// page makes complete tables partial. Segments must hold all their changes.
	page()
}

// usage is the memory usage of a table in bytes.
type usage struct {
	held int64 // allocated by the table
	live int64 // taken by slots in use
	busy int64 // taken by slots with uncommitted changes
}

// add returns the sum.
func (u usage) add(v usage) usage {
	return usage{u.held + v.held, u.live + v.live, u.busy + v.busy}
}

// manage makes m subject to the store's memory limit.
func (s *Store) manage(m managed) { s.managed = append(s.managed, m) }

// Trim evicts slots that have not been used lately if the worker exceeds its memory limit. The
// operator must not hold any slot.
func (s *Store) Trim() {
	for _, k := range s.keys {
		k.tidy()
	}
	if s.o.Committed != nil {
		s.settle(s.o.Committed())
	}
	m := s.o.Memory
	if len(s.managed) == 0 || m == nil {
		return
	}
	// Measuring visits every table, so it is skipped most of the time while memory is plentiful.
	if s.trims++; s.trims%measureEvery != 0 && s.step == 0 && !m.NeedsSnapshot() && m.limit/2-m.used.Load() > plentiful {
		return
	}
	before := s.share.live
	s.measure()
	s.adapt(s.share.live - before)
	// Spare frames are the cheapest to give up: they hold no state.
	if m.used.Load() > m.limit && s.spare.bytes() > 0 {
		s.spare.drop()
		s.measure()
	}
	if m.used.Load() <= m.limit {
		return
	}
	// Tables never shrink. Evicting makes room for new keys in the memory that a table has, so that
	// it need not grow. All stores evict the same fraction, and so do all tables of a store.
	keep := headroom * float64(m.limit) / float64(m.used.Load())
	for _, t := range s.managed {
		u := t.memory()
		if drop := u.live - int64(keep*float64(u.held)); drop > u.live/64 {
			s.stats.Evicted += int64(t.shrink(drop))
		}
	}
	s.measure()
}

const (
	// headroom is the fraction of a table's memory that is still in use after an eviction.
	headroom = 0.9
	// plentiful is far more memory than measureEvery batches usually add.
	plentiful, measureEvery = 256 << 20, 8
)

func (s *Store) settle(committed uint64) {
	for _, m := range s.managed {
		m.settle(committed)
	}
}

func (s *Store) usage() usage {
	total := usage{held: s.indexBytes() + s.spare.bytes()}
	for _, m := range s.managed {
		total = total.add(m.memory())
	}
	return total
}

// Bytes estimates the memory that the store holds.
func (s *Store) Bytes() int64 { return s.usage().held }

// measure updates the store's part of the worker's counters.
func (s *Store) measure() { s.report(s.usage()) }

func (s *Store) report(now usage) {
	s.o.Memory.used.Add(now.held - s.share.held)
	s.o.Memory.live.Add(now.live - s.share.live)
	s.o.Memory.busy.Add(now.busy - s.share.busy)
	s.share, s.stats.Peak = now, max(s.stats.Peak, now.held)
}

// Close closes the store's open files and releases its share of the memory limit.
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

// filterBytes returns the memory that the filters of one part may take.
func (o Options) filterBytes() int64 {
	if o.Memory == nil {
		return 1 << 40
	}
	return o.Memory.limit / 16
}

// bounded reports whether new tables must be partial, so that they can evict. A store that can spill
// keeps complete tables, which are faster, until memory runs short.
func (s *Store) bounded() bool { return s.o.Memory != nil && (s.spill == nil || s.paging) }

// RowBudget returns how many rows or keys one step of work may bring into memory.
func (s *Store) RowBudget() int64 {
	if s.o.Memory == nil {
		return math.MaxInt64
	}
	return max(256, s.o.Memory.limit/(512*max(2, s.o.Memory.stores.Load())))
}

// whole returns the size in bytes up to which a table should be read whole instead of key by key.
// Reading that much does not delay a start noticeably.
func (s *Store) whole() int64 {
	if s.o.Memory == nil {
		return maxWholeBytes
	}
	return min(maxWholeBytes, s.o.Memory.limit/32)
}

// maxWholeBytes is the most that Whole returns.
const maxWholeBytes = 16 << 20

func (s *Store) indexBytes() (n int64) {
	for _, p := range s.parts {
		n += p.indexes
	}
	return n
}

// usage returns the table's memory usage. The bytes of slots are averages.
func (t *Table) usage() usage {
	fixed, slots := t.index.bytes()
	slots += int64(cap(t.flags)) + 4*int64(cap(t.dirty)+cap(t.marks)+cap(t.inFlight)+cap(t.missing))
	for _, c := range []*copying{t.copying, t.spare} {
		if c != nil {
			slots += 4*int64(cap(c.slots)) + 8*int64(cap(c.waits))
		}
	}
	// Long keys and strings belong only to the slots in use, unlike the memory of the slots themselves.
	a := &t.keys.arena
	data := withGarbage(a.bytes(), int64(a.used-a.waste))
	for i := range t.Cols {
		slots, data = slots+t.Cols[i].bytes(), data.add(t.Cols[i].strings())
	}
	u := data.add(usage{held: fixed + slots})
	if n := int64(t.size()); n > 0 {
		each := float64(slots)/float64(t.limit()) + float64(data.live)/float64(n)
		u.live, u.busy = fixed+int64(each*float64(n)), int64(each*float64(t.busy()))
	}
	if len(t.deleted) > 0 {
		n := int64(len(t.deleted)) * int64(64+len(t.deleted[0].key)+len(t.deleted[0].suffix))
		u = u.add(usage{n, n, n})
	}
	return u
}

// withGarbage returns the usage of memory that is compacted once half of it is garbage. Live bytes are
// charged with the garbage that they keep on average.
func withGarbage(held, live int64) usage { return usage{held: held, live: min(held, live+live/2)} }

// bytes returns the memory of the column's slots.
func (c *Column) bytes() int64 {
	return 8*int64(cap(c.Ints)+cap(c.Floats)) + int64(cap(c.Bools)+cap(c.Valid)) + 16*int64(cap(c.Strings)+cap(c.objects))
}

// sampleSize is the number of strings from which the size of all strings in a column is estimated.
const sampleSize = 64

// strings returns the memory of the column's strings and objects.
func (c *Column) strings() usage {
	if c.rows != nil {
		return withGarbage(c.rows.bytes(), int64(c.rows.live))
	}
	step, sum := max(1, len(c.Strings)/sampleSize), int64(0)
	for i := 0; i < len(c.Strings); i += step {
		sum += int64(c.size(i)) * int64(step)
	}
	return usage{held: sum, live: sum}
}
