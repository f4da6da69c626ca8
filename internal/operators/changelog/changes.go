package changelog

import (
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
)

// changes turns a changelog into an append-only log by adding an operation column. An insert and a
// retraction of the same row cancel out if they share a batch.
type changes struct {
	operator.Forward
	out     *arrow.Schema
	rows    *rowstore.Rows // only compares rows
	inserts arrow.Array    // a constant column that is reused for insert-only batches
	net     consolidator
}

func newChanges(in, out *arrow.Schema) *changes {
	return &changes{out: out, rows: rowstore.NewColumnar(in.Fields(), 0)}
}

// Batch implements Operator.
func (c *changes) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	sel, op := b.Sel, arrow.Array(nil)
	if b.Retracts() {
		c.rows.Bind(b.Cols)
		sel = c.net.consolidate(c.rows, b)
		op = opsOf(b.Signs)
	} else {
		if c.inserts == nil || c.inserts.Len() < b.N {
			c.inserts = opsOf(batch.Inserts(2 * b.N)) // a lookup has only one row, but a job's batches vary
		}
		op = array.NewSlice(c.inserts, 0, int64(b.N))
	}
	if sel != nil && len(sel) == 0 {
		op.Release()
		b.Release()
		return nil
	}
	cols := make([]arrow.Array, 0, len(b.Cols)+1)
	for _, col := range b.Cols {
		col.Retain()
		cols = append(cols, col)
	}
	cols = append(cols, op)
	d := batch.Derive(b, batch.SchemaOf(c.out, cols), cols)
	d.Sel, d.Signs = sel, nil
	return out.Emit(d)
}

// opsOf returns the kind of change for each sign.
func opsOf(signs []int8) arrow.Array {
	b := array.NewStringBuilder(memory.DefaultAllocator)
	defer b.Release()
	b.Reserve(len(signs))
	b.ReserveData(len(signs) * len(connectors.OpInsert))
	for _, sign := range signs {
		if sign < 0 {
			b.Append(connectors.OpDelete)
		} else {
			b.Append(connectors.OpInsert)
		}
	}
	return b.NewArray()
}

// consolidator cancels inserts against retractions of equal rows within a batch.
type consolidator struct {
	sel     []int32
	hashes  []uint64
	table   []int32 // linear-probing hash table of group index plus one; 0 is empty
	rows    []int32 // by group of equal rows: a representative row
	weights []int32 // by group: the sum of the signs
	number  []int32 // by selected row: its group
}

// consolidate returns the surviving rows of b in their original order. The columns of b must be
// bound to rows.
func (r *consolidator) consolidate(rows *rowstore.Rows, b *batch.Batch) []int32 {
	r.sel = operator.Selected(b, r.sel)
	r.hashes = rows.Hashes(r.sel, r.hashes)
	size := 1 << bits.Len(uint(2*len(r.sel)))
	r.table = slices.Grow(r.table[:0], size)[:size]
	clear(r.table)
	r.rows, r.weights, r.number = r.rows[:0], r.weights[:0], r.number[:0]
	// Group equal rows and sum their signs.
	for k, i := range r.sel {
		at := r.hashes[k] & uint64(size-1)
		for ; r.table[at] != 0; at = (at + 1) & uint64(size-1) {
			if rows.Equal(r.rows[r.table[at]-1], i) {
				break
			}
		}
		if r.table[at] == 0 {
			r.rows, r.weights = append(r.rows, i), append(r.weights, 0)
			r.table[at] = int32(len(r.rows))
		}
		n := r.table[at] - 1
		r.weights[n] += int32(b.Signs[i])
		r.number = append(r.number, n)
	}
	// Keep as many rows of each group as its weight, all with the weight's sign.
	out := make([]int32, 0, len(r.sel))
	for k, i := range r.sel {
		sum, sign := &r.weights[r.number[k]], int32(b.Signs[i])
		if *sum*sign > 0 {
			*sum -= sign
			out = append(out, i)
		}
	}
	return out
}
