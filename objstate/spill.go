package objstate

import (
	"math"
	"slices"
)

// pressure holds a store's state for spilling and admission control.
type pressure struct {
	spill    func() error // nil if the store cannot spill
	paging   bool         // memory has run short, so all tables are partial
	pinned   usage        // what the last spill could not free
	trims    uint         // number of calls to Trim
	started  bool         // Admit has been called
	step     int          // maximum rows admitted at once, or 0 for no limit
	admitted int          // rows admitted since the last measurement
}

const (
	// minSpill is the size below which changes are not worth a request of their own. If there are so
	// many stores that it exceeds their quota, it falls as far as minCrowdedSpill.
	minSpill, minCrowdedSpill = 256 << 10, 32 << 10
	// scratchBytes is about the most that the buffers of a store's reads take.
	scratchBytes = 1 << 20
	// Admit starts with firstStep rows, and lifts its limit once that reaches maxStep.
	firstStep, maxStep = 16, 1 << 16
)

// SpillWith enables spilling, which flushes uncommitted changes ahead of their barrier. spill must
// wait until all earlier snapshots are committed, upload the segments of FreezeEarly, and add them
// to the version that Options.Refs returns. SpillWith must be called before the first batch.
func (s *Store) SpillWith(spill func() error) {
	if s.o.Memory != nil {
		s.spill = spill
		s.o.Memory.stores.Add(1)
	}
}

// Reclaim calls Trim, and spills if eviction alone cannot enforce the limit. The operator must not
// hold any slot, unless the spill function makes it release the slot.
func (s *Store) Reclaim() error {
	s.Trim()
	if s.spill == nil {
		return s.check()
	}
	if s.quota() < scratchBytes {
		s.dropScratch()
	}
	// Complete tables do not track in-flight changes, so they can become partial only after a
	// spill.
	m := s.o.Memory
	outgrown := !s.paging && m.used.Load() > m.limit-m.limit/4 && s.reported.allocated > s.quota()
	if !outgrown && !s.shouldSpill() {
		return s.check()
	}
	if err := s.spillNow(); err != nil {
		return err
	}
	s.paging = true
	for _, t := range s.evictors {
		t.startPaging()
	}
	s.Trim()
	s.pinned = s.reported
	return s.check()
}

// quota returns the usage below which a store is too small to be worth spilling.
func (s *Store) quota() int64 { return s.o.Memory.limit / (4 * s.o.Memory.stores.Load()) }

// leastSpill returns the size below which changes are not spilled. All stores may take a step at once, so
// their steps must fit together.
func (s *Store) leastSpill() int64 { return min(minSpill, max(minCrowdedSpill, s.quota())) }

// shouldSpill reports whether uncommitted changes hold too much memory, either directly or by
// pinning the other entries of their keys, or the free slots of their tables.
func (s *Store) shouldSpill() bool {
	m, now := s.o.Memory, s.reported
	s.pinned.live, s.pinned.allocated = min(s.pinned.live, now.live), min(s.pinned.allocated, now.allocated)
	if now.uncommitted == 0 {
		return false
	}
	least := max(s.leastSpill(), s.quota())
	tooMuchUncommitted := m.uncommitted.Load() > m.limit/2 && now.uncommitted > least
	overLimit := m.live.Load() > m.limit+m.limit/8 && now.live > s.pinned.live+least
	bloated := m.isBloated() && now.allocated > s.pinned.allocated+least
	return tooMuchUncommitted || overLimit || bloated
}

// spilled is the argument of onCommit after a spill, which has put the changes of all snapshots into segments.
const spilled = math.MaxUint64

// spillNow writes all changes to segments, which makes every slot evictable.
func (s *Store) spillNow() error {
	if err := s.spill(); err != nil {
		return err
	}
	s.stats.Spills++
	s.onCommit(spilled)
	return nil
}

// ReserveCopies checks that the process can afford n copies of the large objects in the given
// slots. If not, it panics with a *StorageError.
func (s *Store) ReserveCopies(c *Column, slots []uint32, n int64) {
	if !c.HasObjects() || s.o.Reserve == nil {
		return
	}
	large := int64(0)
	for _, slot := range slots {
		if size := c.Size(slot); size > 1<<20 {
			large += int64(size)
		}
	}
	if err := s.reserve(n * large); err != nil {
		panic(&StorageError{s.parts[0].Name, err})
	}
}

func (s *Store) check() error { return s.reserve(0) }

func (s *Store) reserve(bytes int64) error {
	if s.o.Reserve == nil {
		return nil
	}
	return s.o.Reserve(bytes)
}

// Admit returns how many of n rows the operator may process before the next call to Reclaim. One
// row can load a large key or open many windows, so the limit starts low, as in TCP slow start, and
// adapts to the observed memory growth per row. It never exceeds RowBudget, because the operator's buffers
// keep the size of its largest step.
func (s *Store) Admit(n int) int {
	if s.spill == nil {
		return n
	}
	if !s.started {
		s.started = true
		large := func(p *part) bool { return handle{s, p}.stored().rows > s.RowBudget() }
		if s.o.Memory.limit < plentiful || slices.ContainsFunc(s.parts, large) {
			s.step = firstStep
		}
	}
	n = int(min(int64(n), s.RowBudget()))
	if s.step > 0 {
		n = min(n, s.step)
	}
	s.admitted += n
	return n
}

// adapt updates the admission limit, given the bytes that the admitted rows have added.
func (s *Store) adapt(grown int64) {
	if s.admitted == 0 {
		return
	}
	fit := int64(s.admitted) * max(4*s.leastSpill(), s.quota()) / max(1, grown)
	if s.step > 0 {
		fit = min(fit, 4*int64(s.step))
	}
	s.step, s.admitted = 0, 0
	if fit < maxStep {
		s.step = max(1, int(fit))
	}
}

// LoadsEntries reports whether accessing a key may load an unbounded number of rows.
func (s *Store) LoadsEntries() bool {
	return slices.ContainsFunc(s.keys, func(k *Keys) bool {
		isPaged := func(o *Ordered) bool { return !o.IsResident() }
		return (len(k.entries) > 0 && !k.Complete()) || slices.ContainsFunc(k.ordered, isPaged)
	})
}

// startPaging implements evictor.
func (k *Keys) startPaging() {
	complete := !k.partial
	k.becomePartial()
	reload := false
	for _, t := range k.timers {
		reload = t.startPaging() || reload
	}
	for _, e := range k.entries {
		if t := e.timed; t != nil && complete {
			t.begin()
		}
	}
	if reload { // resident keys have lost their timers, and must be reloaded
		k.evict(k.size(), k.evictKey)
	}
}

// startPaging implements evictor.
func (w *windowPart) startPaging() {
	w.spare = nil
	for _, t := range w.open {
		t.partial = true
	}
}
