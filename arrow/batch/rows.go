package batch

import (
	"encoding/binary"
	"slices"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// Rows is the per-row metadata of a batch. Share it as a whole or select from it with Take. Do not
// copy single fields: a copy without Signs turns retractions into inserts.
type Rows struct {
	Times []int64 // event times as base.Time; nil if the stream has none

	// Signs has +1 for an inserted row, and -1 for the retraction of an equal row that was inserted
	// earlier. It is nil if all rows are inserts, so append-only streams pay nothing for it.
	Signs []int8

	// Positions orders rows as they appear in the input: by source, split and row number. Rows with
	// equal positions, such as the elements of one list, arrive in order. It is nil unless an
	// operator downstream breaks ties by position.
	Positions []int64
	// Places says where the rows that may be late come from, because an exchange drops the Origin. The
	// elements of other rows are nil, and so is the slice in a batch without any such row.
	Places []*Place

	// The first exchange sets the keys and their hashes.
	Hashes []uint64      // xxh3-64 of the encoded keys; nil before the first exchange
	Keys   rowkey.Column // encoded keys, see package rowkey

	Origin // set in the source stage; empty after an exchange
}

// Position returns the position of row i, or 0 if the rows have none.
func (r *Rows) Position(i int) int64 {
	if r.Positions == nil {
		return 0
	}
	return r.Positions[i]
}

// Take returns the metadata of the rows idx, in that order. It may retain idx.
func (r *Rows) Take(idx []int32) Rows { return r.take(idx, nil) }

// take is like Take, but allocates from m. It retains idx only if the rows have an origin.
func (r *Rows) take(idx []int32, m *arena) Rows {
	out := Rows{Times: pick(r.Times, idx, m), Signs: pick(r.Signs, idx, m), Origin: r.Origin.take(idx)}
	out.Positions = pick(r.Positions, idx, m)
	if r.Places != nil { // An arena cannot hold pointers.
		out.Places = make([]*Place, len(idx))
		for k, i := range idx {
			out.Places[k] = r.Places[i]
		}
	}
	if r.Hashes != nil {
		out.Hashes, out.Keys = pick(r.Hashes, idx, m), takeKeys(r.Keys, idx, m)
	}
	return out
}

// Add appends the metadata of a row that an operator emits from keyed state.
func (r *Rows) Add(time int64, hash uint64, key []byte) {
	if r.Keys.Offsets == nil {
		r.Keys.Offsets = []int32{0}
	}
	r.Times = append(r.Times, time)
	r.Hashes = append(r.Hashes, hash)
	r.Keys.Bytes = append(r.Keys.Bytes, key...)
	r.Keys.Offsets = append(r.Keys.Offsets, int32(len(r.Keys.Bytes)))
}

// Preallocate returns empty Rows with capacity for slightly more rows than r has. Consecutive
// output batches tend to be similar in size.
func (r *Rows) Preallocate() Rows {
	more := func(n int) int { return n + n/8 + 1 }
	return Rows{
		Times:  uncleared.WithCap[int64](more(len(r.Times))),
		Signs:  uncleared.WithCap[int8](more(len(r.Signs))),
		Hashes: uncleared.WithCap[uint64](more(len(r.Hashes))),
		Keys: rowkey.Column{
			Bytes:   uncleared.Make(more(len(r.Keys.Bytes)))[:0],
			Offsets: append(uncleared.WithCap[int32](more(len(r.Keys.Offsets))), 0),
		},
	}
}

// Reserve makes room for n rows with signs, whose keys have the given size in total.
func (r *Rows) Reserve(n, keyBytes int) {
	r.Keys.Bytes = append(uncleared.Make(keyBytes)[:0], r.Keys.Bytes...)
	r.Keys.Offsets = append(uncleared.WithCap[int32](n+1), r.Keys.Offsets...)
	r.Times = append(uncleared.WithCap[int64](n), r.Times...)
	r.Signs = append(uncleared.WithCap[int8](n), r.Signs...)
	r.Hashes = append(uncleared.WithCap[uint64](n), r.Hashes...)
}

// Inserts returns n signs of +1, for merging append-only rows with signed rows.
func Inserts(n int) []int8 { return slices.Repeat([]int8{1}, n) }

// Place locates one row in the input, for its dead letter.
type Place struct {
	Split  string `json:"split,omitzero"`
	Row    *int64 `json:"row,omitzero"`    // from 0; nil for a replayed row
	Letter []byte `json:"letter,omitzero"` // the dead letter that the row replays; may be nil
}

// Origin locates rows in the split from which they were read.
type Origin struct {
	Source, Split string
	FirstRow      int64   // zero-based row number within the split
	offsets       []int32 // each row's offset from FirstRow; nil if it equals the row's index
}

// RowNumber returns the zero-based number of row i within its split.
func (o *Origin) RowNumber(i int) int64 {
	if o.offsets != nil {
		i = int(o.offsets[i])
	}
	return o.FirstRow + int64(i)
}

func (o Origin) take(idx []int32) Origin {
	switch {
	case o.Source == "":
	case o.offsets == nil:
		o.offsets = idx
	default:
		o.offsets = pick(o.offsets, idx, nil)
	}
	return o
}

// pick returns the values at idx, in a buffer from m, or nil if v is nil.
func pick[T any](v []T, idx []int32, m *arena) []T {
	if v == nil {
		return nil
	}
	out := alloc[T](m, len(idx))
	for k, i := range idx {
		out[k] = v[i]
	}
	return out
}

func takeKeys(c rowkey.Column, idx []int32, m *arena) rowkey.Column {
	if w := c.Width(); w >= 8 && w <= 16 {
		return takeFixed(c, w, idx, m)
	}
	offs := alloc[int32](m, len(idx)+1)
	total := int32(0)
	offs[0] = 0
	for k, i := range idx {
		total += c.Offsets[i+1] - c.Offsets[i]
		offs[k+1] = total
	}
	bytes := m.bytes(int(total))
	for k, i := range idx {
		copyShort(bytes[offs[k]:offs[k+1]], c.Bytes[c.Offsets[i]:c.Offsets[i+1]])
	}
	return rowkey.Column{Offsets: offs, Bytes: bytes}
}

// takeFixed is the fast path of takeKeys for keys with a common width of 8 to 16 bytes, such as one
// integer. It copies each key as two overlapping words.
func takeFixed(c rowkey.Column, width int, idx []int32, m *arena) rowkey.Column {
	offs, bytes := alloc[int32](m, len(idx)+1), m.bytes(len(idx)*width)
	src := c.Bytes[c.Offsets[0]:]
	at := 0
	for k, i := range idx {
		offs[k] = int32(at)
		from, to := src[int(i)*width:][:width], bytes[at:][:width]
		binary.LittleEndian.PutUint64(to, binary.LittleEndian.Uint64(from))
		binary.LittleEndian.PutUint64(to[width-8:], binary.LittleEndian.Uint64(from[width-8:]))
		at += width
	}
	offs[len(idx)] = int32(at)
	return rowkey.Column{Offsets: offs, Bytes: bytes}
}
