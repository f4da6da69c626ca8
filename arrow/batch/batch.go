package batch

import (
	"slices"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// Batch holds Arrow columns of equal length, a selection vector and per-row metadata. A batch is
// immutable once it has been passed downstream.
type Batch struct {
	Schema *arrow.Schema
	Cols   []arrow.Array
	N      int     // length of each column
	Sel    []int32 // selected rows, ascending; nil selects all
	Rows           // metadata for all N rows

	// Truncate is set on an empty batch that asks a normalize operator to retract some of its
	// stored rows. The operator replies once, with true if rows may remain. The channel is
	// buffered.
	Truncate chan<- bool
	// TruncateAt is the encoded version of a truncate event. It is set in the first step, and only
	// there. For a captured table, it holds the commit time instead, which only a history needs.
	TruncateAt []byte
	// Invalid is set only by a normalize operator or its backfill, on a batch of one row. The engine checks it before
	// it passes the batch to a consumer, so derived batches lack it.
	Invalid []Invalid

	refs    atomic.Int32
	release func()
	pooled  bool         // see Pooled
	size    atomic.Int64 // cached size of the columns plus one; 0 if not computed
}

// New returns a batch with one reference, which takes ownership of cols. When the last reference is
// released, the batch releases the columns and calls release, if that is not nil.
func New(schema *arrow.Schema, cols []arrow.Array, n int, release func()) *Batch {
	b := &Batch{Schema: schema, Cols: cols, N: n, release: release}
	b.refs.Store(1)
	return b
}

// Derive returns a batch with new columns, and the selection and row metadata of b. It consumes b
// and takes ownership of cols.
func Derive(b *Batch, schema *arrow.Schema, cols []arrow.Array) *Batch {
	d := New(schema, cols, b.N, b.Release)
	d.Sel, d.Rows, d.pooled = b.Sel, b.Rows, b.pooled
	return d
}

// Select replaces the selection of b with sel, which must be ascending or nil. It consumes b.
func Select(b *Batch, sel []int32) *Batch {
	for _, c := range b.Cols {
		c.Retain()
	}
	d := Derive(b, b.Schema, b.Cols)
	d.Sel = sel
	d.size.Store(b.size.Load())
	return d
}

// Keyed attaches keys to a compact batch that enters an exchange, and drops its origin. It consumes
// b. If release is not nil, it is called when keys and hashes may be reused.
func Keyed(b *Batch, keys rowkey.Column, hashes []uint64, release func()) *Batch {
	d := Select(b, nil)
	d.Keys, d.Hashes, d.Origin = keys, hashes, Origin{}
	if release != nil {
		d.release = func() {
			b.Release()
			release()
		}
	}
	return d
}

// Len returns the number of selected rows.
func (b *Batch) Len() int {
	if b.Sel != nil {
		return len(b.Sel)
	}
	return b.N
}

// Retracts reports whether any selected row is a retraction.
func (b *Batch) Retracts() bool {
	if b.Signs == nil || b.Sel == nil {
		return slices.Contains(b.Signs, -1)
	}
	return slices.ContainsFunc(b.Sel, func(i int32) bool { return b.Signs[i] < 0 })
}

// Retain adds a reference.
func (b *Batch) Retain() { b.refs.Add(1) }

// Release drops a reference.
func (b *Batch) Release() {
	switch n := b.refs.Add(-1); {
	case n > 0:
		return
	case n < 0:
		panic("batch: released more often than retained")
	}
	for _, c := range b.Cols {
		c.Release()
	}
	if b.release != nil {
		b.release()
	}
}

// Pooled reports whether the column buffers are reused after the batch is released. If so,
// retaining a column does not keep its values valid.
func (b *Batch) Pooled() bool { return b.pooled }

// Unusable returns the first of b.Invalid that concerns a consumer of the given columns, or nil.
func (b *Batch) Unusable(columns []string) *Invalid {
	used := func(column string) bool { return slices.Contains(columns, column) }
	for i, v := range b.Invalid {
		if len(v.Columns) == 0 || slices.ContainsFunc(v.Columns, used) {
			return &b.Invalid[i]
		}
	}
	return nil
}
