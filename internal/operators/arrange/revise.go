package arrange

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// ReferrersKind is a secondary index of facts, its first input, on the key of a dimension, its second. It stores
// the columns plan.Node.Project of each fact. At a barrier, it emits them for each fact whose dimension has changed.
type ReferrersKind struct{ stored }

// Bind implements Kind.
func (ReferrersKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	for _, name := range idOf(n) {
		if _, err := in[0].Field(name); err != nil {
			return operator.RowType{}, err
		}
	}
	stored := in[0]
	stored.Columns = arrow.NewSchema(fieldsOf(in[0], idOf(n)), nil)
	return operator.RowType{
		Columns: stored.Columns,
		Reads:   [][]string{in[0].Names(), in[1].Names()},
		Keeps:   keepsOf("the keys of ", stored),
	}, nil
}

func idOf(n *plan.Node) (columns []string) {
	for _, e := range n.Project {
		columns = append(columns, e.Column)
	}
	return columns
}

// Tables implements Kind.
func (ReferrersKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	return []*pb.Table{tableOf(n, "", "references", n.Out.Columns.Fields()), pendingTable(n)}, nil
}

// Open implements Kind.
func (k ReferrersKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	tables, _ := k.Tables(n) // it cannot fail
	v, err := newVisitor(n, lane, tables[0], idOf(n.Spec))
	if err != nil {
		return nil, err
	}
	r := &referrers{visitor: v}
	r.flush = r.Flush
	if r.dimension, err = newEncoder(n.In[1], n.In[1].Names()); err != nil {
		return nil, err
	}
	r.decoder, err = rowkey.NewDecoder(n.In[0].KeyFields())
	return r, err
}

// referrers is the operator of ReferrersKind.
type referrers struct {
	*visitor
	nullKeys
	dimension *encoder
}

// Batch implements Operator.
func (r *referrers) Batch(in int, b *batch.Batch, _ operator.Collector) error {
	defer b.Release()
	defer r.endBatch()
	if in == 1 {
		r.visitLater(r.dimension, b)
		return nil
	}
	r.prepare(r.encoder, b)
	for _, c := range r.changes {
		if key := keyAt(b, c.index); !r.hasNull(key) {
			r.rows.Write(key.hash, key.bytes, c.row, int64(c.sign))
		}
	}
	return nil
}

// Flush implements operator.Flusher. A fact is visited as a whole, so its copies do not matter.
func (r *referrers) Flush(out operator.Collector) error {
	return r.visit(out, func(key joinKey, row []byte, _ int64) error {
		if err := r.Decode(row, r.out.Builder, r.at); err != nil {
			return err
		}
		return r.out.Add(1, 0, key.hash, key.bytes, out)
	})
}

// ReviseKind stores facts, its first input, and passes them on. Its other inputs have the keys of the facts whose
// dimensions have changed. At a barrier, it retracts these and inserts them again. Only those inserts have true
// in plan.RevisedColumn, which it appends.
type ReviseKind struct{ stored }

var revisedField = arrow.Field{Name: plan.RevisedColumn, Type: arrow.FixedWidthTypes.Boolean}

// Bind implements Kind.
func (ReviseKind) Bind(_ *plan.Node, in []operator.RowType) (operator.RowType, error) {
	out := operator.RowType{
		Columns: arrow.NewSchema(append(in[0].Columns.Fields(), revisedField), nil),
		Traits:  operator.Traits{Changelog: true, Unique: in[0].Unique, Firings: in[0].Firings},
		Keeps:   keepsOf("", in[0]),
	}
	for _, of := range in {
		out.Reads = append(out.Reads, of.Names())
	}
	return out, nil
}

// Tables implements Kind.
func (ReviseKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	return []*pb.Table{tableOf(n, "", "rows", n.In[0].Columns.Fields()), pendingTable(n)}, nil
}

// Open implements Kind.
func (k ReviseKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	tables, _ := k.Tables(n) // it cannot fail
	v, err := newVisitor(n, lane, tables[0], n.In[0].Names())
	if err != nil {
		return nil, err
	}
	r := &revise{visitor: v, flags: batch.NewBuilder(arrow.NewSchema([]arrow.Field{revisedField}, nil))}
	r.flush = r.Flush
	r.requests, err = newEncoder(n.In[1], n.In[1].Names())
	return r, err
}

// revise is the operator of ReviseKind.
type revise struct {
	*visitor
	requests *encoder // of the other inputs, which all have the same columns
	flags    *batch.Builder
}

// Batch implements Operator.
func (r *revise) Batch(in int, b *batch.Batch, out operator.Collector) error {
	defer r.endBatch()
	if in > 0 {
		defer b.Release()
		r.visitLater(r.requests, b)
		return nil
	}
	r.prepare(r.encoder, b)
	r.store(b)
	for range b.N {
		r.flags.AppendBool(0, false)
	}
	for _, column := range b.Cols {
		column.Retain()
	}
	cols := append(slices.Clip(b.Cols), r.flags.Build()...)
	passed := batch.Derive(b, batch.SchemaOf(r.out.Schema, cols), cols)
	passed.Times = nil
	return out.Emit(passed)
}

// Flush implements operator.Flusher.
func (r *revise) Flush(out operator.Collector) error {
	return r.visit(out, func(key joinKey, row []byte, copies int64) error {
		for i := range 2 * copies {
			if err := r.Decode(row, r.out.Builder, r.at); err != nil {
				return err
			}
			isRevised, sign := i >= copies, int8(-1)
			if isRevised {
				sign = 1
			}
			r.out.AppendBool(len(r.at), isRevised)
			if err := r.out.Add(sign, 0, key.hash, key.bytes, out); err != nil {
				return err
			}
		}
		return nil
	})
}

// visitor is an arrangement of the first input, which emits the rows of some keys at the next barrier.
type visitor struct {
	*pending
	out *rowstore.ChangeBuilder
	at  []int // the stored columns are the first of out
}

func newVisitor(n *operator.Node, lane operator.Lane, t *pb.Table, columns []string) (*visitor, error) {
	a, err := newArrangement(lane, t, n.In[0], columns)
	if err != nil {
		return nil, err
	}
	at := operator.ColumnsAt(n.Out.Columns, columns)
	return &visitor{pending: newPending(a, n, lane), out: rowstore.NewChangeBuilder(n.Out), at: at}, nil
}

// visitLater schedules a visit to the keys that a batch changes.
func (v *visitor) visitLater(e *encoder, b *batch.Batch) {
	v.prepare(e, b)
	v.findSlots(b)
	for k, c := range v.changes {
		v.add(c.index, v.slots[k], pendingVisit, nil)
	}
	v.list(b)
}

// visit calls emit for the rows of the scheduled keys, which must add to v.out.
func (v *visitor) visit(out operator.Collector, emit func(key joinKey, row []byte, copies int64) error) error {
	visitKey := func(key joinKey, slot uint32, _ byte, _ []byte, _ int64) error {
		return eachRow(v.rows, slot, func(row []byte, copies int64) error { return emit(key, row, copies) })
	}
	err := v.drain(pass{first: pendingVisit, last: pendingVisit, prefetch: v.rows.PrefetchAll, do: visitKey})
	if err != nil {
		return err
	}
	return v.out.Flush(out)
}
