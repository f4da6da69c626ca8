package join

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// DeferredTable returns the name of the table in which a join with plan.JoinSpec.Current keeps the rows
// that wait for the end of a source transaction.
func DeferredTable(join string) string { return join + ".left" }

// currentJoin is a join with plan.JoinSpec.Current. It implements operator.Deferrer.
type currentJoin struct {
	*join
	stateStore *objstate.Store
	positioned bool
	barrier    uint64 // at which rows are being deferred; 0: none
	index      uint64 // of the next row at that barrier
}

func newCurrentJoin(j *join, store *objstate.Store, positioned bool) *currentJoin {
	// Deferred rows may lack their key columns. A null key needs no check, because the table stores none.
	j.state[0].key = nil
	return &currentJoin{join: j, stateStore: store, positioned: positioned}
}

// Defer implements operator.Deferrer.
func (j *currentJoin) Defer(barrier uint64) { j.barrier, j.index = barrier, 0 }

// positionOffset is where the suffix of a deferred row has its position, if the results need one.
const positionOffset = 24

// positionIn returns the position in the suffix of a deferred row, or 0 if that has none.
func positionIn(suffix []byte) int64 {
	if len(suffix) == positionOffset {
		return 0
	}
	return int64(binary.BigEndian.Uint64(suffix[positionOffset:]))
}

// Batch implements Operator.
func (j *currentJoin) Batch(in int, b *batch.Batch, out operator.Collector) error {
	if in != 0 || j.barrier == 0 {
		return j.join.Batch(in, b, out)
	}
	defer b.Release()
	stream := j.state[0]
	stream.bind(b)
	j.slots = j.keys.Slots(b.Hashes, b.Keys, b.Sel, j.slots)
	suffix := make([]byte, positionOffset+8)
	if !j.positioned {
		suffix = suffix[:positionOffset]
	}
	binary.BigEndian.PutUint64(suffix, j.barrier) // serial numbers would not be in order across restarts
	for k, row := range operator.Selected(b, nil) {
		binary.BigEndian.PutUint64(suffix[8:], j.index)
		j.index++
		if j.timed { // the state has a column for the time only if both inputs have one
			binary.BigEndian.PutUint64(suffix[16:], uint64(b.Times[row]))
		}
		if j.positioned {
			binary.BigEndian.PutUint64(suffix[positionOffset:], uint64(b.Position(int(row))))
		}
		e, _ := stream.add(b, row, j.slots[k], suffix, 1)
		stream.newRows, stream.newEntries = append(stream.newRows, row), append(stream.newEntries, e)
	}
	stream.writeValues()
	return nil
}

// Resume implements operator.Deferrer.
func (j *currentJoin) Resume(out operator.Collector) error {
	j.barrier = 0
	for _, r := range j.stateStore.Ranges() {
		for !r.Empty() {
			found := objstate.NewTable(nil)
			r.Lo = j.state[0].ordered.CollectKeys(r.Lo, r.Hi, found)
			if err := j.resumeKeys(found, out); err != nil {
				return err
			}
		}
	}
	return nil
}

// keysPerStep is the number of keys whose deferred rows are loaded in one round of requests.
const keysPerStep = 256

// resumeKeys joins the deferred rows of some keys, in steps between which state may be evicted.
func (j *currentJoin) resumeKeys(found *objstate.Table, out operator.Collector) error {
	var scan deferredScan
	scan.hashes, scan.keys = found.AppendKeys(nil, rowkey.Column{})
	scan.left = operator.Iota(len(scan.hashes))
	for len(scan.left) > 0 {
		if rows := j.takeDeferred(&scan); len(rows.ends) > 0 {
			if err := j.join.Batch(0, j.batchOf(rows), out); err != nil {
				return err
			}
		}
		if err := j.keys.Reclaim(); err != nil {
			return err
		}
	}
	return nil
}

// deferredScan is a position in the deferred rows of some keys.
type deferredScan struct {
	hashes []uint64
	keys   rowkey.Column
	left   []int32 // indices of the keys that may still have rows
	from   []byte  // suffix at which the first of them continues
}

// takeDeferred removes up to one batch of rows from the state, and advances the scan.
func (j *currentJoin) takeDeferred(scan *deferredScan) *unmatchedRows {
	stream := j.state[0]
	rows := newUnmatchedRows(stream.rows)
	j.slots = j.keys.Slots(scan.hashes, scan.keys, scan.left[:min(keysPerStep, len(scan.left))], j.slots)
	stream.ordered.Prefetch(j.slots[1:], nil) // the first key may continue in the middle
	for _, slot := range j.slots {
		for c := stream.ordered.Seek(slot, scan.from); c.Valid(); c.Next() {
			n, suffix := len(rows.ends), stream.ordered.Suffix(c.Row())
			if int64(n) >= j.stateStore.RowBudget() || operator.BatchFull(n, rows.columns.StringBytes()) {
				scan.from = append(scan.from[:0], suffix...)
				return rows
			}
			rows.add(stream, c.Row(), j.keys.Hash(slot), j.keys.Key(slot))
			rows.meta.Times[n] = int64(binary.BigEndian.Uint64(suffix[16:]))
			if j.positioned {
				rows.meta.Positions = append(rows.meta.Positions, positionIn(suffix))
			}
			stream.ordered.Delete(c.Row())
		}
		scan.left, scan.from = scan.left[1:], nil
	}
	return rows
}

// batchOf returns deferred rows as a batch of the stream. The columns that are not stored are null.
func (j *currentJoin) batchOf(rows *unmatchedRows) *batch.Batch {
	schema, n := j.names.in[0].Columns, len(rows.ends)
	cols := make([]arrow.Array, schema.NumFields())
	for i, c := range rows.columns.Build() {
		cols[j.state[0].input[i]] = c
	}
	for i, c := range cols {
		if c == nil {
			cols[i] = batch.Nulls(schema.Field(i).Type, n)
		}
	}
	b := batch.New(schema, cols, n, nil)
	b.Rows = rows.meta
	if !j.timed {
		b.Times = nil
	}
	return b
}
