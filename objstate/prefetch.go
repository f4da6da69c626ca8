package objstate

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// Prefetch predicts the reads that the rows of a batch will cause in several tables, which may
// belong to several stores. An operator gets a batch in steps, and reads one table after the other.
// If the lane first loads the predicted spans into the cache below Options.Fetch, these reads take
// no requests.
//
// A prediction passes no row to a table, so a wrong one only costs time. The zero value has no
// tables.
type Prefetch struct {
	keys    []*Keys
	rows    []*KeyRows
	ordered []*Runs
	windows []windowReads
	paged   []pagedTable // see Begin
}

// windowReads is the arguments of AddWindows.
type windowReads struct {
	*Windows
	lastEnd func(base.Time) base.Time
}

// pagedTable is a table whose rows are read from its segments. One of keys, rows, runs and windows
// is set.
type pagedTable struct {
	h       handle
	keys    *Keys
	rows    *KeyRows
	runs    *Runs
	windows windowReads
	// If wholeKeys is set, the table loads all rows of a key. Otherwise it reads a range that the
	// operator chooses, which is predictable only if the key is small.
	wholeKeys bool
}

// Reset removes all tables.
func (p *Prefetch) Reset() {
	p.keys, p.rows, p.ordered, p.windows, p.paged = p.keys[:0], p.rows[:0], p.ordered[:0], p.windows[:0], p.paged[:0]
}

// AddStore adds the tables that a store loads by key: rows, values, entries and timers.
func (p *Prefetch) AddStore(s *Store) {
	p.rows = append(p.rows, s.keyRows...)
	for _, k := range s.keys {
		if !k.hasOnlyOrdered() {
			p.keys = append(p.keys, k)
		}
	}
}

// AddAllOrdered adds the ordered tables of a store, except those with timers or expiring rows. These
// are read when the watermark reaches a row, which may be long after its batch.
func (p *Prefetch) AddAllOrdered(s *Store) {
	for _, k := range s.keys {
		for _, o := range k.ordered {
			if o.expiring == nil && len(k.timers) == 0 {
				p.AddOrdered(o)
			}
		}
	}
}

// AddOrdered adds a table in which each row reads its key. It ignores nil.
func (p *Prefetch) AddOrdered(o *Ordered) {
	if o != nil && !slices.Contains(p.ordered, o.runs) {
		p.ordered = append(p.ordered, o.runs)
	}
}

// AddImport adds an open Import, in which each row reads its key. isOld declares that only Old is read.
func (p *Prefetch) AddImport(x *Import, isOld bool) {
	v := x.Old
	if !isOld && len(x.step) > 0 { // otherwise all versions read the same segments
		v = x.New
	}
	p.ordered = append(p.ordered, v.r)
}

// AddWindows adds windows. A row with the time t updates the windows that end in (t, lastEnd(t)].
func (p *Prefetch) AddWindows(w *Windows, lastEnd func(t base.Time) base.Time) {
	p.windows = append(p.windows, windowReads{w, lastEnd})
}

// Preloads appends the segments of the tables that the store will load as a whole at their first
// use.
func (s *Store) Preloads(spans []Span) []Span {
	for _, p := range s.parts {
		if p.isWriteOnly() {
			continue
		}
		_, isRuns := p.Part.(*runsPart)
		// Windows and timers are loaded period by period, and a batch may need few of these.
		const cheapBytes = 1 << 20
		if h := (handle{s, p}); isRuns || p.PeriodWidth == 0 || h.stored().bytes <= cheapBytes {
			spans, _ = h.preloads(spans)
		}
	}
	return spans
}

// preloads appends the table's segments, and returns true, if its first use is likely to load them.
func (h handle) preloads(spans []Span) (_ []Span, ok bool) {
	if h.p.active || h.isLarge() {
		return spans, false
	}
	for _, r := range h.s.o.Refs().Of(h.p.Name) {
		spans = appendStored(spans, r.span(0, r.Length))
	}
	return spans, true
}

// isLarge reports whether the table is too large to be preloaded.
func (h handle) isLarge() bool {
	size := h.stored()
	return size.bytes > h.s.preloadBytes() || size.rows > min(maxPreloadRows, h.s.RowBudget())
}

