package objstate

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Import reads a table that another stage owns, in the hash ranges of its own store. It is the import of a
// trace in Differential Dataflow, with checkpoints as the only times. Between two barriers of the reader, it has
// three versions of the table:
//
//	Old       segments | committed runs | runs of snapshots in flight
//	Changes   segments that the next snapshot has spilled | runs of the next snapshot
//	New       both
//
// An Import shares the runs of the owners. It holds only the rows that it has recently read from a paged table.
type Import struct {
	Old, Changes, New *View

	s       *Store
	owners  []*Export
	views   [3]*View
	step    []Ref // the segments of Changes
	opened  int   // counts the calls of Open
	changed []uint64
}

// Import makes the store read a table of another stage, which must be its only table. spec is the owner's. owners
// has the lanes of this process that own some of the store's ranges. If there are none, all rows come from
// segments. committed returns the owner's committed segments in these ranges.
func (s *Store) Import(spec Spec, owners []*Export, committed func() Version) *Import {
	x := &Import{s: s, owners: owners, changed: make([]uint64, len(owners))}
	names := [3]string{spec.Name, spec.Name + " (changes)", spec.Name + " (new)"}
	type versionID struct {
		committed any
		opened    int
	}
	s.o.Refs = func() Version {
		v := committed()
		return Version{ID: versionID{v.ID, x.opened}, Of: func(table string) []Ref {
			switch table {
			case names[0]:
				return v.Of(names[0])
			case names[1]:
				return x.step
			}
			return slices.Concat(v.Of(names[0]), x.step)
		}}
	}
	for i := range x.views {
		spec.Name = names[i]
		r := s.newRuns(spec)
		r.begun = true // only the owner may load the table
		r.h.activate()
		x.views[i] = &View{r: r}
		s.manage((*viewPart)(r))
	}
	return x
}

// Open takes the versions of the table for a reader that has passed a barrier. Changes and New are complete only
// if the owners have passed the next barrier. step has the segments that they have written for it so far.
func (x *Import) Open(passed uint64, step []Ref) {
	old, changes, all := x.views[0].r, x.views[1].r, x.views[2].r
	x.Close()
	if len(step)+len(x.step) > 0 {
		x.opened++
	}
	x.step = step
	old.resident = len(x.owners) > 0
	for i, owner := range x.owners {
		e := owner.copy(passed)
		// The ranges of the owners are disjoint, so their runs need no order among each other.
		old.resident, old.committed = old.resident && e.resident, append(old.committed, e.committed...)
		for _, f := range e.flights {
			if f.snapshot <= passed {
				old.flights = append(old.flights, f)
			} else {
				changes.flights = append(changes.flights, f)
			}
		}
		if x.changed[i] != e.changedIn {
			x.changed[i] = e.changedIn
			old.forgetFetched()
		}
	}
	slices.SortStableFunc(old.flights, func(a, b *flight) int { return cmp.Compare(a.snapshot, b.snapshot) })
	if !old.resident {
		// An owner that has had no row is not resident, but a table without segments needs no fetches.
		if v, committed := x.s.consistentVersion(x.s.o.Refs()); len(v.Of(old.h.p.Name)) == 0 {
			old.flights = slices.DeleteFunc(old.flights, func(f *flight) bool { return f.snapshot <= committed })
			old.resident, old.committed = true, nil
		}
	}
	if !old.resident { // the segments have these rows
		old.committed = nil
	}
	changes.resident = len(step) == 0
	all.resident, all.committed = old.resident && changes.resident, old.committed
	all.flights = slices.Concat(old.flights, changes.flights)
	if !all.resident {
		all.committed = nil
	}
	x.Old, x.Changes, x.New = x.views[0], x.views[1], x.views[2]
	if !x.HasChanges() {
		x.New = x.Old
	}
}

// HasChanges reports whether Changes may have rows.
func (x *Import) HasChanges() bool { return len(x.step)+len(x.Changes.r.flights) > 0 }

// Close releases the versions, so that the owners can free their runs.
func (x *Import) Close() {
	if x.Old == nil {
		return
	}
	for i, v := range x.views {
		r := v.r
		if len(x.owners) > 0 && r.paid > 0 && i != 1 {
			for _, owner := range x.owners {
				owner.paid.Add(r.paid / int64(len(x.owners)))
				owner.fetchedRows.Add(r.fetchedRows)
				owner.fetchedWidths.Add(r.fetchedWidths)
			}
		}
		r.paid, r.fetchedRows, r.fetchedWidths = 0, 0, 0
		// Only Old may have the same rows at the next barrier. Its ranges lack the rows of snapshots in flight.
		if i > 0 || r.resident || len(x.owners) == 0 || len(r.flights) > 0 {
			r.forgetFetched()
		}
		r.committed, r.flights, v.windows, v.hits = nil, nil, nil, nil
	}
	x.Old, x.Changes, x.New = nil, nil, nil
}

