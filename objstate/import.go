package objstate

import (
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
// It holds no rows of its own, apart from the ranges that it has fetched of a paged table.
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
	for i := range x.views {
		spec.Name = names[i]
		r := s.newRuns(spec)
		r.begun = true // only the owner may load the table
		r.h.activate()
		x.views[i] = &View{r: r}
		s.manage((*viewPart)(r))
	}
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

// Steps divides the rows of a batch into selections whose keys can be read together within the memory budget.
// As in Ordered.Steps, their size adapts to the rows that the previous one has fetched.
func (x *Import) Steps(rows []int32) iter.Seq[[]int32] {
	weight := func() (rows int64) {
		for _, v := range x.views {
			rows += v.r.weight
		}
		return rows
	}
	return func(yield func([]int32) bool) {
		budget := x.s.RowBudget()
		step := budget / rowsPerBlock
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
			rows, step = rows[n:], min(4*n, budget/(1+(weight()-before)/n))
		}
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

// Keys returns the distinct keys whose hash32 lies in [lo,end). It chooses end, at most hi, so that the work is
// bounded. The keys include those whose rows have been deleted, or cancel out.
func (v *View) Keys(lo, hi uint64) (end uint64, hashes []uint64, keys rowkey.Column) {
	found := NewTable(nil)
	end = v.r.collectKeys(lo, hi, true, found)
	hashes, keys = found.AppendKeys(nil, rowkey.Column{})
	return end, hashes, keys
}

// Prefetch must precede Rows for some rows of a batch, and replaces the previous call. It reads their keys
// together. isWhole declares that the caller will read all rows of these keys, and not only the first.
func (v *View) Prefetch(hashes []uint64, keys rowkey.Column, rows []int32, isWhole bool) {
	r := v.r
	clear(v.hits)
	v.hashes, v.keys, v.hits = hashes, keys, v.hits[:0]
	if len(v.windows) < len(hashes) {
		v.windows = make([]prefetched, len(hashes))
	}
	for _, row := range rows {
		v.windows[row] = prefetched{}
	}
	switch {
	case len(rows) == 0:
		// There is nothing to read.
	case r.resident:
		v.readTogether(rows, isWhole)
	case isWhole:
		r.fetchAround(len(rows), v.targets(rows), max(1, r.longestReach()/len(rows)))
	default:
		r.fetchAround(len(rows), v.targets(rows), 1)
	}
}

func (v *View) keyOf(row int32) streamKey { return streamKey{v.hashes[row], v.keys.At(int(row))} }

func (v *View) targets(rows []int32) func(i int) (streamKey, target) {
	return func(i int) (streamKey, target) { return v.keyOf(rows[i]), target{} }
}

// readTogether is Prefetch for a resident table.
func (v *View) readTogether(rows []int32, isWhole bool) {
	probes := make([]probe, len(rows))
	for i, row := range rows {
		probes[i] = probeOf(v.hashes[row], uint32(row))
	}
	step := newStepRead(probes, smallKey, int(min(stepRows, v.r.h.s.RowBudget())))
	defer step.close()
	step.columns = 1
	if isWhole {
		step.most, step.columns = stepRows, len(v.r.Cols)
	}
	v.r.newestFirst(0, step.add)
	var last []segment.Position
	keyOf := func(row uint32) []byte { return v.keys.At(int(row)) }
	step.each(v.r, probes, keyOf, func(row uint32, found []segment.Position) {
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
	return p.log.usage().add(usage{allocated: p.fetchedBytes, live: p.fetchedBytes})
}

func (p *viewPart) shrink(int64) (slots int) { return p.forgetFetched() }

func (p *viewPart) release() { (*runsPart)(p).release() }

func (*viewPart) startPaging() {}
