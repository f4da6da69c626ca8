package aggfunc

import (
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// multiset holds all keys of every group in order, in a RankedTable. Changes are blind writes. If one
// makes the result of its group stale, the next emit reads the keys that decide the result.
type multiset struct {
	keys   *rowstore.KeyEncoder
	table  *objstate.Ordered // nil in a Reader, because stored results are never stale
	suffix []byte            // scratch for suffixOf
	stale  []uint32          // scratch for refreshAll
}

// add inserts or retracts a key, and returns its row.
func (m *multiset) add(slot uint32, key []byte, sign int64) (row uint32) {
	row, _ = m.table.Add(slot, m.suffixOf(text.UnsafeString(key)), sign)
	return row
}

// suffixOf returns the suffix of a key. It is valid until the next call.
func (m *multiset) suffixOf(key string) []byte {
	m.suffix = m.keys.AppendSortable(m.suffix[:0], key)
	return m.suffix
}

// keyAt returns a copy of the key at a valid cursor.
func (m *multiset) keyAt(c *objstate.Cursor) string {
	return string(m.keys.FromSortable(m.table.Suffix(c.Row())))
}

// end returns a cursor at the first key of a group, or at the last.
func (m *multiset) end(slot uint32, last bool) objstate.Cursor {
	if last {
		return m.table.Last(slot)
	}
	return m.table.First(slot)
}

// endOfValues returns the suffix at which refreshAll must read for a cursor from end.
func endOfValues(last bool) []byte {
	if last {
		return []byte{0xff} // follows every key, whose first byte is 1
	}
	return nil
}

// seek returns a cursor at the key in a position of a group, counting each copy, and the number of
// copies that precede that key. It walks there from a suffix with the given number of copies below.
func (m *multiset) seek(slot uint32, suffix []byte, below, position int64) (objstate.Cursor, int64) {
	if below <= position {
		c := m.table.Seek(slot, suffix)
		for steps := 1; c.Valid() && below+m.table.Count(c.Row()) <= position; steps++ {
			below += m.table.Count(c.Row())
			c.Next()
			shedAfter(steps, &c)
		}
		return c, below
	}
	c := m.table.SeekBefore(slot, suffix)
	for steps := 1; c.Valid(); steps++ {
		below -= m.table.Count(c.Row())
		if below <= position {
			break
		}
		c.Prev()
		shedAfter(steps, &c)
	}
	return c, below
}

// shedAfter keeps a long walk within the memory limit.
func shedAfter(steps int, c *objstate.Cursor) {
	if steps%operator.EvictEvery == 0 {
		c.Shed()
	}
}

// refreshAll calls refresh for the groups whose results are stale. It reads the keys around at(slot)
// for many groups at once. A nil suffix stands for the first key.
func (m *multiset) refreshAll(slots []uint32, isStale func(slot uint32) bool, at func(slot uint32) []byte,
	refresh func(slot uint32)) {
	m.stale = m.stale[:0]
	for _, slot := range slots {
		if isStale(slot) {
			m.stale = append(m.stale, slot)
		}
	}
	for from, to := range m.table.Steps(m.stale, func(i int) []byte { return at(m.stale[i]) }) {
		for _, slot := range m.stale[from:to] {
			refresh(slot)
		}
		m.table.Shed()
	}
}
