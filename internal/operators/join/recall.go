package join

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// RecallKind stores the results of a lookup from rows that change, to retract them; see
// plan.RecallSpec.
type RecallKind struct{}

// Bind implements Kind.
func (RecallKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	reads := slices.Concat(in[0].Key, []string{n.Recall.Change, n.Recall.Time, n.Recall.Position})
	out := operator.RowType{Columns: in[0].Columns, Reads: [][]string{reads}, Passes: true}
	out.Changelog = true
	kept := in[0].Retention("the current results of the lookup, to retract them")
	kept.Bound = n.Recall.Rows
	out.Keeps, out.Extent = []plan.Retention{kept}, n.Recall.Rows
	return out, in[0].AppendOnly()
}

func recalledRows(n *operator.Node) *rowstore.Rows {
	return rowstore.NewColumnar(n.In[0].Columns.Fields(), 1)
}

// Tables implements Kind.
func (RecallKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	t := operator.TableOf(n, string(plan.KindRecall), "", "results")
	t.Columns = append(operator.ColumnsOf([]arrow.Field{countField()}), recalledRows(n).Columns()...)
	return []*pb.Table{t}, nil
}

// View implements Kind.
func (RecallKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if t.Kind != string(plan.KindRecall) {
		return nil, operator.UnknownTable(n, t)
	}
	return rowstore.ViewRows(t, 1, false)
}

// Open implements Kind.
func (RecallKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	spec, names := n.Spec.Recall, n.In[0].Names()
	r := &recall{
		keys:     lane.Store.Keys(),
		rows:     recalledRows(n),
		out:      rowstore.NewChangeBuilder(n.Out),
		change:   slices.Index(names, spec.Change),
		time:     slices.Index(names, spec.Time),
		position: slices.Index(names, spec.Position),
	}
	r.table = r.keys.Ordered(r.rows.Spec(n.Spec.Name, countField()))
	return r, nil
}

// recall is the operator of RecallKind. The suffix of a stored row is the time and the position of
// its insert, followed by a serial number. If a key has been inserted several times, a delete takes
// back the earliest insert.
type recall struct {
	operator.Forward
	keys  *objstate.Keys
	rows  *rowstore.Rows
	table *objstate.Ordered
	out   *rowstore.ChangeBuilder
	slots []uint32

	change, time, position int // columns of the input
}

// insertIDSize is the length of the part of a suffix that identifies an insert.
const insertIDSize = 16

// Batch implements Operator.
func (r *recall) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	r.slots = r.keys.Slots(b.Hashes, b.Keys, b.Sel, r.slots)
	r.rows.Bind(b.Cols)
	rows := operator.Selected(b, nil)
	isDelete := func(row int32) bool {
		return r.rows.Value(rowstore.Ref{At: uint32(row)}, r.change).S == connectors.OpDelete
	}
	var deleted []uint32
	for k, row := range rows {
		if isDelete(row) {
			deleted = append(deleted, r.slots[k])
		}
	}
	r.table.Prefetch(deleted, nil)
	for k, row := range rows {
		var err error
		if isDelete(row) {
			err = r.retract(r.slots[k], out)
		} else {
			err = r.insert(r.slots[k], b, row, out)
		}
		if err != nil {
			return err
		}
	}
	return r.out.Flush(out)
}

func (r *recall) insert(slot uint32, b *batch.Batch, row int32, out operator.Collector) error {
	var suffix [insertIDSize + 8]byte
	binary.BigEndian.PutUint64(suffix[:], uint64(batch.Int64s(b.Cols[r.time])[row]))
	binary.BigEndian.PutUint64(suffix[8:], uint64(batch.Int64s(b.Cols[r.position])[row]))
	binary.BigEndian.PutUint64(suffix[insertIDSize:], r.table.NextSerial())
	e, _ := r.table.Add(slot, suffix[:], 1)
	r.rows.PutRow(r.table.Cols, row, e)
	return r.emit(slot, e, 1, out)
}

// retract removes the results of a key's earliest insert. There are none if the lookup has failed
// for it.
func (r *recall) retract(slot uint32, out operator.Collector) error {
	c := r.table.First(slot)
	if !c.Valid() {
		return nil
	}
	id := bytes.Clone(r.table.Suffix(c.Row())[:insertIDSize])
	for ; c.Valid() && bytes.HasPrefix(r.table.Suffix(c.Row()), id); c.Next() {
		if err := r.emit(slot, c.Row(), -1, out); err != nil {
			return err
		}
		r.table.Delete(c.Row())
	}
	return nil
}

func (r *recall) emit(slot, e uint32, sign int8, out operator.Collector) error {
	r.rows.AppendRow(r.out.Builder, 0, r.table.Cols, e)
	return r.out.Add(sign, 0, r.keys.Hash(slot), r.keys.Key(slot), out)
}
