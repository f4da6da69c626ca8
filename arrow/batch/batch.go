package batch

import (
	"slices"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/rowkey"
)

// Batch holds columns of equal length in Arrow layout, and the engine's data about their rows. Once
// a batch has been passed on, it must not change.
type Batch struct {
	Schema *arrow.Schema
	Cols   []arrow.Array
	N      int     // rows of each column
	Sel    []int32 // selected rows, ascending; nil selects all
	Rows           // of the N rows

	// Truncate is set on an empty batch that asks a normalize operator to retract some of its stored rows.
	// The operator replies once, with whether any may be left. The channel has room for the reply.
	Truncate chan<- bool

	refs    atomic.Int32
	release func()
	shared  bool         // see Shared
	size    atomic.Int64 // of the columns' values, plus one; 0: not known yet
}

// New returns a batch with one reference. The batch takes over the columns and releases them with
// its last reference. It then calls release, unless that is nil, to recycle the memory of Rows.
func New(schema *arrow.Schema, cols []arrow.Array, n int, release func()) *Batch {
	b := &Batch{Schema: schema, Cols: cols, N: n, release: release}
	b.refs.Store(1)
	return b
}

// Derive returns a batch of other columns for the rows of b, with the same selection. It consumes b
// and takes over the columns.
func Derive(b *Batch, schema *arrow.Schema, cols []arrow.Array) *Batch {
	d := New(schema, cols, b.N, b.Release)
	d.Sel, d.Rows, d.shared = b.Sel, b.Rows, b.shared
	return d
}

// Select returns the rows sel of b, which must ascend, or all rows if sel is nil. It consumes b.
func Select(b *Batch, sel []int32) *Batch {
	for _, c := range b.Cols {
		c.Retain()
	}
	d := Derive(b, b.Schema, b.Cols)
	d.Sel = sel
	d.size.Store(b.size.Load())
	return d
}

// Keyed returns the rows of b as they enter an exchange, where they get keys and lose their origin.
// It consumes b, which must be compact. Release is called, unless it is nil, to recycle the memory of the keys and hashes.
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

// Retracts reports whether some of the selected rows are retractions.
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

// Pooled reports whether the memory of the columns is recycled after the last reference is
// released. The columns must then not be used any longer than the batch.
func (b *Batch) Pooled() bool { return b.shared }
