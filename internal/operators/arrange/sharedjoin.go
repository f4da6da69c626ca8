package arrange

import (
	"errors"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// JoinKind joins two operators of Kind on their keys. Its result must have all columns that they carry.
type JoinKind struct{ operator.Stateless }

// Bind implements Kind.
func (JoinKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	if n.Inputs[0] == n.Inputs[1] { // both sides would see a change as stored already
		return operator.RowType{}, errors.New("it needs two different arrangements")
	}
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
	net        map[uint32]int64 // by slot of the right arrangement: the rows that a batch has added
}

func (j *sharedJoin) connect() {
	if j.sides[0] == nil {
		j.sides = [2]*arrangement{j.input(0).(*arrangement), j.input(1).(*arrangement)}
	}
}

// Batch implements Operator. The arrangement of the input has stored b already.
func (j *sharedJoin) Batch(in int, b *batch.Batch, out operator.Collector) (err error) {
	defer b.Release()
	j.connect()
	j.slots = j.sides[1-in].keys.Slots(b.Hashes, b.Keys, j.sides[in].indexes, j.slots)
	if in == 0 {
		err = j.joinLeft(b, out)
	} else {
		err = j.joinRight(b, out)
	}
	if err != nil {
		return err
	}
	return j.rows.Flush(out)
}

func (j *sharedJoin) joinLeft(b *batch.Batch, out operator.Collector) error {
	right := j.sides[1].rows
	j.prefetch(right, j.slots)
	for k, c := range j.sides[0].changes {
		if err := j.probe(keyAt(b, c.index), c.row, int64(c.sign), right, j.slots[k], out); err != nil {
			return err
		}
	}
	return nil
}

func (j *sharedJoin) joinRight(b *batch.Batch, out operator.Collector) error {
	gained, lost := j.findFlips()
	// A left row is unmatched while its key has no right row. A semi join wants the opposite.
	unmatched := int64(1)
	if j.how == plan.SemiJoin {
		unmatched = -1
	}
	// Padded rows go before their first match comes, and come after their last match has gone.
	for _, k := range gained {
		if err := j.eachLeft(b, k, nil, -unmatched, out); err != nil {
			return err
		}
	}
	if emitsPairs(j.how) {
		j.sides[0].rows.PrefetchAll(j.slots)
		for k, c := range j.sides[1].changes {
			if err := j.eachLeft(b, k, c.row, int64(c.sign), out); err != nil {
				return err
			}
		}
	}
	for _, k := range lost {
		if err := j.eachLeft(b, k, nil, unmatched, out); err != nil {
			return err
		}
	}
	return nil
}

// findFlips returns one change of each key that the batch has given its first right row, and of each that has
// lost its last one. These facts follow from the arrangement, so the join needs no degrees.
func (j *sharedJoin) findFlips() (gained, lost []int) {
	if j.how == plan.InnerJoin {
		return nil, nil
	}
	right := j.sides[1]
	right.rows.Prefetch(right.slots, nil)
	for k, c := range right.changes {
		j.net[right.slots[k]] += int64(c.sign)
	}
	j.own = j.own[:0]
	for k, slot := range right.slots {
		net := j.net[slot]
		delete(j.net, slot)
		switch {
		case net > 0 && !hasMore(right.rows, slot, net):
			gained = append(gained, k)
		case net < 0 && !hasMore(right.rows, slot, 0):
			lost = append(lost, k)
		default:
			continue
		}
		j.own = append(j.own, j.slots[k])
	}
	j.sides[0].rows.PrefetchAll(j.own)
	return gained, lost
}

// eachLeft emits copies of a right row, which may be nil, with each left row that has the key of change k.
func (j *sharedJoin) eachLeft(b *batch.Batch, k int, right []byte, copies int64, out operator.Collector) error {
	key := keyAt(b, j.sides[1].changes[k].index)
	if j.hasNull(key) {
		return nil
	}
	return eachRow(j.sides[0].rows, j.slots[k], func(left []byte, matches int64) error {
		return j.emit(key, [2][]byte{left, right}, copies*matches, out)
	})
}

// Replay implements operator.Replayer.
func (j *sharedJoin) Replay(lo, hi uint64, out operator.Collector) (end uint64, err error) {
	j.connect()
	left, right, found := j.sides[0], j.sides[1], objstate.NewTable(nil)
	end = left.rows.CollectKeys(lo, hi, found)
	err = eachChunk(found, func(hashes []uint64, keys rowkey.Column, rows []int32) error {
		j.own, j.slots = left.keys.Slots(hashes, keys, rows, j.own), right.keys.Slots(hashes, keys, rows, j.slots)
		left.rows.PrefetchAll(j.own)
		j.prefetch(right.rows, j.slots)
		for k, index := range rows {
			key := joinKey{hashes[index], keys.At(int(index))}
			err := eachRow(left.rows, j.own[k], func(row []byte, copies int64) error {
				return j.probe(key, row, copies, right.rows, j.slots[k], out)
			})
			if err != nil {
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
