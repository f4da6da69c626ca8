package batch

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// CanConcat reports whether two batches have the same schema and the same kinds of row metadata.
func CanConcat(a, b *Batch) bool {
	if (a.Times == nil) != (b.Times == nil) || (a.Positions == nil) != (b.Positions == nil) {
		return false
	}
	return a.Schema == b.Schema || (a.Schema.Equal(b.Schema) && a.Schema.Metadata().Equal(b.Schema.Metadata()))
}

// Concat merges the selected rows of batches into one compact batch, and consumes them. The batches
// must have the same schema, and must have keys but no origin, as after an exchange.
func Concat(batches []*Batch) (*Batch, error) {
	if len(batches) == 1 {
		return Compact(batches[0]), nil
	}
	// Arrow concatenates whole arrays, so the selections must be applied first.
	parts := make([]*Batch, len(batches))
	n, keyBytes := 0, 0
	for i, b := range batches {
		parts[i] = Compact(b)
		n += parts[i].N
		keyBytes += len(parts[i].Keys.Bytes)
	}
	defer func() {
		for _, b := range parts {
			b.Release()
		}
	}()
	cols := make([]arrow.Array, len(parts[0].Cols))
	of := make([]arrow.Array, len(parts))
	for c := range cols {
		for i, b := range parts {
			of[i] = b.Cols[c]
		}
		var err error
		if cols[c], err = array.Concatenate(of, memory.DefaultAllocator); err != nil {
			for _, done := range cols[:c] {
				done.Release()
			}
			return nil, fmt.Errorf("join the values of column %q: %w", parts[0].Schema.Field(c).Name, err)
		}
	}
	out := New(parts[0].Schema, cols, n, nil)
	// Per-row metadata such as keys lives outside the columns, and must follow in the same order.
	out.Hashes = make([]uint64, 0, n)
	out.Keys.Offsets = make([]int32, 1, n+1)
	out.Keys.Bytes = make([]byte, 0, keyBytes)
	if parts[0].Times != nil {
		out.Times = make([]int64, 0, n)
	}
	for _, b := range parts {
		out.Rows.appendRows(&b.Rows, b.N)
	}
	return out, nil
}

// appendRows appends the metadata of the n keyed rows in o.
func (r *Rows) appendRows(o *Rows, n int) {
	if o.Signs != nil || r.Signs != nil {
		for len(r.Signs) < len(r.Hashes) {
			r.Signs = append(r.Signs, 1)
		}
		if o.Signs != nil {
			r.Signs = append(r.Signs, o.Signs...)
		} else {
			r.Signs = append(r.Signs, Inserts(n)...)
		}
	}
	if o.Places != nil || r.Places != nil {
		r.Places = append(r.Places, make([]*Place, len(r.Hashes)+n-len(r.Places))...)
		copy(r.Places[len(r.Hashes):], o.Places)
	}
	r.Times, r.Hashes = append(r.Times, o.Times...), append(r.Hashes, o.Hashes...)
	r.Positions = append(r.Positions, o.Positions...)
	first, at := o.Keys.Offsets[0], int32(len(r.Keys.Bytes))
	r.Keys.Bytes = append(r.Keys.Bytes, o.Keys.Bytes[first:o.Keys.Offsets[n]]...)
	for _, end := range o.Keys.Offsets[1 : n+1] {
		r.Keys.Offsets = append(r.Keys.Offsets, at+end-first)
	}
}
