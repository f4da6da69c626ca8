package objstate

// Matches is a read-only copy of all rows of some keys of an Ordered table. Unlike a checkout, it needs
// no bookkeeping for each row, and it is filled column by column, straight from the blocks.
//
// It is valid until the table is read or written again. It numbers its rows independently of the table.
type Matches struct {
	// Cols is indexed by row, and has the same schema as Ordered.Cols. Its strings alias the blocks.
	Cols []Column

	rows []match
	keys []rowRange // parallel to the slots
}

type match struct {
	*hit
	prefix int // as in window
}

type rowRange struct{ from, to uint32 }

// Matches copies the rows of the keys in slots, which may repeat, and may be NoSlot. It returns nil unless a
// prefetch has read all these rows. The caller must then use cursors.
func (o *Ordered) Matches(slots []uint32) *Matches {
	if o.windowsOf != o.runs.version || o.runs.log.Len() > 0 {
		return nil
	}
	m := &o.matches
	m.reset()
	for _, slot := range slots {
		if slot == NoSlot {
			m.keys = append(m.keys, rowRange{})
			continue
		}
		state := o.stateOf(slot)
		if state.epoch != o.epoch || state.isWritten {
			return nil
		}
		w := &o.windows[state.window]
		if w.lo != "" || w.hi != "" {
			return nil
		}
		m.keys = append(m.keys, m.add(w))
	}
	m.copyColumns()
	return m
}

// add returns the numbers for the rows of a window. It appends the rows unless an earlier slot had the same key.
func (m *Matches) add(w *window) rowRange {
	if len(w.hits) == 0 {
		return rowRange{}
	}
	if int(w.firstMatch) >= len(m.rows) || m.rows[w.firstMatch].hit != &w.hits[0] {
		w.firstMatch = uint32(len(m.rows))
		for i := range w.hits {
			m.rows = append(m.rows, match{&w.hits[i], w.prefix})
		}
	}
	return rowRange{w.firstMatch, w.firstMatch + uint32(len(w.hits))}
}

// copyColumns fills all columns but the count.
func (m *Matches) copyColumns() {
	for c := 1; c < len(m.Cols); c++ {
		to := &m.Cols[c]
		to.Extend(len(m.rows), 2*len(m.rows))
		switch {
		case to.Ints != nil:
			for i, r := range m.rows {
				to.Ints[i] = r.rows.Cols[c].Ints[r.index]
			}
		case to.Strings != nil:
			for i, r := range m.rows {
				to.Strings[i] = r.rows.Cols[c].String(int(r.index))
			}
		default:
			for i, r := range m.rows {
				to.Set(uint32(i), &r.rows.Cols[c], int(r.index))
			}
		}
		for i := range to.Valid {
			to.Valid[i] = !m.rows[i].rows.Cols[c].IsNull(int(m.rows[i].index))
		}
	}
}

// Of returns the rows [from,to) of the key in slots[i], in the order of their suffixes.
func (m *Matches) Of(i int) (from, to uint32) { return m.keys[i].from, m.keys[i].to }

// Count returns the count of a row, which may be zero or negative.
func (m *Matches) Count(row uint32) int64 { return m.rows[row].count }

// Suffix returns the suffix of a row, which must not be modified.
func (m *Matches) Suffix(row uint32) []byte { return m.rows[row].key()[m.rows[row].prefix:] }

// reset drops the references to blocks, and keeps the memory.
func (m *Matches) reset() {
	if len(m.rows) > 0 {
		for i := range m.Cols {
			m.Cols[i].Reset()
		}
	}
	clear(m.rows)
	m.rows, m.keys = m.rows[:0], m.keys[:0]
}

func (m *Matches) release() {
	for i := range m.Cols {
		m.Cols[i].Release()
	}
	m.rows, m.keys = nil, nil
}

func (m *Matches) bytes() int64 {
	const matchBytes, rangeBytes = 16, 8
	n := int64(matchBytes*cap(m.rows) + rangeBytes*cap(m.keys))
	for i := range m.Cols {
		n += m.Cols[i].SlotBytes()
	}
	return n
}
