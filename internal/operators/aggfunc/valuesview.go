package aggfunc

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// seenValues shows the values of each key that aggregates need besides their accumulators.
type seenValues struct {
	decoder *rowkey.Decoder // of suffixes
	fields  int             // that a suffix has
	counted bool            // the first stored column is the number of rows
	changes int             // the column with runs of integers; 0: there is none
}

// ViewValues returns the view of a table that aggregates.ValueTables describes.
func ViewValues(t *operator.StoredTable) (*operator.View, error) {
	of := t.Columns[0].Aggregate
	fields, err := rankedBy(of)
	if t.Kind == DistinctTable {
		fields, err = aggregatedFields(of.GetColumn(), of.GetType())
	}
	if err != nil {
		return nil, err
	}
	d, err := rowkey.NewDecoder(fields)
	if err != nil {
		return nil, err
	}
	v := &operator.View{Values: fields}
	if t.Schema[0].Name == seenColumn && integerCode(fields[0].Type) != nil && t.ColumnIndex(changesColumn) < 0 {
		t.Schema = append(slices.Clone(t.Schema), changesField)
		v.Stored = t.Schema
	}
	k := seenValues{
		decoder: d,
		fields:  len(fields),
		counted: t.Schema[0].Name != seenColumn,
		changes: max(0, t.ColumnIndex(changesColumn)),
	}
	v.Rows = k
	if k.counted {
		v.Values = append(v.Values, arrow.Field{Name: RowsColumn, Type: types.Int64})
	}
	return v, nil
}

// rankedBy returns the fields of the keys that encode the values of an aggregate.
func rankedBy(of *pb.Aggregate) ([]arrow.Field, error) {
	columns := []string{of.GetColumn(), of.GetType()}
	if of.GetBy() != "" {
		columns = []string{of.GetBy(), of.GetByType(), of.GetColumn(), of.GetType()}
	}
	fields, err := aggregatedFields(columns...)
	f := plan.AggFunc(of.GetFunction())
	return rowstore.KeyFields(f == plan.FirstAgg || f == plan.LastAgg, fields...), err
}

// aggregatedFields returns columns, given their names and types in turn.
func aggregatedFields(columns ...string) (out []arrow.Field, err error) {
	for i := 0; i < len(columns); i += 2 {
		t, err := types.FromArrowName(columns[i+1])
		if err != nil {
			return nil, err
		}
		out = append(out, arrow.Field{Name: columns[i], Type: t, Nullable: true})
	}
	return out, nil
}

// ExpiredBefore implements RowView.
func (k seenValues) ExpiredBefore(operator.Instant) base.Time { return base.NoTime }

// Suffix implements RowView.
func (k seenValues) Suffix(any) []byte { return nil }

// Live implements RowView.
func (k seenValues) Live([]byte, *segment.Rows, int, operator.Instant) bool { return true }

// run returns the run in a row, or nil if the row has a single value.
func (k seenValues) run(rows *segment.Rows, i int) run {
	if k.changes == 0 || operator.IsNull(&rows.Cols[k.changes], i) {
		return nil
	}
	c := &rows.Cols[k.changes]
	return run(c.Bytes[c.Offsets[i]:c.Offsets[i+1]])
}

// Len implements ListView.
func (k seenValues) Len(rows *segment.Rows, i int) int {
	r := k.run(rows, i)
	if r == nil {
		return 1
	}
	n := 0
	r.each(func(_ int64, _ uint64, known bool) {
		if !known {
			n++
		}
	})
	return n
}

// Show implements RowView. A value of a run is shown if it had not been seen before.
func (k seenValues) Show(b *batch.Builder, col int, suffix []byte, rows *segment.Rows, i int, _ operator.Instant) error {
	if r := k.run(rows, i); r != nil {
		r.each(func(v int64, _ uint64, known bool) {
			if !known {
				b.AppendInt(col, v)
			}
		})
		return nil
	}
	if err := k.decoder.AppendTo(suffix, &operator.KeyFields{Out: b, At: col}); err != nil {
		return err
	}
	if k.counted {
		b.AppendInt(col+k.fields, rows.Cols[0].Ints[i])
	}
	return nil
}
