package postgres

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
)

// Two kinds of tables need a ledger of the rows that the reader has returned:
//
//	a mirrored table without a key    to give its rows the key connectors.RowID
//	a partitioned table               to find the keys within the bounds of a partition; see bounds.go
//
// The ledger sees each chunk just before it is delivered, whether its rows come from the log or a copy.

// numbersRows reports whether the source gives a table the column connectors.RowID. A query needs no key, and
// must not see a column that the table lacks.
func (s Source) numbersRows(c *catalog) bool {
	return s.takesUpserts() && !s.isOnDemand() && len(c.Key) == 0
}

// withRowID returns the fields and the key that a mirror's source declares for a table without a key.
func withRowID(fields []arrow.Field) ([]arrow.Field, []string) {
	id := arrow.Field{Name: connectors.RowID, Type: types.Int64, Nullable: true}
	return append(slices.Clip(fields), id), []string{connectors.RowID}
}

// withoutRowID returns a table as the server has it, and reports whether that lacks a column of the job's.
func withoutRowID(table connectors.CapturedTable) (connectors.CapturedTable, bool) {
	fields := table.Schema.Fields()
	_, isReal := connectors.IdentityOf(table.Described).IDOf(connectors.RowID)
	if isReal || len(fields) == 0 || fields[len(fields)-1].Name != connectors.RowID {
		return table, false
	}
	table.Schema, table.Key = arrow.NewSchema(fields[:len(fields)-1], nil), nil
	if d := table.Described; d != nil {
		isID := func(f arrow.Field) bool { return f.Name == connectors.RowID }
		table.Described = arrow.NewSchema(slices.DeleteFunc(d.Fields(), isID), new(d.Metadata()))
	}
	return table, true
}

// newLedger returns nil if the table needs none.
func (t *capture) newLedger() *ledger.Ledger {
	table := &ledger.Table{Multiset: t.numbered != nil, Key: indicesOf(t.at.Table.Key, t.columns)}
	if !table.Multiset && t.at.Table.PartitionedBy == "" {
		return nil
	}
	for c, name := range t.columns {
		table.Columns = append(table.Columns, ledger.Column{Name: name, Stored: slices.Contains(table.Key, c)})
	}
	l := &ledger.Ledger{State: t.State, Tables: []*ledger.Table{table}, Progress: &t.at.Ledger}
	l.Init()
	return l
}

// toLedger and fromLedger convert a value. Only the field for the layout of its type is set.
func toLedger(v *vector.Vector, i int) ledger.Value {
	if v.IsNull(i) {
		return ledger.Value{Null: true}
	}
	value := v.Value(i)
	if v.Layout == types.Decimal {
		return ledger.Value{Text: types.Format(v.Type, value)}
	}
	return ledger.Value{Number: uint64(value.Int) | math.Float64bits(value.Float), Text: value.Bytes}
}

func fromLedger(t arrow.DataType, v ledger.Value) types.Value {
	if types.LayoutOf(t) == types.Decimal {
		value, _ := types.Parse(t, v.Text) // toLedger has written it
		return value
	}
	return types.Value{Int: int64(v.Number), Float: math.Float64frombits(v.Number), Bytes: v.Text}
}

// track applies a chunk to the table's ledger. If the table has no key, it adds connectors.RowID to the rows.
func (t *capture) track(ctx context.Context, c *connectors.Chunk) error {
	if c.Rows == nil {
		return nil
	}
	ids := make([]int64, c.Rows.NumRows())
	if c.Changes.Len() > 0 && c.Changes.Ops[0] == connectors.OpTruncate {
		if t.State != nil {
			t.State.Clear()
		}
	} else if t.ledger != nil {
		if err := t.applyToLedger(ctx, c, ids); err != nil {
			return err
		}
	}
	t.addRowIDs(c, ids)
	return nil
}

// applyToLedger sets the id of each row, if the table has no key.
func (t *capture) applyToLedger(ctx context.Context, c *connectors.Chunk, ids []int64) error {
	table := t.ledger.Tables[0]
	changes := make([]ledger.Change, len(ids))
	values := make([]ledger.Value, len(ids)*len(t.columns))
	for column, a := range c.Rows.Columns() {
		if !table.Multiset && !table.Columns[column].Stored {
			continue
		}
		v := vector.Of(a)
		for i := range ids {
			values[i*len(t.columns)+column] = toLedger(&v, i)
		}
	}
	for i, op := range c.Changes.Ops {
		row := values[i*len(t.columns):][:len(t.columns)]
		if op == connectors.OpDelete {
			changes[i].Before = row
		} else {
			changes[i].After = row
		}
	}
	if err := t.ledger.Prefetch(ctx, changes); err != nil {
		return err
	}
	for i, change := range changes {
		t.ledger.Emit = func(e ledger.Emitted) { ids[i] = e.ID }
		if err := t.ledger.Apply(ctx, change); errors.Is(err, ledger.ErrMissing) {
			t.lacksRow = true // no row has the id 0, so this delete has no effect
		} else if err != nil {
			return err
		}
	}
	return nil
}

// addRowIDs gives the rows of a chunk the schema of the job, if that has connectors.RowID.
func (t *capture) addRowIDs(c *connectors.Chunk, ids []int64) {
	if t.numbered == nil {
		return
	}
	b := batch.NewBuilder(arrow.NewSchema(t.numbered.Fields()[len(t.columns):], nil))
	for i, id := range ids {
		if c.Changes.Ops[i] == connectors.OpTruncate {
			b.AppendNull(0)
		} else {
			b.AppendInt(0, id)
		}
	}
	rows, column := c.Rows, b.Build()[0]
	c.Rows = array.NewRecordBatch(t.numbered, append(slices.Clip(rows.Columns()), column), rows.NumRows())
	rows.Release()
	column.Release()
}