// Steps divides the rows of a batch into consecutive selections whose keys can be read together within the
// memory budget. As in Ordered.Steps, their size adapts to the rows that the previous one has fetched. The
// cursors of a step are invalid after it.
//
// If the table is paged, the rows should be ordered by hash. The steps then make one pass over the segments.
// In any other order, each step may read all blocks.
func (x *Import) Steps(rows []int32) iter.Seq[[]int32] {
	weight := func() (rows int64) {
		for _, v := range x.views {
			rows += v.r.weight
		}
		return rows
	}
	return func(yield func([]int32) bool) {
		budget := x.s.RowBudget()
		step := min(budget/rowsPerBlock, stepRows)
		defer x.endSteps()
		for len(rows) > 0 {
			if x.New.r.resident {
				step = min(stepKeys, budget)
			}
			n, before := max(1, min(step, int64(len(rows)))), weight()
			if !yield(rows[:n]) {
				return
			}
			for _, v := range x.views {
				if v.r.recent > budget {
					x.s.stats.Evicted += int64(v.r.forgetFetched())
				}
			}
			fit := n * min(budget, stepRows) / max(n, weight()-before)
			rows, step = rows[n:], min(4*n, fit)
		}
	}
}

// endSteps frees the stored rows of the last step, for which no table accounts.
func (x *Import) endSteps() {
	for _, v := range x.views {
		v.dropHits()
	}
}

// View is one version of an imported table. It is valid until the next call of Import.Open or Import.Close. Its
// methods panic with a *StorageError if segments cannot be read.
type View struct {
	r      *Runs
	hashes []uint64
	keys   rowkey.Column
	// windows has the rows that Prefetch has found, by row of its batch.
	windows []prefetched
	hits    []hit
}

// prefetched is the rows of a key, as a range of View.hits. If a key is not complete, a cursor must read it.
type prefetched struct {
	from, to   int32
	isComplete bool
}

// Keys returns the distinct keys whose hash32 lies in [lo,end), ordered by hash32. It chooses end, at most hi, so
// that the work is bounded. The keys include those whose rows have been deleted, or cancel out.
func (v *View) Keys(lo, hi uint64) (end uint64, hashes []uint64, keys rowkey.Column) {
	end, all := v.r.keysFrom(lo, hi, true)
	allHashes := rowkey.Hash(all, nil)
	probes := make([]probe, len(allHashes))
	for i, hash := range allHashes {
		probes[i] = probeOf(hash, uint32(i))
	}
	sortProbes(probes)
	hashes = make([]uint64, 0, len(probes))
	keys = rowkey.Column{Bytes: make([]byte, 0, len(all.Bytes)), Offsets: make([]int32, 1, 1+len(probes))}
	for p := range distinctProbes(probes, all) {
		hashes = append(hashes, allHashes[p.id()])
		keys.Bytes = append(keys.Bytes, all.At(int(p.id()))...)
		keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
	}
	return end, hashes, keys
}

// distinctProbes yields the first probe of each key. The probes must be sorted, and their ids must index keys.
func distinctProbes(probes []probe, keys rowkey.Column) iter.Seq[probe] {
	return func(yield func(probe) bool) {
		var seen []probe // the different keys that have the current hash32
		for _, p := range probes {
			if len(seen) > 0 && seen[0].hash() != p.hash() {
				seen = seen[:0]
			}
			isSameKey := func(q probe) bool { return bytes.Equal(keys.At(int(p.id())), keys.At(int(q.id()))) }
			if slices.ContainsFunc(seen, isSameKey) {
				continue
			}
			seen = append(seen, p)
			if !yield(p) {
				return
			}
		}
	}
}

