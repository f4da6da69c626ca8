package arrange

import (
	"errors"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// DeltaJoinKind joins facts that come from ReviseKind, its first input, with a dimension, its second. It stores
// only the dimension, and changes it only at barriers. A fact is joined at once, unless it has true in
// plan.RevisedColumn: it then waits for the changes of the next barrier.
type DeltaJoinKind struct{ stored }

// Bind implements Kind.
func (DeltaJoinKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	if _, err := in[0].Field(plan.RevisedColumn); err != nil {
		return operator.RowType{}, err
	}
	if n.Join.How == plan.FullJoin {
		return operator.RowType{}, errors.New("it cannot be a full join")
	}
	out, err := bindJoin(n.Join, in)
	out.Keeps = keepsOf(n.Join.Names[1]+": ", in[1])
	return out, err
}

// Tables implements Kind.
func (DeltaJoinKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	rows := tableOf(n, "", "rows of "+n.Spec.Join.Names[1], n.In[1].Columns.Fields())
	rows.Key = operator.ColumnsOf(n.In[1].KeyFields())
	return []*pb.Table{rows, pendingTable(n)}, nil
}

// Open implements Kind.
func (k DeltaJoinKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	tables, _ := k.Tables(n) // it cannot fail
	a, err := newArrangement(lane, tables[0], n.In[1], n.In[1].Names())
	if err != nil {
		return nil, err
	}
	j := &deltaJoin{pending: newPending(a, n, lane), revised: n.In[0].Columns.FieldIndices(plan.RevisedColumn)[0]}
	j.flush = j.Flush
	if j.facts, err = newEncoder(n.In[0], n.In[0].Names()); err != nil {
		return nil, err
	}
	j.pairs, err = newPairs(n)
	return j, err
}

// deltaJoin is the operator of DeltaJoinKind.
type deltaJoin struct {
	*pending
	pairs   *pairs
	facts   *encoder
	revised int // the column of the facts
}

// Batch implements Operator.
func (j *deltaJoin) Batch(in int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	defer j.endBatch()
	defer j.list(b)
	if in == 1 {
		j.prepare(j.encoder, b)
		j.findSlots(b)
		for k, c := range j.changes {
			kind := byte(pendingInsert)
			if c.sign < 0 {
				kind = pendingRetraction
			}
			j.add(c.index, j.slots[k], kind, c.row)
		}
		return nil
	}
	if !j.prepare(j.facts, b) {
		return nil
	}
	j.findSlots(b)
	j.prefetch(j.slots)
	revised := b.Cols[j.revised].(*array.Boolean)
	for k, c := range j.changes {
		if revised.Value(int(c.index)) { // it is an insert
			j.add(c.index, j.slots[k], pendingProbe, c.row)
		} else if err := j.pairs.probe(0, keyAt(b, c.index), c.row, int64(c.sign), j.rows, j.slots[k], out); err != nil {
			return err
		}
	}
	return j.pairs.rows.Flush(out)
}

func (j *deltaJoin) prefetch(slots []uint32) { j.pairs.prefetch(j.rows, slots) }

// Flush implements operator.Flusher. It applies the changes of many keys before their probes, because each
// read after a write costs a run.
func (j *deltaJoin) Flush(out operator.Collector) error {
	change := func(key joinKey, _ uint32, kind byte, row []byte, times int64) error {
		if kind == pendingRetraction {
			times = -times
		}
		j.rows.Write(key.hash, key.bytes, row, times)
		return nil
	}
	probe := func(key joinKey, slot uint32, _ byte, row []byte, times int64) error {
		return j.pairs.probe(0, key, row, times, j.rows, slot, out)
	}
	err := j.drain(
		pass{first: pendingInsert, last: pendingRetraction, do: change},
		pass{first: pendingProbe, last: pendingProbe, prefetch: j.prefetch, do: probe})
	if err != nil {
		return err
	}
	return j.pairs.rows.Flush(out)
}
