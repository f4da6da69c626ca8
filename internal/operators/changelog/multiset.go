package changelog

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// multiset materializes a changelog by counting the copies of each row. A count is negative while a
// retraction is ahead of its insert.
type multiset struct {
	keys   *objstate.Keys
	rows   *rowstore.Set
	slots  []uint32
	sel    []int32
	hashes []uint64
}

// apply adds the changes of b.
func (m *multiset) apply(b *batch.Batch) {
	entries := m.rows.Entries
	m.sel = operator.Selected(b, m.sel)
	m.slots = m.keys.Slots(b.Hashes, b.Keys, b.Sel, m.slots)
	m.rows.BindRows(b)
	m.hashes = m.rows.Hashes(m.sel, m.hashes)
	if entries.Paged() {
		m.rows.Prefetch(m.slots, m.sel, m.hashes, b.Signs)
	}
	for k, row := range m.sel {
		slot := m.slots[k]
		entry := m.rows.Find(slot, row, m.hashes[k])
		if entry == objstate.NoSlot {
			entry = m.rows.Add(slot, row)
		}
		copies := &entries.Cols[m.rows.Copies].Ints[entry]
		*copies += operator.SignAt(b.Signs, row)
		entries.Touch(entry) // Remove may keep the entry
		if *copies == 0 {
			m.rows.Remove(slot, entry)
		}
	}
}