// HasLargeTables reports whether a table that the operator may read is too large to be preloaded.
func (s *Store) HasLargeTables() bool {
	return slices.ContainsFunc(s.parts, func(p *part) bool { return !p.isWriteOnly() && handle{s, p}.isLarge() })
}

// HasRuns reports whether a table consists of sorted runs, which gain from access in hash order.
func (s *Store) HasRuns() bool {
	return slices.ContainsFunc(s.parts, func(p *part) bool {
		_, ok := p.Part.(*runsPart)
		return ok
	})
}

func (p *part) isWriteOnly() bool {
	r, ok := p.Part.(*runsPart)
	return ok && r.writeOnly
}

// Indexes appends the spans that open the tables that are not in use yet: the filters and block
// indexes of large tables, and all segments of small tables.
func (p *Prefetch) Indexes(spans []Span) []Span {
	add := func(h handle) {
		var isSmall bool
		if spans, isSmall = h.preloads(spans); isSmall || h.p.levels != nil {
			return
		}
		if r, ok := h.p.Part.(*runsPart); ok && r.resident {
			return
		}
		for _, r := range h.s.o.Refs().Of(h.p.Name) {
			spans = appendStored(spans, r.span(r.Length-r.tail(), r.tail()))
		}
	}
	for _, k := range p.keys {
		if k.begun && !k.partial {
			continue
		}
		for _, h := range k.parts {
			add(h)
		}
	}
	for _, t := range p.rows {
		add(t.runs.h)
	}
	for _, r := range p.ordered {
		add(r.h)
	}
	for _, w := range p.windows {
		add(w.h)
	}
	return spans
}

// appendStored appends a span unless the manifest contains its bytes.
func appendStored(spans []Span, s Span) []Span {
	if s.isInline() {
		return spans
	}
	return append(spans, s)
}

// Begin puts the tables into use, and reports whether any of them is paged. Like their first read,
// it may preload them, and panics with a *StorageError if that fails.
func (p *Prefetch) Begin() (paged bool) {
	p.paged = p.paged[:0]
	for _, k := range p.keys {
		if k.Complete() {
			continue
		}
		for _, h := range k.parts {
			p.paged = append(p.paged, pagedTable{h: h, keys: k, wholeKeys: !h.p.lazy})
		}
		for _, t := range k.timers {
			if t.front != nil {
				p.paged = append(p.paged, pagedTable{h: t.h, keys: k, wholeKeys: true})
			}
		}
	}
	for _, t := range p.rows {
		t.runs.begin()
		if !t.runs.resident {
			p.paged = append(p.paged, pagedTable{h: t.runs.h, rows: t, wholeKeys: true})
		}
	}
	for _, r := range p.ordered {
		r.begin()
		if !r.resident {
			p.paged = append(p.paged, pagedTable{h: r.h, runs: r})
		}
	}
	for _, w := range p.windows {
		if w.isPaged() {
			p.paged = append(p.paged, pagedTable{h: w.h, windows: w})
		}
	}
	return len(p.paged) > 0
}

// LoadsOnlyKeys reports whether all tables that Begin has found paged are loaded together with a key.
func (p *Prefetch) LoadsOnlyKeys() bool {
	for _, t := range p.paged {
		if t.keys == nil && t.rows == nil {
			return false
		}
	}
	return true
}

// isPaged reports whether the keys of some window are, or will be, loaded on demand.
func (w *Windows) isPaged() bool {
	w.begin()
	return w.s.bounded() || slices.ContainsFunc(w.stored, func(c *storedWindows) bool {
		return c.partial || (!c.opened && w.isLarge(c))
	})
}

// WaitingRows is the rows of a batch that an operator has yet to process.
type WaitingRows struct {
	Hashes []uint64
	Keys   rowkey.Column
	Times  []int64 // may be nil, except for windows
	Sel    []int32 // ordered by hash
}