// Prefetch must precede Rows for some rows of a batch, and replaces the previous call. It reads their keys
// together. isWhole declares that the caller will read all rows of these keys, and not only the first.
//
// A paged table is read like a resident one: as in KeyRows.Read, the stored rows of the step are one more run.
// In both, a key with too many rows is left to a cursor.
func (v *View) Prefetch(hashes []uint64, keys rowkey.Column, rows []int32, isWhole bool) {
	r := v.r
	v.dropHits()
	if len(rows) == 0 {
		return
	}
	v.hashes, v.keys = hashes, keys
	if len(v.windows) < len(hashes) {
		v.windows = make([]prefetched, len(hashes))
	}
	probes := make([]probe, len(rows))
	for i, row := range rows {
		v.windows[row] = prefetched{}
		probes[i] = probeOf(hashes[row], uint32(row))
	}
	step := newStepRead(probes, smallKey, int(min(stepRows, r.h.s.RowBudget())))
	defer step.close()
	step.columns = 1
	reach := 1
	if isWhole {
		step.most, step.columns = stepRows, len(r.Cols)
		reach = max(1, r.longestReach()/len(rows))
	}
	if r.resident {
		r.newestFirst(0, step.add)
	} else {
		v.addPaged(step, probes, reach)
	}
	var last []segment.Position
	keyOf := func(row uint32) []byte { return keys.At(int(row)) }
	step.each(r, probes, keyOf, func(row uint32, found []segment.Position) {
		// Rows with the same key share their hits.
		if len(found) > 0 && (len(last) == 0 || &last[0] != &found[0]) {
			for _, p := range found {
				v.hits = append(v.hits, hitAt(step.Merger, p))
			}
			last = found
		}
		v.windows[row] = prefetched{int32(len(v.hits) - len(found)), int32(len(v.hits)), true}
	})
}

// dropHits releases the batch and the blocks of the last Prefetch.
func (v *View) dropHits() {
	clear(v.hits)
	v.hashes, v.keys, v.hits = nil, rowkey.Column{}, v.hits[:0]
}

func (v *View) keyOf(row int32) streamKey { return streamKey{v.hashes[row], v.keys.At(int(row))} }

// addPaged adds the runs of a paged table to a step: those in memory, and then the stored rows of its keys.
func (v *View) addPaged(step *stepRead, probes []probe, reach int) {
	r, budget := v.r, int64(step.budget)
	if r.cached.weight > budget {
		r.h.s.stats.Evicted += int64(r.cached.drop())
	}
	lookups := v.chooseLookups(step, probes, reach)
	var stored run
	if len(lookups) > 0 {
		stored = r.lookup(lookups)
	}
	snapshot := r.h.p.committed
	r.newestFirst(snapshot, step.add)

	// The remaining rows are bounded by Steps and by the cache. Leaving a key out now would only read it twice.
	step.most, step.budget = maxRows, maxRows
	for x := range r.cached.rows.newestFirst {
		step.add(x)
	}
	step.add(&stored)
	r.weight += max(int64(step.versions), stored.weight())

	// If a key has too many versions in memory, its cursor needs the stored rows too.
	size, weight := stored.bytes, stored.weight()
	for i := range lookups {
		if key := &lookups[i]; step.isLeftOut(rowkey.Hash32(key.Hash)) {
			r.remember(key.Key, fetchedRange{rows: &stored, snapshot: snapshot}, size)
			r.recent += weight
			size, weight = 0, 0 // the keys share the run
		}
	}
	// A large step is part of a pass, which reads each key once and would only flush the cache.
	if len(r.flights) == 0 && max(int64(len(lookups)), stored.weight()) <= budget/4 {
		r.cached.add(lookups, stored, r.bottomRules())
	}
}

// chooseLookups returns the keys of a step whose stored rows must be read as a whole. If a key has more than about
// reach blocks in a level, it leaves the key out of the step instead, and fetches the first range for its cursor.
func (v *View) chooseLookups(step *stepRead, probes []probe, reach int) []LookupKey {
	r := v.r
	lookups := make([]LookupKey, 0, len(step.hashes))
	var large []streamKey
	var levels levelList
	for p := range distinctProbes(probes, v.keys) {
		key := v.keyOf(int32(p.id()))
		if r.cached.has(key) {
			continue
		}
		lookup := LookupKey{Hash: key.hash, Key: key.key}
		if !r.h.p.SingleRow {
			if levels == nil { // a step of cached keys opens no segments
				levels = r.h.currentLevels()
			}
			if window, _ := levels.window(&lookup, target{}, reach); window != (span{}) {
				step.leaveOut(p.hash())
				large = append(large, key)
				continue
			}
		}
		lookups = append(lookups, lookup)
	}
	r.fetchAround(len(large), func(i int) (streamKey, target) { return large[i], target{} }, reach)
	return lookups
}

