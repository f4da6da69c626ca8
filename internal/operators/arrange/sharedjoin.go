package arrange

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// JoinKind joins two operators of Kind on their keys, or one with itself. Its result must have all columns that
// they carry.
type JoinKind struct{ operator.Stateless }

// Bind implements Kind.
func (JoinKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	return bindJoin(n.Join, in)
}

// Open implements Kind.
func (JoinKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	p, err := newPairs(n)
	if err != nil {
		return nil, err
	}
	p.carries = true
	return &sharedJoin{pairs: p, input: lane.Input, net: map[uint32]int64{}}, nil
}

// sharedJoin is the operator of JoinKind.
type sharedJoin struct {
	operator.Forward
	*pairs
	input func(in int) operator.Operator
	sides [2]*arrangement // nil until the first call of connect

	slots, own []uint32
	net        map[uint32]int64 // by slot of its own arrangement: the rows that a batch has added
}

func (j *sharedJoin) connect() {
	if j.sides[0] == nil {
		j.sides = [2]*arrangement{j.input(0).(*arrangement), j.input(1).(*arrangement)}
	}
}

func (j *sharedJoin) isSelfJoin() bool { return j.sides[0] == j.sides[1] }

// Batch implements Operator. The arrangement of the input has stored b already.
func (j *sharedJoin) Batch(in int, b *batch.Batch, out operator.Collector) (err error) {
	defer b.Release()
	j.connect()
	switch {
	case !j.isSelfJoin():
		j.slots = j.sides[1-in].keys.Slots(b.Hashes, b.Keys, j.sides[in].indexes, j.slots)
		err = j.join(in, b, j.findFlips(in, b), out)
	case in == 0: // it gets each batch on both inputs
		err = j.joinSelf(b, out)
	}
	if err != nil {
		return err
	}
	return j.rows.Flush(out)
}

// joinSelf joins a batch as if it had reached the left side first, and then the right one.
func (j *sharedJoin) joinSelf(b *batch.Batch, out operator.Collector) error {
	a := j.sides[0]
	j.slots = a.keys.Slots(b.Hashes, b.Keys, a.indexes, j.slots)
	left := j.findFlips(0, b)
	a.unstore(b)
	err := j.join(0, b, left, out)
	a.store(b)
	if err != nil {
		return err
	}
	return j.join(1, b, j.findFlips(1, b), out)
}

// join emits the effect of the changes of a side. Of the stored rows, it reads only those of the other side.
func (j *sharedJoin) join(side int, b *batch.Batch, f flips, out operator.Collector) error {
	// A row of the other side is unmatched while this side lacks its key. A semi join wants the opposite.
	unmatched := int64(1)
	if j.how == plan.SemiJoin {
		unmatched = -1
	}
	// Padded rows go before their first match comes, and come after their last match has gone.
	if err := j.emitAlone(side, b, f.gained, -unmatched, out); err != nil {
		return err
	}
	if side == 0 || emitsPairs(j.how) {
		other := j.sides[1-side].rows
		j.prefetch(other, j.slots)
		for k, c := range j.sides[side].changes {
			if err := j.probe(side, keyAt(b, c.index), c.row, int64(c.sign), other, j.slots[k], out); err != nil {
				return err
			}
		}
	}
	return j.emitAlone(side, b, f.lost, unmatched, out)
}

// flips has one change of each key that a batch has given its first row on a side, and of each that has lost its
// last one. These facts follow from the arrangement, so the join needs no degrees.
type flips struct{ gained, lost []int }

// needsFlips reports whether the other side's rows depend on whether this side has their key.
func (j *sharedJoin) needsFlips(side int) bool {
	return emitsUnmatched(j.how, 1-side) || (side == 1 && j.how == plan.SemiJoin)
}

// findFlips returns the flips of the changes of a side, or none if the other side does not depend on them.
func (j *sharedJoin) findFlips(side int, b *batch.Batch) (f flips) {
	if !j.needsFlips(side) {
		return f
	}
	changed := j.sides[side]
	changed.findSlots(b)
	changed.rows.Prefetch(changed.slots, nil)
	for k, c := range changed.changes {
		j.net[changed.slots[k]] += int64(c.sign)
	}
	j.own = j.own[:0]
	for k, slot := range changed.slots {
		net := j.net[slot]
		delete(j.net, slot)
		switch {
		case net > 0 && !hasMore(changed.rows, slot, net):
			f.gained = append(f.gained, k)
		case net < 0 && !hasMore(changed.rows, slot, 0):
			f.lost = append(f.lost, k)
		default:
			continue
		}
		j.own = append(j.own, j.slots[k])
	}
	j.sides[1-side].rows.PrefetchAll(j.own)
	return f
}

// emitAlone emits copies of the rows that the other side has for the keys of some changes of a side, with padding.
func (j *sharedJoin) emitAlone(side int, b *batch.Batch, changes []int, copies int64, out operator.Collector) error {
	for _, k := range changes {
		key := keyAt(b, j.sides[side].changes[k].index)
		if j.hasNull(key) {
			continue
		}
		err := eachRow(j.sides[1-side].rows, j.slots[k], func(row []byte, n int64) error {
			return j.emit(key, pairOf(side, nil, row), copies*n, out)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Replay implements operator.Replayer.
func (j *sharedJoin) Replay(lo, hi uint64, out operator.Collector) (end uint64, err error) {
	j.connect()
	left, right, found := j.sides[0], j.sides[1], objstate.NewTable(nil)
	end = left.rows.CollectKeys(lo, hi, found)
	if j.how == plan.FullJoin {
		end = right.rows.CollectKeys(lo, end, found)
	}
	err = eachChunk(found, left.owner, func(hashes []uint64, keys rowkey.Column, rows []int32) error {
		// The right side may have ended the range before some keys of the left one.
		rows = slices.DeleteFunc(rows, func(index int32) bool { return uint64(rowkey.Hash32(hashes[index])) >= end })
		if len(rows) == 0 {
			return nil
		}
		j.own, j.slots = left.keys.Slots(hashes, keys, rows, j.own), right.keys.Slots(hashes, keys, rows, j.slots)
		left.rows.PrefetchAll(j.own)
		j.prefetch(right.rows, j.slots)
		for k, index := range rows {
			if err := j.replayKey(joinKey{hashes[index], keys.At(int(index))}, j.own[k], j.slots[k], out); err != nil {
				return err
			}
		}
		return errors.Join(left.keys.Reclaim(), right.keys.Reclaim())
	})
	if err != nil {
		return lo, err
	}
	return end, j.rows.Flush(out)
}

// replayKey emits the result for one key, which has the given slots in the two arrangements.
func (j *sharedJoin) replayKey(key joinKey, leftSlot, rightSlot uint32, out operator.Collector) error {
	left, right := j.sides[0].rows, j.sides[1].rows
	err := eachRow(left, leftSlot, func(row []byte, copies int64) error {
		return j.probe(0, key, row, copies, right, rightSlot, out)
	})
	if err != nil || j.how != plan.FullJoin || (!j.hasNull(key) && hasMore(left, leftSlot, 0)) {
		return err
	}
	return eachRow(right, rightSlot, func(row []byte, copies int64) error {
		return j.emit(key, pairOf(1, row, nil), copies, out)
	})
}

// CanScan implements operator.Scannable.
func (JoinKind) CanScan(*plan.Node) bool { return true }
