package objstate

import "github.com/sabot-stream/sabot/objstate/segment"

// Slots are indexes, so a table cannot shrink while it has any in use. Eviction only frees them for
// new keys, and the table keeps the memory of its peak. In a job with many operators, those peaks
// add up to far more than the limit. An empty table can therefore release all its memory.

// release frees the memory of an empty table, and reports whether it did.
func (t *Table) release() bool {
	if t.size() > 0 || t.limit() == 0 || t.pending != nil {
		return false
	}
	t.index = index{built: t.built}
	if t.built {
		t.build()
	}
	for i := range t.Cols {
		t.Cols[i].Release()
	}
	// These lists can only hold stale slots.
	t.flags, t.dirty, t.pins, t.inFlight, t.missing, t.spare = nil, nil, nil, nil, nil, nil
	t.hand, t.both = 0, 0
	return true
}

// release implements evictor.
func (k *Keys) release() {
	k.endStep() // evicted keys have released their rows
	for _, e := range k.entries {
		e.release()
	}
	for _, o := range k.ordered {
		o.release()
	}
	if !k.Table.release() {
		return
	}
	k.refs, k.maybeEmpty, k.deleting = nil, nil, nil
	for _, e := range k.entries {
		e.head, e.count = nil, nil
	}
}

func (e *Entries) release() {
	if e.timed != nil {
		// Postponed rows and canceled events may name any row. The links stay, because link
		// extends the arrays of the events along with them.
		if len(e.timed.postponed) == 0 {
			e.t.release()
		}
	} else if e.t.release() {
		e.next, e.prev = nil, nil
	}
}

// release implements evictor.
func (w *windowPart) release() {
	w.spare = nil
	w.dropEmpty()
	for _, t := range w.open {
		t.release()
	}
}

// dropScratch frees the buffers of reads, which do not count against the limit.
func (s *Store) dropScratch() {
	s.query = query{}
	for _, p := range s.parts {
		p.block = segment.Decoder{}
	}
	for _, k := range s.keys {
		k.lookups = nil
		for _, e := range k.entries {
			e.batch = entryBatch{}
		}
	}
}