// keyCache holds all stored rows of the keys that recent steps of a View have read, so that a popular key does
// not cost a block in each step. Unlike a fetchedRange, it records no snapshot, so it must be empty while the
// View has runs in flight.
type keyCache struct {
	keys   *Table // includes the keys without rows; nil if there are none
	rows   spine
	weight int64 // as for fetches.recent; a key counts as at least one row
}

func (c *keyCache) has(key streamKey) bool {
	return c.keys != nil && c.keys.lookup(key.hash, key.key) != NoSlot
}

// add records the result of a lookup. The cache must have none of its keys.
func (c *keyCache) add(lookups []LookupKey, stored run, rules mergeRules) {
	if len(lookups) == 0 {
		return
	}
	if c.keys == nil {
		c.keys = newTable(nil)
	}
	for i := range lookups {
		c.keys.insert(lookups[i].Hash, lookups[i].Key)
	}
	c.weight += max(int64(len(lookups)), stored.weight())
	c.rows.push(stored.clone()) // a merge consumes its inputs
	c.rows.work(rules, maxRows)
}

// drop empties the cache, and returns the number of its keys.
func (c *keyCache) drop() (keys int) {
	if c.keys != nil {
		keys = c.keys.size()
	}
	*c = keyCache{}
	return keys
}

func (c *keyCache) bytes() int64 {
	if c.keys == nil {
		return 0
	}
	_, held := c.rows.size()
	return held + c.keys.usage().allocated
}

// Rows returns a cursor at the first row of the key that a row of the last Prefetch has.
func (v *View) Rows(row int32) ViewCursor {
	if w := v.windows[row]; w.isComplete {
		return ViewCursor{hits: v.hits[w.from:w.to]}
	}
	c := ViewCursor{r: v.r, key: v.keyOf(row)}
	c.read("")
	return c
}

// ViewCursor iterates over the rows of one key, in the order of their suffixes. Unlike a Cursor, it also returns
// the rows with a negative count.
type ViewCursor struct {
	hits []hit
	// If the key has more rows than hits, these describe the next read.
	r     *Runs
	key   streamKey
	next  string
	reach reach
}

// Valid reports whether the cursor is at a row. The other methods require that.
func (c *ViewCursor) Valid() bool { return len(c.hits) > 0 }

// Row returns the current row, which stays valid.
func (c *ViewCursor) Row() StoredRow { return StoredRow{c.hits[0]} }

// Next moves to the following row.
func (c *ViewCursor) Next() {
	if c.hits = c.hits[1:]; len(c.hits) == 0 && c.next != "" {
		c.read(c.next)
	}
}

// read reads windows from a suffix on, until one has rows.
func (c *ViewCursor) read(from string) {
	r := c.r
	for {
		if from != "" && r.recent-r.last > r.h.s.RowBudget() { // the cursor has passed the ranges before from
			r.forgetKey(c.key.key)
			r.recent = 0
		}
		within, hits := r.readWindow(c.key, target{suffix: from}, &c.reach, func(int) []hit { return nil })
		w := window{span: within, hits: hits, prefix: 4 + len(c.key.key)}
		c.hits, c.next = hits[w.search(from):], within.hi
		if from = c.next; len(c.hits) > 0 || from == "" {
			return
		}
	}
}

// StoredRow is a row of a View.
type StoredRow struct{ hit hit }

// Suffix returns the bytes after a key of the given length. They must not be modified.
func (r StoredRow) Suffix(keyBytes int) []byte { return r.hit.key()[4+keyBytes:] }

// Count returns the count of a row that has been written with Runs.Add.
func (r StoredRow) Count() int64 { return r.hit.count }

// Values returns the columns that hold the row, with the schema Spec.Columns, and its index in them.
func (r StoredRow) Values() (cols []Column, index uint32) { return r.hit.rows.Cols, r.hit.index }

// viewPart adapts the runs of a View to evictor. The owner accounts for the runs that it shares.
type viewPart Runs

func (*viewPart) onCommit(uint64) {}

func (p *viewPart) memory() usage {
	held := p.fetchedBytes + p.cached.bytes()
	return p.log.usage().add(usage{allocated: held, live: held})
}

func (p *viewPart) shrink(int64) (slots int) { return p.forgetFetched() }

func (p *viewPart) release() { (*runsPart)(p).release() }

func (*viewPart) startPaging() {}
