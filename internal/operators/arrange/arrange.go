package arrange

import (
	"fmt"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// Kind stores its input by key, for the shared joins that consume it.
type Kind struct{ stored }

// Bind implements Kind. It reads all columns, so that its state does not depend on its consumers.
func (Kind) Bind(_ *plan.Node, in []operator.RowType) (operator.RowType, error) {
	if in[0].Key == nil || in[0].Columns.Field(0).Name != plan.CarriedColumn {
		return operator.RowType{}, fmt.Errorf("its input needs a key, and must begin with %s", plan.CarriedColumn)
	}
	return operator.RowType{
		Columns: in[0].Columns,
		Key:     in[0].Key,
		Traits:  in[0].Traits,
		Reads:   [][]string{in[0].Names()},
		Keeps:   keepsOf("", in[0]),
	}, nil
}

// Tables implements Kind.
func (Kind) Tables(n *operator.Node) ([]*pb.Table, error) {
	return []*pb.Table{tableOf(n, "", "rows", n.In[0].Columns.Fields())}, nil
}

// Open implements Kind.
func (k Kind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	tables, _ := k.Tables(n) // it cannot fail
	return newArrangement(lane, tables[0], n.In[0], n.In[0].Names())
}

// newArrangement opens a table for some columns of an input.
func newArrangement(lane operator.Lane, t *pb.Table, in operator.RowType, columns []string) (_ *arrangement, err error) {
	a := &arrangement{owner: lane.Store, keys: lane.Store.Keys()}
	a.rows = openTable(a.keys, t)
	a.encoder, err = newEncoder(in, columns)
	return a, err
}

// arrangement is the operator of Kind. While it emits a batch, its consumers may read the changes of the batch.
type arrangement struct {
	operator.Forward
	*encoder
	*changeSet // of the current batch; nil between batches
	owner      *objstate.Store
	keys       *objstate.Keys
	rows       *objstate.Ordered
}

// Batch implements Operator.
func (a *arrangement) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer a.endBatch()
	if !a.prepare(a.encoder, b) {
		b.Release()
		return nil
	}
	a.store(b)
	return out.Emit(b)
}

// prepare sets a.changeSet, and reports whether there are any changes. endBatch must follow.
func (a *arrangement) prepare(e *encoder, b *batch.Batch) bool {
	a.changeSet = changeSets.Get().(*changeSet)
	e.encode(b, a.changeSet)
	return len(a.changes) > 0
}

// findSlots sets a.slots, for a reader of the keys that the batch changes.
func (a *arrangement) findSlots(b *batch.Batch) {
	a.slots = a.slots[:0]
	if len(a.changes) > 0 {
		a.slots = a.keys.Slots(b.Hashes, b.Keys, a.indexes, a.slots)
	}
}

func (a *arrangement) endBatch() {
	changeSets.Put(a.changeSet)
	a.changeSet = nil
}

// store applies the changes of the arrangement's own encoder.
func (a *arrangement) store(b *batch.Batch) { a.write(b, 1) }

// unstore undoes store.
func (a *arrangement) unstore(b *batch.Batch) { a.write(b, -1) }

func (a *arrangement) write(b *batch.Batch, sign int64) {
	for _, c := range a.changes {
		a.rows.Write(b.Hashes[c.index], b.Keys.At(int(c.index)), c.row, sign*int64(c.sign))
	}
}
