package objstate

import (
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/uncleared"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// packedColumn is the memtable column that holds packed rows.
var packedColumn = arrow.Field{Name: ":packed", Type: arrow.BinaryTypes.Binary}

// Columns returns the schema of the memtable, which differs from Schema if rows are packed.
func (s Spec) Columns() segment.Schema {
	if s.Packed == 0 {
		return s.Schema
	}
	return append(s.Schema[:s.Packed:s.Packed], packedColumn)
}

// packing returns the layout of the packed columns, or nil if there are none.
func (s Spec) packing() *segment.Packing {
	if s.Packed == 0 {
		return nil
	}
	return segment.NewPacking(s.Schema[s.Packed:])
}

// newTableOf returns an empty table with the columns of a spec.
func newTableOf(s Spec) *Table {
	t := newTable(s.Columns())
	if t.packing = s.packing(); t.packing != nil {
		t.Cols[s.Packed].rows = &rowMemory{}
	}
	return t
}

// rowMemory is the memory of a column's packed rows. They lie in blocks, because an allocation for each would take as
// long as filling it. The runtime frees a block when none of its rows is in use. So that a few lasting rows do not
// hold many blocks, all rows are copied to new ones once less than half of the memory is in use.
type rowMemory struct {
	free []byte // the rest of the last block
	held int    // bytes of all blocks since the rows were copied last
	live int    // bytes of all rows
	next int    // while rows are copied: the slot of the next one
}

const (
	firstRowBlock = 1 << 10 // blocks grow with the table
	rowBlock      = 16 << 10
	// fewRows is the size of blocks from which it is worth to copy rows.
	fewRows = 1 << 20
	// rowsAside is the number of slots that are seen to when a row is set while rows are copied.
	rowsAside = 4
)

// bytes returns the memory that the rows hold at most.
func (m *rowMemory) bytes() int64 {
	if m.next > 0 { // the old blocks are still in use
		return int64(m.held + m.live)
	}
	return int64(m.held)
}

// AllocRow returns memory with arbitrary content for a packed row.
func (c *Column) AllocRow(n int) []byte {
	m := c.rows
	if n > len(m.free) {
		block := min(max(firstRowBlock, m.held/8), rowBlock)
		if n > block/8 {
			m.held += n
			return uncleared.Make(n)
		}
		m.free = uncleared.Make(block)
		m.held += block
	}
	row := m.free[:n:n]
	m.free = m.free[n:]
	return row
}

// SetRow sets the packed row of a slot. Its memory is from Room, and must not be changed any more.
func (c *Column) SetRow(slot uint32, row []byte) {
	c.setRow(slot, unsafe.String(unsafe.SliceData(row), len(row)))
	if m := c.rows; m.next > 0 || m.held > 2*m.live+fewRows {
		c.copyRows()
	}
}

func (c *Column) setRow(slot uint32, row string) {
	c.rows.live += len(row) - len(c.Strings[slot])
	c.Strings[slot] = row
}

// copyRows copies the rows of the next slots to new blocks. Whoever has the old ones may keep them.
func (c *Column) copyRows() {
	m := c.rows
	if m.next == 0 {
		m.held, m.free = 0, nil
	}
	for range rowsAside {
		if m.next == len(c.Strings) {
			m.next = 0
			return
		}
		if row := c.Strings[m.next]; row != "" {
			to := c.AllocRow(len(row))
			copy(to, row)
			c.Strings[m.next] = unsafe.String(unsafe.SliceData(to), len(to))
		}
		m.next++
	}
}