// Blocks returns the blocks that the first n waiting rows will read from the tables that Begin has
// found paged. It ends between two keys once these blocks would take limit bytes in a cache of
// pages.
func (p *Prefetch) Blocks(rows WaitingRows, limit, pageBytes int64) (spans []Span, n int) {
	plans := make([]blockPlan, 0, len(p.paged))
	for _, t := range p.paged {
		// If the indexes cannot be read, the operator's own read reports that, or finds a newer
		// version.
		if levels, err := t.h.s.levels(t.h.p); err == nil && len(levels) > 0 {
			plans = append(plans, blockPlan{pagedTable: t, levels: levels, planned: make([]int64, len(levels))})
		}
	}
	bytes := int64(0)
	for ; n < len(rows.Sel) && len(plans) > 0; n++ {
		row := rows.Sel[n]
		isNewKey := n == 0 || rows.Hashes[row] != rows.Hashes[rows.Sel[n-1]]
		if isNewKey && bytes >= limit {
			return spans, n
		}
		key := LookupKey{Hash: rows.Hashes[row], Key: rows.Keys.At(int(row))}
		for i := range plans {
			plan := &plans[i]
			var ends Period
			switch {
			case plan.windows.Windows != nil:
				t := base.Time(rows.Times[row])
				ends = Period{t + 1, plan.windows.lastEnd(t) + 1}
			case !isNewKey:
				continue
			}
			if plan.misses(&key, ends) {
				plan.find(&key, ends)
				spans, bytes = plan.take(spans, bytes, pageBytes)
			}
		}
	}
	return spans, len(rows.Sel)
}

// blockPlan finds the blocks of one table, for keys in ascending order.
type blockPlan struct {
	pagedTable
	levels  []level
	planned []int64 // by level: the offset in its object at which the last planned block ends
	found   []levelSpan
}

// levelSpan is consecutive blocks of a level.
type levelSpan struct {
	level int
	Span
}

// misses reports whether an access to a key would read segments. Windows need the range of their
// ends.
func (b *blockPlan) misses(key *LookupKey, ends Period) bool {
	switch {
	case b.keys != nil:
		slot := b.keys.lookup(key.Hash, key.Key)
		return slot == NoSlot || b.keys.isUnloaded(slot)
	case b.rows != nil:
		return !b.rows.runs.hasInMemory(rowkey.Hash32(key.Hash))
	case b.runs != nil:
		return b.runs.fetched[string(key.Key)] == nil && !b.runs.cached.has(streamKey{key.Hash, key.Key})
	case ends.Hi <= ends.Lo || ends.Hi-1 <= b.windows.closed(b.windows.watermark):
		return false // the row is late
	}
	t := b.windows.open[ends.Hi-1]
	return t == nil || t.lookup(key.Hash, key.Key) == NoSlot
}

// find sets b.found to the blocks of a key.
func (b *blockPlan) find(key *LookupKey, ends Period) {
	// These are the sizes up to which a range read takes a key as a whole; see window and
	// nearPeriods.
	const smallInLevel, smallInPeriods = 2, 1 + nearBlocks
	b.found = b.found[:0]
	hash, total := rowkey.Hash32(key.Hash), 0
	for i := range b.levels {
		l := &b.levels[i]
		hasOtherWindows := ends != Period{} && (l.Period.Hi <= ends.Lo || ends.Hi <= l.Period.Lo)
		if hasOtherWindows || !l.Bounds.Contains(hash) || !l.seg.filter.Has(hash) {
			continue
		}
		blocks := l.blocksOf(key)
		if blocks.Len() == 0 || key.compareRow(blocks.First(0)) > 0 {
			continue
		}
		total += blocks.Len()
		if b.wholeKeys || blocks.Len() <= smallInLevel {
			from, last := blocks.At(0).Offset, blocks.At(blocks.Len()-1)
			b.found = append(b.found, levelSpan{i, l.span(from, last.Offset+last.Length()-from)})
		}
	}
	if b.runs != nil && b.runs.rules.isTimed && total > smallInPeriods {
		b.found = b.found[:0]
	}
}

// take appends the blocks in b.found that no earlier key has needed, and adds their size in the
// cache.
func (b *blockPlan) take(spans []Span, bytes, pageBytes int64) ([]Span, int64) {
	for _, x := range b.found {
		planned, end := b.planned[x.level], x.Off+x.N
		if end <= planned || x.isInline() {
			continue
		}
		bytes += min(end-planned, x.N+pageBytes)
		spans, b.planned[x.level] = append(spans, x.Span), end
	}
	return spans, bytes
}
