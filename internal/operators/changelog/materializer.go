package changelog

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// duplicatesColumn holds the rows of a key besides the one that the sink has, or null. The manifest
// does not describe it, because only a checkpoint inside a source transaction can have such rows.
var duplicatesColumn = arrow.Field{Name: ":duplicates", Type: types.Binary, Nullable: true}

const duplicatesAt = 1 // its index

var errDuplicateKey = sqlstate.UniqueViolation.Errorf(
	"the result has several rows with the same key, of which its sink could keep only one")

// materializer is the resultWriter of a result whose key may not identify its rows. A transaction
// that adds a person's new address and then retires the old one leaves two rows for a while. The
// sink keeps the first, and the other waits here as a failure until either is retracted. A failure
// that outlasts its transaction stops the job. Without operator.Lane.KeepsDuplicates, the second
// row does so at once.
type materializer struct {
	operator.Forward
	sink            string
	key             []string
	keepsDuplicates bool
	respells        bool // equal keys may be written differently; see upsertBuffer.respellsKey
	keys            *objstate.KeyRows
	rows            *rowstore.Rows
	codec           *rowstore.RowCodec
	out             *rowstore.ChangeBuilder
	sel             []int32
	slots           []uint32
}

func newMaterializer(n *operator.Node, lane operator.Lane) *materializer {
	fields := resultFields(n.In[0].Columns)
	m := &materializer{
		sink:            n.Spec.Name,
		key:             connectors.OfSink(n.Spec.Impl).Key,
		keepsDuplicates: lane.KeepsDuplicates,
		rows:            rowstore.NewPacked(fields, duplicatesAt+1),
		codec:           rowstore.NewRowCodec(fields),
		out:             rowstore.NewChangeBuilder(n.In[0]),
	}
	m.respells = slices.ContainsFunc(n.In[0].KeyFields(), func(f arrow.Field) bool { return types.HasSpellings(f.Type) })
	m.keys = lane.Store.KeyRows(m.rows.Spec(n.Spec.Name, presentColumn, duplicatesColumn))
	return m
}

// Batch implements Operator. b comes from an upsertBuffer, which sees only one checkpoint. A
// duplicate of an older key therefore arrives as an insert.
func (m *materializer) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	ops := b.Cols[len(b.Cols)-1].(*array.String)
	m.sel = operator.Selected(b, m.sel)
	m.slots = m.keys.Read(b.Hashes, b.Keys, b.Sel, m.slots)
	m.rows.Bind(b.Cols)
	for k, slot := range m.slots {
		op := ops.Value(int(m.sel[k]))
		switch hasDuplicates := m.hasDuplicates(slot, op); {
		case hasDuplicates && m.keepsDuplicates:
			return m.rewrite(b, k, out)
		case hasDuplicates:
			b.Release()
			return duplicateKey(m.sink, m.key, m.rows, rowstore.Ref{Cols: m.keys.Cols, At: slot})
		case op == connectors.OpDelete:
			m.keys.Delete(slot)
		default:
			m.put(k)
		}
	}
	m.keys.Write()
	b.Positions = nil
	return out.Emit(b)
}

// hasDuplicates reports whether a key has several rows before or after an operation.
func (m *materializer) hasDuplicates(slot uint32, op string) bool {
	return m.keys.Cols[duplicatesAt].Valid[slot] || (op == connectors.OpInsert && m.keys.Has(slot))
}

// put stores selected row k of the bound batch.
func (m *materializer) put(k int) {
	m.keys.Touch(m.slots[k])
	m.rows.Put(m.keys.Cols, m.sel[k:k+1], m.slots[k:k+1])
}

// rewrite continues Batch from selected row first, at which the sink's changes begin to differ from b.
func (m *materializer) rewrite(b *batch.Batch, first int, out operator.Collector) error {
	defer b.Release()
	if first > 0 {
		b.Retain()
		before := batch.Select(b, slices.Clone(m.sel[:first]))
		before.Positions = nil
		if err := out.Emit(before); err != nil {
			return err
		}
	}
	ops := b.Cols[len(b.Cols)-1].(*array.String)
	for k := first; k < len(m.slots); k++ {
		slot, op := m.slots[k], ops.Value(int(m.sel[k]))
		if m.hasDuplicates(slot, op) {
			if err := m.changeDuplicates(b, k, op, out); err != nil {
				return err
			}
			continue
		}
		m.put(k)
		m.emit(slot, op)
		if op == connectors.OpDelete {
			m.keys.Delete(slot)
		}
	}
	m.keys.Write()
	return m.out.Flush(out)
}

// changeDuplicates applies selected row k of b to a key that has, or is about to have, several rows.
func (m *materializer) changeDuplicates(b *batch.Batch, k int, op string, out operator.Collector) error {
	slot, row, column := m.slots[k], m.sel[k], &m.keys.Cols[duplicatesAt]
	published := m.rows.Take(m.keys.Cols, []uint32{slot})
	all := []rowstore.Encoded{m.codec.Encode(published, 0)}
	release(published)
	if column.Valid[slot] {
		all = append(all, m.codec.Split(column.Strings[slot])...)
	}
	was := all[0]
	if op != connectors.OpInsert {
		i := slices.IndexFunc(all, func(r rowstore.Encoded) bool { return r.Hash == uint64(b.Positions[row]) })
		if i < 0 {
			return fmt.Errorf("a retraction matches none of the %d rows of its key", len(all))
		}
		all = slices.Delete(all, i, i+1)
	}
	if op != connectors.OpDelete {
		all = append(all, m.codec.Encode(b.Cols, row))
	}

	m.keys.Touch(slot)
	column.Strings[slot], column.Valid[slot] = m.codec.Join(all[1:]), len(all) > 1
	if all[0] != was {
		change := connectors.OpUpdate
		if m.respells {
			m.emit(slot, connectors.OpDelete)
			change = connectors.OpInsert
		}
		now := m.codec.Decode(all[0])
		m.rows.Bind(now)
		m.rows.PutRow(m.keys.Cols, 0, slot)
		m.rows.Bind(b.Cols)
		release(now)
		m.emit(slot, change)
	}
	switch op {
	case connectors.OpInsert:
		return operator.FailKey(b, row, 1, errDuplicateKey, out)
	case connectors.OpDelete:
		return operator.FailKey(b, row, -1, errDuplicateKey, out)
	}
	return nil
}

// emit adds the stored row of a key to the output.
func (m *materializer) emit(slot uint32, op string) {
	m.rows.AppendRow(m.out.Builder, 0, m.keys.Cols, slot)
	m.out.AppendString(len(m.rows.Fields), op)
	m.out.AddMetadata(1, 0, m.keys.Hash(slot), m.keys.Key(slot))
}

func release(columns []arrow.Array) {
	for _, c := range columns {
		c.Release()
	}
}
