package join

import (
	"context"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// keyedFinder asks a table for the keys of each batch.
type keyedFinder struct {
	table       connectors.KeyedTable
	key, schema *arrow.Schema
	outside     outside

	number map[string]int32 // of each distinct key in the batch
	rows   []int32          // by number: the first row that has the key
	first  []int32          // by number: the first row that was found
}

func (f *keyedFinder) Find(l *lookup, b *batch.Batch, out operator.Collector) (*foundRows, error) {
	f.number, f.rows, f.first = map[string]int32{}, f.rows[:0], f.first[:0]
	for _, i := range l.asks {
		key := l.keys.At(int(i))
		n, ok := f.number[string(key)]
		if !ok {
			n = int32(len(f.rows))
			f.number[string(key)], f.rows, f.first = n, append(f.rows, i), append(f.first, noRow)
		}
		l.heads[i] = n
	}
	found, err := f.ask(l, b)
	if err != nil {
		return nil, err
	}
	t := &foundRows{next: make([]int32, len(found.Of))}
	for r := len(found.Of) - 1; r >= 0; r-- {
		n := found.Of[r]
		t.next[r], f.first[n] = f.first[n], int32(r)
	}
	asks := l.asks[:0]
	for _, i := range l.asks {
		if reason, bad := found.Bad[l.heads[i]]; bad {
			l.heads[i], l.matched[i] = noRow, true
			if err := out.Dead(b, int(i), reason); err != nil {
				return nil, err
			}
			continue
		}
		l.heads[i] = f.first[l.heads[i]]
		asks = append(asks, i)
	}
	l.asks = asks
	t.cols, err = columnsOfTable(f.schema, found.Rows)
	return t, err
}

// ask asks the table for all distinct keys.
func (f *keyedFinder) ask(l *lookup, b *batch.Batch) (found connectors.Found, err error) {
	if len(f.rows) == 0 {
		return found, nil
	}
	cols := make([]arrow.Array, len(l.key))
	for i, c := range l.key {
		cols[i] = batch.Take(b.Cols[c], f.rows)
		defer cols[i].Release()
	}
	keys := array.NewRecordBatch(f.key, cols, int64(len(f.rows)))
	defer keys.Release()
	err = f.outside(func(ctx context.Context, env connectors.Env) error {
		found, err = f.table.Find(ctx, env, keys, f.schema)
		return err
	})
	if err != nil {
		return found, fmt.Errorf("look up %d keys: %w", len(f.rows), err)
	}
	n := int64(0)
	if found.Rows != nil {
		defer found.Rows.Release()
		found.Rows, err = batch.Normalize(found.Rows)
		if err != nil {
			return found, err
		}
		n = found.Rows.NumRows()
	}
	if n != int64(len(found.Of)) {
		err = base.WithKind(base.Invalid, fmt.Errorf("the table returned %d rows, but the keys of %d", n, len(found.Of)))
	}
	for _, k := range found.Of {
		if k < 0 || int(k) >= len(f.rows) {
			return found, base.WithKind(base.Invalid, fmt.Errorf("the table returned a row of key %d of %d", k, len(f.rows)))
		}
	}
	return found, err
}

// columnsOfTable returns the columns of some rows of a table with a row of nulls behind them. It takes over
// a reference of rec, which may be nil.
func columnsOfTable(schema *arrow.Schema, rec arrow.RecordBatch) ([]arrow.Array, error) {
	if rec != nil {
		defer rec.Release()
		if rec.NumCols() != int64(schema.NumFields()) {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("the table returned %d columns, not %d", rec.NumCols(),
				schema.NumFields()))
		}
	}
	out := make([]arrow.Array, schema.NumFields())
	for i, f := range schema.Fields() {
		null := array.MakeArrayOfNull(memory.DefaultAllocator, f.Type, 1)
		if rec == nil {
			out[i] = null
			continue
		}
		if got := rec.Column(i).DataType(); !arrow.TypeEqual(got, f.Type) {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("the table returned column %q of type %s, but had declared %s",
				f.Name, got, f.Type))
		}
		var err error
		out[i], err = array.Concatenate([]arrow.Array{rec.Column(i), null}, memory.DefaultAllocator)
		null.Release()
		if err != nil {
			return nil, fmt.Errorf("column %q of the table: %w", f.Name, err)
		}
	}
	return out, nil
}
