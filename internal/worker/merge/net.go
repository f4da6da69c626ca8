package merge

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
)

// digest is a hash of a row's values, so that memory use does not depend on the width of the rows.
// Like the fingerprints of stored rows, it has 128 bits.
type digest = xxh3.Uint128

// Net reduces a log of changes to its net changes: an insert and a delete of equal rows cancel out.
// It is used like a Filter.
type Net struct {
	op      string
	digests []digest // by row
	deletes []bool   // by row
	scratch []byte
	fates
}

// NewNet returns a Net for rows whose column op is connectors.OpInsert or connectors.OpDelete.
// Records without that column stay as they are.
func NewNet(op string) *Net { return &Net{op: op} }

// Add records the rows of a record, which it does not retain. It never fails.
func (n *Net) Add(rec arrow.RecordBatch) error {
	op := columnOf(rec.Schema(), n.op)
	for row := range int(rec.NumRows()) {
		n.add(rec.Columns(), op, row)
	}
	return nil
}

func (n *Net) add(columns []arrow.Array, op, row int) {
	n.scratch = n.scratch[:0]
	for i, c := range columns {
		if i != op {
			n.scratch = appendValue(n.scratch, c, row)
		}
	}
	n.digests, n.deletes = append(n.digests, xxh3.Hash128(n.scratch)), append(n.deletes, isDelete(columns, op, row))
}

func isDelete(columns []arrow.Array, op, row int) bool {
	if op < 0 {
		return false
	}
	ops, ok := columns[op].(*array.String)
	return ok && ops.Value(row) == connectors.OpDelete
}

// resolve decides the fate of every row. Of equal rows, it keeps the first deletes or the last
// inserts, so that the delete of a key's old row still precedes the insert of its new row.
func (n *Net) resolve() {
	sums := map[digest]int{} // inserts minus deletes, of the rows that have a delete
	for row, d := range n.digests {
		if n.deletes[row] {
			sums[d]--
		}
	}
	for row, d := range n.digests {
		if _, deleted := sums[d]; deleted && !n.deletes[row] {
			sums[d]++
		}
	}
	n.changes = make([]change, len(n.digests)) // all dropped
	for row, d := range n.digests {
		if n.deletes[row] && sums[d] < 0 {
			sums[d]++
			n.changes[row] = other
		}
	}
	for row, d := range slices.Backward(n.digests) {
		switch sum, deleted := sums[d]; {
		case !deleted:
			n.changes[row] = other
		case sum > 0 && !n.deletes[row]:
			sums[d]--
			n.changes[row] = other
		}
	}
	n.digests, n.deletes, n.resolved = nil, nil, true
}

// Apply is like Filter.Apply.
func (n *Net) Apply(recs []arrow.RecordBatch) []arrow.RecordBatch {
	if !n.resolved {
		n.resolve()
	}
	return n.apply(recs)
}

// NetBatches returns the net changes of batches, without empty batches. op is the index of the column
// with the kind of change. It takes ownership of the batches, and the caller releases the result.
func NetBatches(batches []*batch.Batch, op int) (kept []*batch.Batch) {
	deletes := func(b *batch.Batch) bool {
		return slices.ContainsFunc(selection(b), func(row int32) bool { return isDelete(b.Cols, op, int(row)) })
	}
	if !slices.ContainsFunc(batches, deletes) {
		return batches
	}
	var n Net
	for _, b := range batches {
		for _, row := range selection(b) {
			n.add(b.Cols, op, int(row))
		}
	}
	n.resolve()
	for _, b := range batches {
		var rows []int32
		for i, row := range selection(b) {
			if n.changes[i] != dropped {
				rows = append(rows, row)
			}
		}
		n.changes = n.changes[b.Len():]
		switch len(rows) {
		case 0:
			b.Release()
		case b.Len():
			kept = append(kept, b)
		default:
			kept = append(kept, batch.Select(b, rows))
		}
	}
	return kept
}

// selection returns the indexes of a batch's rows.
func selection(b *batch.Batch) []int32 {
	if b.Sel != nil {
		return b.Sel
	}
	rows := make([]int32, b.N)
	for i := range rows {
		rows[i] = int32(i)
	}
	return rows
}

// appendValue appends an unambiguous encoding of a value. Unlike a key, it distinguishes values that
// are equal but are written differently, such as 0 and -0.
func appendValue(to []byte, values arrow.Array, row int) []byte {
	if values.IsNull(row) {
		return append(to, 0)
	}
	switch v := values.(type) {
	case *array.Dictionary:
		return appendValue(to, v.Dictionary(), v.GetValueIndex(row))
	case array.ExtensionArray:
		return appendValue(to, v.Storage(), row)
	case *array.String:
		return append(appendLength(to, v.ValueLen(row)), v.Value(row)...)
	case *array.Struct:
		to = append(to, 1)
		for i := range v.NumField() {
			to = appendValue(to, v.Field(i), row)
		}
		return to
	case array.ListLike: // also maps
		from, end := v.ValueOffsets(row)
		to = appendLength(to, int(end-from))
		for i := from; i < end; i++ {
			to = appendValue(to, v.ListValues(), int(i))
		}
		return to
	}
	if t, ok := values.DataType().(arrow.FixedWidthDataType); ok && t.BitWidth() >= 8 {
		data, width := values.Data(), t.BitWidth()/8
		return append(append(to, 1), data.Buffers()[1].Bytes()[(data.Offset()+row)*width:][:width]...)
	}
	text := values.ValueStr(row) // exact for the remaining types: booleans and binary strings
	return append(appendLength(to, len(text)), text...)
}

// appendLength starts a value of variable length. Its first byte is never that of a null.
func appendLength(to []byte, n int) []byte { return binary.AppendUvarint(to, uint64(n)+1) }
