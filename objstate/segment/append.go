package segment

import (
	"cmp"
)

// Append appends row i of r. Keys must be strictly ascending, which is not checked. Options.Bounds
// has no effect on appended rows; see EndBlock.
func (w *Writer) Append(r *Rows, i int) error { return w.AppendRows(r, i, i+1) }

// AppendRows is Append for rows [from,to).
func (w *Writer) AppendRows(r *Rows, from, to int) error {
	if w.pending == nil {
		w.pending = newLike(w.schema, r)
	}
	for from < to {
		if w.left == 0 {
			w.left = w.rowsLeft(r)
		}
		n := min(w.left, to-from)
		if n == 1 {
			w.pending.Append(r, from)
		} else {
			w.pending.AppendRows(r, from, from+n)
		}
		from += n
		if w.left -= n; w.left > 0 {
			continue
		}
		if w.left = w.rowsLeft(r); w.left > 0 {
			continue
		}
		if err := w.flush(); err != nil {
			return err
		}
	}
	return nil
}

// newLike returns empty rows for a schema, which are packed if r is.
func newLike(schema Schema, r *Rows) *Rows {
	if r.Packing == nil {
		return New(schema)
	}
	rows := New(schema[:len(r.Cols)-1])
	rows.Cols, rows.Packing = append(rows.Cols, Column{Offsets: []uint32{0}}), r.Packing
	return rows
}

// EndBlock makes the next appended row start a new block.
func (w *Writer) EndBlock() error { return w.flush() }

// rowsLeft estimates, from the average row size of r, how many rows can be appended before the
// pending block must be measured again. It returns 0 if the block is full.
func (w *Writer) rowsLeft(r *Rows) int {
	if w.o.BlockRows > 0 {
		return max(0, w.o.BlockRows-w.pending.Len())
	}
	left := w.blockBytes(r) - w.pending.Bytes()
	if left <= 0 {
		return 0
	}
	each := max(1, r.Bytes()/int64(max(1, r.Len())))
	return max(0, min(int((left+each-1)/each), minBlockRows, maxBlockRows-w.pending.Len()))
}

// blockBytes returns the target size of a block with rows like those of r.
func (w *Writer) blockBytes(r *Rows) int64 {
	least := min(minRowsBytes, minBlockRows*r.Bytes()/int64(max(1, r.Len())))
	return cmp.Or(int64(w.o.BlockBytes), max(defaultBlockBytes, least))
}

func (w *Writer) flush() error {
	if w.pending == nil || w.pending.Len() == 0 {
		return nil
	}
	err := w.block(w.pending, nil, keyList{w.pending.KeyOffsets, w.pending.KeyBytes})
	w.addHashesOf(w.pending)
	w.pending.Reset()
	w.left = 0
	return err
}

// AppendRun appends the rows of a run. If the run is an entire compatible block, it copies the
// encoded bytes instead of compressing them again.
func (w *Writer) AppendRun(x Run) error {
	if !w.canCopy(x) {
		return w.AppendRows(x.Rows, x.From, x.To)
	}
	if w.pending != nil && w.pending.Len() > 0 {
		if w.pending.Bytes() < w.blockBytes(x.Rows)/2 { // merge, to avoid writing a tiny block
			w.pending.AppendRows(x.Rows, x.From, x.To)
			return w.flush()
		}
		if err := w.flush(); err != nil {
			return err
		}
	}
	stored, b := x.whole.stored, x.whole.at
	b.Offset = int64(len(w.dst) - w.base)
	w.dst = append(w.dst, stored...)
	w.addBlock(b, x.Rows.Key(x.From), x.Rows.Key(x.To-1))
	w.addHashesOf(x.Rows)
	for i := range x.Rows.Len() {
		if x.Rows.retracts(i) {
			w.retractions++
		}
	}
	return nil
}

// canCopy reports whether a run's block can be copied verbatim. It must have the writer's schema
// and key width, a size close to BlockBytes, and 8-byte alignment.
func (w *Writer) canCopy(x Run) bool {
	if x.whole == nil || w.o.BlockRows > 0 {
		return false
	}
	from, stored := x.whole.r, x.whole.stored
	if from.keyWidth != w.keyWidth || !sameColumns(from.schema, w.schema) {
		return false
	}
	if w.Len()%8 != 0 || len(stored)%8 != 0 {
		return false
	}
	n, target := x.Rows.Bytes(), w.blockBytes(x.Rows)
	return n >= target/2 && n <= 2*target
}

func (w *Writer) addHashesOf(r *Rows) {
	for i := range r.Len() {
		if h := hash32(r.Key(i)); len(w.hashes) == 0 || h != w.hashes[len(w.hashes)-1] {
			w.hashes = append(w.hashes, h)
		}
	}
}

// Reserve reserves memory for n more bytes.
func (w *Writer) Reserve(n int) { w.dst = reserve(w.dst, n) }
