package segment

import (
	"bytes"
	"slices"

	"github.com/sabot-stream/sabot/internal/base/workcount"
)

// Merger is the one merge routine of the state: reads, checkpoints and compactions all use it. It
// merges sorted inputs, from the newest to the oldest, into the newest version of each row, and
// folds merge operands into that version.
//
// It works on positions, and never modifies or copies a row until Gather is called. The rows must
// stay unchanged until Reset. The zero value is ready for use.
type Merger struct {
	blocks []*Rows
	// positions[:newer] is the merge of the finished inputs, and the rest is the current input.
	positions, spare []Position
	newer            int
	sums             []version
	err              error
}

// Position identifies a row in the result of a Merger.
type Position struct {
	Hash  uint32 // the hash32 of the key
	Row   uint32 // within Merger.Block
	block uint32
	sum   uint32 // if the row has been folded, 1 + its index in Merger.sums
}

func (p Position) follows(q Position) bool { return p.block == q.block && p.Row == q.Row+1 }

// version is the effect of a row on the count of its key.
type version struct {
	op    Op
	count int64
}

// Reset prepares the next merge, and drops the references to the inputs.
func (m *Merger) Reset() {
	clear(m.blocks)
	m.blocks, m.positions, m.sums = m.blocks[:0], m.positions[:0], m.sums[:0]
	m.newer, m.err = 0, nil
}

// indexOf returns the number by which positions refer to a block.
func (m *Merger) indexOf(rows *Rows) uint32 {
	if n := len(m.blocks); n == 0 || m.blocks[n-1] != rows {
		m.blocks = append(m.blocks, rows)
	}
	return uint32(len(m.blocks) - 1)
}

// Add appends the rows [from,to) to the current input, whose keys must be strictly ascending.
func (m *Merger) Add(rows *Rows, from, to int) {
	block := m.indexOf(rows)
	for i, at := range rows.KeyOffsets[from:to] {
		m.positions = append(m.positions, Position{Hash: hash32(rows.KeyBytes[at:]), Row: uint32(from + i), block: block})
	}
}

// AddHashed is like Add for the rows from an index on, given their hashes. It does not read the rows.
func (m *Merger) AddHashed(rows *Rows, from int, hashes []uint32) {
	block := m.indexOf(rows)
	for i, hash := range hashes {
		m.positions = append(m.positions, Position{Hash: hash, Row: uint32(from + i), block: block})
	}
}

// AddLog adds a whole input whose rows are in the order in which they were written. A key may have
// any number of them.
func (m *Merger) AddLog(rows *Rows) {
	if rows.Len() == 0 {
		return
	}
	block, order := m.indexOf(rows), Sort(rows)
	for i, row := range order.Rows {
		p := Position{Hash: order.Hashes[i], Row: row, block: block}
		if i > 0 && p.Hash == order.Hashes[i-1] && bytes.Equal(order.Key(i), order.Key(i-1)) {
			last := &m.positions[len(m.positions)-1]
			*last = m.fold(p, *last)
		} else {
			m.positions = append(m.positions, p)
		}
	}
	m.EndInput()
}

// Current returns the rows of the current input.
func (m *Merger) Current() []Position { return m.positions[m.newer:] }

// EndInput merges the current input with the earlier inputs, which must all be newer. Newer inputs
// tend to be smaller, so this order moves the fewest positions.
func (m *Merger) EndInput() {
	both, newer := m.positions, m.newer
	if newer == len(both) {
		return
	}
	workcount.MergedRows.Add(len(both))
	if newer > 0 {
		out := slices.Grow(m.spare[:0], len(both))
		i, j := 0, newer
		for i < newer && j < len(both) {
			order := int64(both[j].Hash) - int64(both[i].Hash)
			if order == 0 {
				order = int64(bytes.Compare(m.Key(both[j]), m.Key(both[i])))
			}
			if order == 0 {
				out = append(out, m.fold(both[i], both[j]))
				i, j = i+1, j+1
				continue
			}
			// Hashes are random, so a branch on their order would be mispredicted half of the time.
			olderFirst := int(uint64(order) >> 63)
			out = append(out, both[i+(j-i)&-olderFirst])
			i, j = i+1-olderFirst, j+olderFirst
		}
		m.positions, m.spare = append(append(out, both[i:newer]...), both[j:]...), both
	}
	m.newer = len(m.positions)
}

// fold combines a row with the next older version of its key.
func (m *Merger) fold(newer, older Position) Position {
	if m.Op(newer) != Add {
		return newer
	}
	if !m.Block(older).hasCounts() {
		m.err = corrupt("a merge operand follows a row without a count")
		return newer
	}
	m.sums = append(m.sums, version{m.Op(older), m.Count(older)}.plus(m.Count(newer)))
	newer.sum = uint32(len(m.sums))
	return newer
}

// Result returns the rows of all finished inputs in key order, without the merge operands that
// cancel out. If bottom is set, no older rows exist, so it omits tombstones too. The positions are
// valid until Reset, and the caller may remove some.
func (m *Merger) Result(bottom bool) []Position {
	if len(m.sums) == 0 && !bottom {
		return m.positions
	}
	kept := m.positions[:0]
	for _, p := range m.positions {
		cancelled := p.sum > 0 && m.sums[p.sum-1] == version{op: Add}
		if !cancelled && !(bottom && m.Op(p) == Delete) {
			kept = append(kept, p)
		}
	}
	m.positions, m.newer = kept, len(kept)
	return kept
}

// Block returns the rows that hold the key and the values at a position. For its op and its count,
// use Op and Count.
func (m *Merger) Block(p Position) *Rows { return m.blocks[p.block] }

// Key returns the key at a position. It aliases the input.
func (m *Merger) Key(p Position) []byte { return m.blocks[p.block].Key(int(p.Row)) }

// Op returns the op at a position, after folding.
func (m *Merger) Op(p Position) Op {
	if p.sum > 0 {
		return m.sums[p.sum-1].op
	}
	return m.blocks[p.block].Ops[p.Row]
}

// Count returns the count at a position, after folding. The first column must hold the counts.
func (m *Merger) Count(p Position) int64 {
	if p.sum > 0 {
		return m.sums[p.sum-1].count
	}
	return m.blocks[p.block].Cols[0].Ints[p.Row]
}

// writeBack stores the result of folding a row in its input, which the caller must own.
func (m *Merger) writeBack(p Position) {
	rows, v := m.Block(p), m.sums[p.sum-1]
	rows.Ops[p.Row], rows.Cols[0].Ints[p.Row] = v.op, v.count
}
