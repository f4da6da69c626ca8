package index

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

var errDuplicate = sqlstate.UniqueViolation.Errorf("duplicate key value violates a unique index")

// UniqueKind counts the rows of each key. Every row after the first is a failure, but is passed on
// all the same, because an index must have all rows of its view.
type UniqueKind struct{}

// Bind implements operator.Kind.
func (UniqueKind) Bind(_ *plan.Node, in []operator.RowType) (operator.RowType, error) {
	kept := plan.Retention{Rows: "a count for each key of a unique index", Bound: in[0].Size()}
	return operator.RowType{Columns: in[0].Columns, Traits: in[0].Traits, Reads: [][]string{in[0].Names()},
		Passes: true, Keeps: []plan.Retention{kept}}, nil
}

// countColumn is nullable, because a key whose values are all null counts as deleted.
var countColumn = arrow.Field{Name: operator.CopiesColumn.Name, Type: operator.CopiesColumn.Type, Nullable: true}

// Tables implements operator.Kind.
func (UniqueKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	t := operator.TableOf(n, string(plan.KindUnique), "", "keys")
	t.Columns = operator.ColumnsOf([]arrow.Field{countColumn})
	return []*pb.Table{t}, nil
}

// Open implements operator.Kind.
func (UniqueKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	u := &uniqueCheck{keys: lane.Store.Keys()}
	u.keys.Values(objstate.Spec{Name: n.Spec.Name, Schema: segment.Schema{countColumn}})
	for _, name := range n.In[0].Key {
		u.columns = append(u.columns, n.In[0].Columns.FieldIndices(name)[0])
	}
	return u, nil
}

// View implements operator.Kind.
func (UniqueKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if t.Kind != string(plan.KindUnique) {
		return nil, operator.UnknownTable(n, t)
	}
	return rowstore.ViewRows(t, 1, false)
}

// uniqueCheck is the operator of UniqueKind.
type uniqueCheck struct {
	operator.Forward
	keys    *objstate.Keys
	columns []int // of the key

	sel   []int32
	slots []uint32
}

// Batch implements operator.Operator. It applies the retractions first, so that an update rarely
// causes a failure that must cancel out.
func (u *uniqueCheck) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	u.sel = operator.Selected(b, u.sel)
	u.slots = u.keys.Slots(b.Hashes, b.Keys, b.Sel, u.slots)
	for _, sign := range [...]int64{-1, 1} {
		for k, row := range u.sel {
			if operator.SignAt(b.Signs, row) != sign || u.hasNull(b, row) || !u.add(u.slots[k], sign) {
				continue
			}
			if err := operator.FailKey(b, row, int8(sign), errDuplicate, out); err != nil {
				b.Release()
				return err
			}
		}
	}
	return out.Emit(b)
}

// hasNull reports whether the key of a row contains a null, and so differs from all others.
func (u *uniqueCheck) hasNull(b *batch.Batch, row int32) bool {
	for _, i := range u.columns {
		if column := b.Cols[i]; column.IsNull(int(row)) || column.NullN() == column.Len() {
			return true
		}
	}
	return false
}

// add changes the count of a key, and reports whether that adds or removes a duplicate.
func (u *uniqueCheck) add(slot uint32, sign int64) bool {
	counts := &u.keys.Cols[0]
	var before int64
	if counts.Valid[slot] {
		before = counts.Ints[slot]
	}
	after := before + sign
	if after == 0 {
		u.keys.Delete(slot)
	} else {
		u.keys.TouchOne(slot)
		counts.Ints[slot], counts.Valid[slot] = after, true
	}
	return max(before, after) > 1
}
