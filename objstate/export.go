package objstate

import (
	"slices"
	"sync/atomic"
)

// Export lets lanes of later stages read a table of runs; see Import. It is safe for concurrent use.
//
// A reader needs the table as it was at its last barrier, and the changes until the next one. Both are lists
// of immutable runs, and the owner cannot merge them before the reader has passed that barrier, because the
// snapshot needs a part from every lane. Readers thus take a lock only to copy these lists.
type Export struct {
	r *Runs
	// changedIn has the last two snapshots that have changed the table, the latest first.
	changedIn [2]uint64
	spilledIn uint64 // the last snapshot for which the table has spilled

	// Readers add the bytes that they have read from segments, and the number and width of the rows in them.
	paid, fetchedRows, fetchedWidths atomic.Int64
}

// Export returns the table's Export. It must be called before the first batch.
func (r *Runs) Export() *Export {
	if r.export == nil {
		r.export, r.writeOnly = &Export{r: r}, false
		r.h.s.exports = append(r.h.s.exports, r.export)
	}
	return r.export
}

// HasChanged reports whether a snapshot after the given one has changed the table.
func (e *Export) HasChanged(since uint64) bool {
	e.r.mu.Lock()
	defer e.r.mu.Unlock()
	return e.changedIn[0] > since
}

// noteChange records that a snapshot has rows of the table. The caller must hold the table's lock.
func (e *Export) noteChange(snapshot uint64) {
	if e != nil && e.changedIn[0] != snapshot {
		e.changedIn = [2]uint64{snapshot, e.changedIn[0]}
	}
}

// isSpilled reports whether the owner's segments include rows that are not committed.
func (e *Export) isSpilled() bool { return e != nil && e.spilledIn > e.r.h.s.o.Committed() }

// exported is a copy of the lists of a table's runs.
type exported struct {
	resident  bool
	committed spine
	flights   []*flight
	// changedIn is the last snapshot, up to the reader's barrier, that has changed the table.
	changedIn uint64
}

// copy returns the runs in memory, for a reader that has passed a barrier.
func (e *Export) copy(passed uint64) exported {
	clone := func(s spine) (runs spine) {
		for _, x := range s.runs() {
			runs = append(runs, merge{out: x.clone()})
		}
		return runs
	}
	r := e.r
	r.mu.Lock()
	defer r.mu.Unlock()
	out := exported{resident: r.resident, committed: clone(r.committed)}
	for _, f := range r.flights {
		runs := f.runs
		if merged := f.merged.Load(); merged != nil {
			runs = spine{{out: *merged}}
		}
		out.flights = append(out.flights, &flight{snapshot: f.snapshot, runs: clone(runs)})
	}
	if i := slices.IndexFunc(e.changedIn[:], func(snapshot uint64) bool { return snapshot <= passed }); i >= 0 {
		out.changedIn = e.changedIn[i]
	}
	return out
}

// chargeOwner lets the reads of other lanes count towards loading the table. Only the owner may call it.
func (e *Export) chargeOwner() {
	if e.paid.Load() == 0 {
		return
	}
	r := e.r
	r.paid += e.paid.Swap(0)
	r.fetchedRows += e.fetchedRows.Swap(0)
	r.fetchedWidths += e.fetchedWidths.Swap(0)
	// The owner may never have opened its segments, or have had a row.
	r.h.p.storedBytes = r.h.stored().bytes
	if r.paid >= loadCost*r.h.p.storedBytes {
		r.begin()
	}
	if r.resident {
		r.paid = 0
	}
}
