package window

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// paneKeys has one slot for each key of the panes, however many panes have it. So a key is found once for each row, and
// not again when panes are added up.
type paneKeys struct {
	t     *objstate.Table // also has the sums of the sliding window
	panes []int32         // by slot: number of panes that have the key
	gone  []uint32        // scratch of release
}

// pane is the rows between two multiples of the slide.
type pane struct {
	from  int64
	t     *objstate.Table // accumulators; the keys are in paneKeys
	slots []uint32        // by row of t: the slot of its key
	row   []uint32        // by that slot: the row plus one, or 0
	// The windows up to this end have the pane's rows. A pane gets no more rows once a window has them.
	merged base.Time
	hashes []uint64 // of its keys, if it has been added to the state
	keys   rowkey.Column
	slides bool // the sliding window has it
}

// of returns the rows of a pane for the keys of some rows of a batch, in the memory of dst. Keys that are new to the pane
// get one.
func (p *paneKeys) of(x *pane, b *batch.Batch, rows []int32, dst []uint32) []uint32 {
	dst = p.t.Slots(b.Hashes, b.Keys, rows, dst)
	if n := p.t.Limit(); n > len(x.row) {
		x.row = operator.Resized(x.row, n+n/2)
	}
	before := uint32(len(x.slots))
	n, slots, row := before, slices.Grow(x.slots, len(dst)+1)[:len(x.slots)+len(dst)+1], x.row
	for k, slot := range dst {
		// Whether a key is new is hard to predict, so no branch depends on it.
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
	if n := p.t.Limit(); n > len(p.panes) {
		p.panes = operator.Resized(p.panes, n+n/2)
	}
	for _, slot := range x.slots[before:] {
		p.panes[slot]++
	}
	return dst
}

// release removes the keys of a pane that no other pane has, and empties the pane.
func (p *paneKeys) release(x *pane) {
	p.gone = p.gone[:0]
	for _, slot := range x.slots {
		x.row[slot] = 0
		if p.panes[slot]--; p.panes[slot] == 0 {
			p.gone = append(p.gone, slot)
		}
	}
	p.t.Remove(p.gone)
	x.t.Reset()
	x.slots = x.slots[:0]
}
