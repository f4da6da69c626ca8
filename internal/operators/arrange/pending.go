package arrange

import (
	"bytes"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// pendingTable describes the table of a pending. Its rows are private, so it has no terms.
func pendingTable(n *operator.Node) *pb.Table {
	return tableOf(n, "pending", "work for the next checkpoint", nil)
}

// The first byte of a pending row.
const (
	pendingInsert     = iota // of the row that follows, into the arrangement
	pendingRetraction        // likewise
	pendingProbe             // of the arrangement, with the row that follows
	pendingVisit             // to all rows of the key
)

// maxListedKeys bounds the memory for the keys of a pending. Beyond it, a pass over all hashes finds them.
const maxListedKeys = 1 << 16

// drainRows is the number of pending rows after which their memory may be reclaimed.
const drainRows = 4096

// pending is an arrangement with work that waits for the next barrier. One change of a dimension may concern
// any number of facts, so the work is in a table, which can spill. That table is empty at each checkpoint.
type pending struct {
	*arrangement
	work   *objstate.Ordered
	ranges []rowkey.Range
	listed *objstate.Table // the keys of work; nil if there are too many
	// flush is the Flush method of the operator, for Watermark.
	flush func(operator.Collector) error

	suffix    []byte
	deferred  []int32 // the rows of the current batch that have added work
	workSlots []uint32
}

func newPending(a *arrangement, n *operator.Node, lane operator.Lane) *pending {
	work := openTable(a.keys, pendingTable(n))
	return &pending{arrangement: a, work: work, ranges: lane.Store.Ranges(), listed: objstate.NewTable(nil)}
}

// add adds work for the key of a row of the current batch. list must follow for the batch.
func (p *pending) add(index int32, slot uint32, kind byte, row []byte) {
	p.suffix = append(append(p.suffix[:0], kind), row...)
	p.work.Add(slot, p.suffix, 1)
	p.deferred = append(p.deferred, index)
}

// list records the keys for which add has been called.
func (p *pending) list(b *batch.Batch) {
	if p.listed != nil && len(p.deferred) > 0 {
		p.workSlots = p.listed.Slots(b.Hashes, b.Keys, p.deferred, p.workSlots)
		if p.listed.Size() > maxListedKeys {
			p.listed = nil
		}
	}
	p.deferred = p.deferred[:0]
}

// workFunc does a piece of work, which has been added the given number of times.
type workFunc func(key joinKey, slot uint32, kind byte, row []byte, times int64) error

// pass does some kinds of work for all keys.
type pass struct {
	first, last byte
	prefetch    func(slots []uint32) // gets the slots of several keys before do does; may be nil
	do          workFunc
}

// drain does and removes all work, in passes that must cover all its kinds.
func (p *pending) drain(passes ...pass) error {
	drainAll := func(set *objstate.Table) error {
		return eachChunk(set, p.owner, func(hashes []uint64, keys rowkey.Column, rows []int32) error {
			for _, x := range passes {
				if err := p.drainKeys(hashes, keys, rows, x); err != nil {
					return err
				}
			}
			return nil
		})
	}
	listed := p.listed
	if listed != nil && listed.Size() == 0 {
		return nil
	}
	p.listed = objstate.NewTable(nil)
	if listed != nil {
		return drainAll(listed)
	}
	for _, r := range p.ranges {
		for !r.Empty() {
			found := objstate.NewTable(nil)
			r.Lo = p.work.CollectKeys(r.Lo, r.Hi, found)
			if err := drainAll(found); err != nil {
				return err
			}
		}
	}
	return nil
}

// drainKeys runs a pass over some keys, in steps between which memory may be reclaimed.
func (p *pending) drainKeys(hashes []uint64, keys rowkey.Column, rows []int32, x pass) (err error) {
	for from := []byte{x.first}; len(rows) > 0 && err == nil; {
		p.workSlots = p.keys.Slots(hashes, keys, rows, p.workSlots)
		p.work.PrefetchAll(p.workSlots)
		if x.prefetch != nil {
			x.prefetch(p.workSlots)
		}
		if rows, from, err = p.drainSome(hashes, keys, rows, from, x); err == nil {
			err = p.keys.Reclaim()
		}
	}
	return err
}

// drainSome drains up to drainRows of the keys whose slots are in p.workSlots, beginning at a suffix of the
// first. It returns the keys that are left, and the suffix at which to continue.
func (p *pending) drainSome(hashes []uint64, keys rowkey.Column, rows []int32, from []byte, x pass) (
	left []int32, next []byte, err error) {
	done, first := 0, []byte{x.first}
	for k, index := range rows {
		key, slot := joinKey{hashes[index], keys.At(int(index))}, p.workSlots[k]
		for c := p.work.Seek(slot, from); c.Valid() && c.Suffix()[0] <= x.last; c.Next() {
			suffix := c.Suffix()
			if done == drainRows {
				return rows[k:], bytes.Clone(suffix), nil
			}
			if err := x.do(key, slot, suffix[0], suffix[1:], c.Count()); err != nil {
				return nil, nil, err
			}
			p.work.Delete(c.Row())
			done++
		}
		from = first
	}
	return nil, nil, nil
}

// Watermark implements Operator. At the end of all inputs, there is nothing left to wait for.
func (p *pending) Watermark(w base.Time, out operator.Collector) error {
	if w != base.EndOfTime {
		return nil
	}
	return p.flush(out)
}

// FlushSome implements operator.Flusher. No work can be done before the barrier.
func (*pending) FlushSome(operator.Collector) (more bool, err error) { return false, nil }

// FlushEarly implements operator.EarlyFlusher. The work refers to no slots.
func (*pending) FlushEarly(operator.Collector) error { return nil }
