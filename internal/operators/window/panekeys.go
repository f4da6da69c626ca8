package window

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// paneKeys interns the keys of all panes in one reference-counted table. A row's key is hashed
// once, and panes can then be combined by slot number.
type paneKeys struct {
	t      *objstate.Table // its columns are the accumulators of slidingWindow
	refs   []int32         // number of panes that contain each slot
	unused []uint32        // scratch for release
}

// pane holds the partial aggregates of one slice.
type pane struct {
	from  int64
	t     *objstate.Table // accumulators only; the keys are in paneKeys
	slots []uint32        // paneKeys slot of each row of t
	row   []uint32        // inverse of slots, plus one; 0 if the key is absent
	// next and last are the ends of the first and last window that still need this pane; next is
	// greater if none does. After its first merge, a pane receives no more rows.
	next, last int64
	hashes     []uint64 // hashes and keys are materialized at the first merge into state
	keys       rowkey.Column
	inSliding  bool // slidingWindow currently includes this pane
}

// lookup returns the accumulator row in x for each of the given batch rows, adding rows for new
// keys. It reuses dst.
func (p *paneKeys) lookup(x *pane, b *batch.Batch, rows []int32, dst []uint32) []uint32 {
	dst = p.t.Slots(b.Hashes, b.Keys, rows, dst)
	if n := p.t.Limit(); n > len(x.row) {
		x.row = operator.Resized(x.row, n+n/2)
	}
	before := uint32(len(x.slots))
	n, slots, row := before, slices.Grow(x.slots, len(dst)+1)[:len(x.slots)+len(dst)+1], x.row
	for k, slot := range dst {
		// New keys are unpredictable, so this loop is written to compile to conditional moves.
		next := n + 1
		to := row[slot]
		if to == 0 {
			to = next
		}
		row[slot], slots[n], dst[k] = to, slot, to-1
		if to == next {
			n = next
		}
	}
	x.slots = slots[:n]
	x.t.Grow(len(x.slots))
	if n := p.t.Limit(); n > len(p.refs) {
		p.refs = operator.Resized(p.refs, n+n/2)
	}
	for _, slot := range x.slots[before:] {
		p.refs[slot]++
	}
	return dst
}

// release empties a pane and removes the keys that no other pane references.
func (p *paneKeys) release(x *pane) {
	p.unused = p.unused[:0]
	for _, slot := range x.slots {
		x.row[slot] = 0
		if p.refs[slot]--; p.refs[slot] == 0 {
			p.unused = append(p.unused, slot)
		}
	}
	p.t.Remove(p.unused)
	x.t.Reset()
	x.slots = x.slots[:0]
}
