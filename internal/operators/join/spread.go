package join

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// If most rows of a batch match one row each, their pairs are a selection of that batch: its columns, event times and
// keys need no copies, and only the values of the stored rows are added. This is how facts usually meet their
// dimension.

// canSpread reports whether spread supports the columns that do not come from the batch, for batches of an input.
// These have to be numbers of 64 bits.
func (p *pairColumns) canSpread(in int) bool {
	for i, s := range p.from {
		if s.side == in {
			continue
		}
		switch p.schema.Field(i).Type.ID() {
		case arrow.INT64, arrow.UINT64, arrow.TIMESTAMP, arrow.FLOAT64:
		default:
			return false
		}
		if s.side == windowBound {
			return false
		}
	}
	return true
}

// along reports whether pairs are a selection of at least half of the batch's rows.
func (j *join) along(pairs []pair) bool {
	if 2*len(pairs) < j.b.N {
		return false
	}
	last := int32(-1)
	for i := range pairs {
		if pairs[i].row <= last || pairs[i].stored == objstate.NoSlot {
			return false
		}
		last = pairs[i].row
	}
	return true
}

// spread returns the columns for pairs that are a selection of the batch's rows. The other rows have any values.
func (p *pairColumns) spread(j *join, pairs []pair) []arrow.Array {
	cols := make([]arrow.Array, len(p.from))
	for i, s := range p.from {
		if s.side == j.in {
			cols[i] = j.b.Cols[s.column]
			cols[i].Retain()
			cols[i] = operator.Plain(cols[i])
			continue
		}
		c, t := j.storedColumn(s), p.schema.Field(i).Type
		if c.Floats != nil {
			cols[i] = spreadColumn(t, c.Floats, c.Valid, j.b.N, pairs)
		} else {
			cols[i] = spreadColumn(t, c.Ints, c.Valid, j.b.N, pairs)
		}
	}
	return cols
}

// spreadColumn returns a column of n rows with the stored values of pairs.
func spreadColumn[T int64 | float64](t arrow.DataType, values []T, valid []bool, n int, pairs []pair) arrow.Array {
	out := make([]T, n)
	for i := range pairs {
		out[pairs[i].row] = values[pairs[i].stored]
	}
	var null *memory.Buffer
	nulls := 0
	if valid != nil {
		for i := range pairs {
			if valid[pairs[i].stored] {
				continue
			}
			if null == nil {
				null = memory.NewBufferBytes(make([]byte, (n+7)/8))
				bitutil.SetBitsTo(null.Bytes(), 0, int64(n), true)
			}
			bitutil.ClearBit(null.Bytes(), int(pairs[i].row))
			nulls++
		}
	}
	d := array.NewData(t, n, []*memory.Buffer{null, memory.NewBufferBytes(arrow.GetBytes(out))}, nil, nulls, 0)
	defer d.Release()
	return array.MakeFromData(d)
}

// rowsAlong returns the data about pairs that are a selection of the batch's rows, and that selection.
func (j *join) rowsAlong(pairs []pair) (rows batch.Rows, sel []int32) {
	sel, rows = make([]int32, len(pairs)), j.b.Rows
	for i := range pairs {
		sel[i] = pairs[i].row
	}
	switch {
	case !j.timed:
		rows.Times = nil
	case !j.sides[j.in].latest:
		rows.Times = make([]int64, j.b.N)
		for i := range pairs {
			rows.Times[pairs[i].row] = pairs[i].time
		}
	}
	return rows, sel
}
