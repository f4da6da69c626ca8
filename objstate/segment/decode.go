package segment

import (
	"encoding/binary"
	"hash/crc32"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	flatbuffers "github.com/google/flatbuffers/go"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Decoder decodes blocks into reusable buffers. The zero value is ready to use. A Decoder is not
// safe for concurrent use.
type Decoder struct {
	rows   Rows
	tmp    [][]byte     // decompressed buffers, by position in the block
	seek   blockDecoder // block opened by Seek
	keys   Keys
	picked Rows   // result of Pick
	schema Schema // schema of the block opened by Seek

	reserve func(bytes int64) error // see Cursor.SetReserve
}

// Decode decodes block i of r from its encoded bytes b. The rows may alias b, and are valid until
// the next call.
func (d *Decoder) Decode(r *Reader, i int, b []byte) (rows *Rows, err error) {
	defer guard("a block", &err)
	x, err := d.open(r, i, b)
	if err != nil {
		return nil, err
	}
	if d.reserve != nil {
		if growth := x.growth(); growth+int64(len(b)) >= LargeBlock {
			if err := d.reserve(max(1, growth)); err != nil { // with 0, the guard may skip its measurement
				return nil, err
			}
		}
	}
	x.all(r.schema)
	if x.err != nil {
		return nil, corrupt("block %d: %w", i, x.err)
	}
	return &d.rows, nil
}

// open verifies the bytes of block i and returns a decoder for its buffers.
func (d *Decoder) open(r *Reader, i int, b []byte) (x blockDecoder, err error) {
	bi := r.blocks.At(i)
	if int64(len(b)) != bi.Length() {
		return x, corrupt("block %d has %d bytes, but the index has %d", i, len(b), bi.Length())
	}
	if got := crc32.Checksum(b, castagnoli); got != bi.crc {
		return x, corrupt("the checksum of block %d is %08x, want %08x", i, got, bi.crc)
	}
	x = blockDecoder{d: d, body: b[bi.meta:], rows: bi.Rows}
	// Field numbers follow Arrow's Message.fbs: Message.header is 2, and in RecordBatch, length is
	// 0, buffers is 2 and compression is 3.
	msg := rootTable(b[8:bi.meta])
	at := slot(&msg, 2)
	if at == 0 {
		return x, corrupt("block %d has no header", i)
	}
	rb := flatbuffers.Table{Bytes: msg.Bytes, Pos: msg.Indirect(at)}
	if c := slot(&rb, 3); c != 0 {
		t := flatbuffers.Table{Bytes: rb.Bytes, Pos: rb.Indirect(c)}
		x.codec = LZ4
		if s := slot(&t, 0); s != 0 {
			x.codec = Codec(t.GetByte(s) + 1)
		}
	}
	if s := slot(&rb, 0); s == 0 || rb.GetInt64(s) != int64(bi.Rows) {
		return x, corrupt("the number of rows of block %d differs from the index", i)
	}
	bufs := rb.Offset(4 + 2*2)
	if bufs == 0 {
		return x, corrupt("block %d has no buffers", i)
	}
	x.meta, x.at, x.left = rb.Bytes, rb.Vector(flatbuffers.UOffsetT(bufs)), rb.VectorLen(flatbuffers.UOffsetT(bufs))
	return x, nil
}

// blockDecoder decodes the buffers of a block in sequence. Errors are sticky: after the first,
// methods return zero values.
type blockDecoder struct {
	d       *Decoder
	body    []byte
	rows    int
	codec   Codec
	meta    []byte               // Arrow metadata of the block
	at      flatbuffers.UOffsetT // position of the next buffer's entry in meta
	left    int                  // number of buffers remaining
	taken   int                  // number of buffers consumed
	partial bool                 // decompress only the ranges that are read
	err     error
}

// growth returns the bytes that decompressing the remaining buffers will allocate. It consumes no
// buffer, and leaves it to next to report a damaged one.
func (x blockDecoder) growth() (bytes int64) {
	for x.codec != None && x.left > 0 && x.err == nil {
		raw, tmp := x.raw()
		if len(raw) == 0 {
			continue
		}
		size, _, err := declaredSize(raw)
		if err == nil && size != math.MaxUint64 && size > uint64(cap(*tmp)) {
			bytes += int64(size)
		}
	}
	return bytes
}

// next returns the next buffer, decompressed.
func (x *blockDecoder) next() []byte {
	raw, tmp := x.raw()
	if tmp == nil {
		return nil
	}
	b, err := decompress(x.codec, raw, tmp)
	if err != nil && x.err == nil {
		x.err = err
	}
	return b
}

// raw returns the next buffer without decompressing it, and scratch space for its content. On
// error, tmp is nil.
func (x *blockDecoder) raw() (b []byte, tmp *[]byte) {
	if x.left == 0 || x.err != nil {
		x.fail()
		return nil, nil
	}
	off, n := int64(binary.LittleEndian.Uint64(x.meta[x.at:])), int64(binary.LittleEndian.Uint64(x.meta[x.at+8:]))
	x.at += 16
	x.left--
	if off < 0 || n < 0 || n > int64(len(x.body)) || off > int64(len(x.body))-n {
		x.fail()
		return nil, nil
	}
	if x.taken == len(x.d.tmp) {
		x.d.tmp = append(x.d.tmp, nil)
	}
	x.taken++
	return x.body[off : off+n], &x.d.tmp[x.taken-1]
}

func (x *blockDecoder) fail() {
	if x.err == nil {
		x.err = errBuffer
	}
}

// sized returns the first n bytes of the next buffer. A shorter buffer is an error.
func (x *blockDecoder) sized(n int) []byte {
	b := x.next()
	if len(b) < n {
		x.fail()
		return make([]byte, n)
	}
	return b[:n]
}

// reuse returns a slice of n elements, reusing s if possible. The result is never nil, because a
// Column's non-nil slice identifies its layout.
func reuse[T any](s []T, n int) []T {
	if s == nil || cap(s) < n {
		return make([]T, n)
	}
	return s[:n]
}

// offsets decodes and validates the offset and data buffers of a variable-length column. It reuses
// out if possible.
func (x *blockDecoder) offsets(out []uint32) ([]uint32, []byte) {
	out = reuse(out, x.rows+1)
	b := x.sized(4 * (x.rows + 1))
	last, ascends := uint32(0), true
	for i := range out {
		v := binary.LittleEndian.Uint32(b[4*i:])
		ascends = ascends && v >= last
		out[i], last = v, v
	}
	if !ascends {
		x.fail()
		clear(out)
		return out, nil
	}
	bytes := x.next()
	if out[0] != 0 || int64(out[x.rows]) > int64(len(bytes)) {
		x.fail()
		clear(out)
		return out, nil
	}
	return out, bytes[:out[x.rows]]
}

// all decodes all rows. Buffers come in the order in which Writer.block adds them.
func (x *blockDecoder) all(schema Schema) {
	r := &x.d.rows
	if len(r.Cols) != len(schema) {
		r.Cols = make([]Column, len(schema))
	}
	x.keys(r, x.fixed(schema))
	x.next()
	ops := x.sized(x.rows)
	r.Ops = reuse(r.Ops, x.rows)
	for i, o := range ops {
		if o > byte(Add) {
			x.fail()
		}
		r.Ops[i] = Op(o)
	}
	for i, f := range schema {
		x.column(types.LayoutOf(f.Type), &r.Cols[i])
	}
}

// fixed reports whether the block has fixed-width keys, which it infers from the absence of their
// offset buffer.
func (x *blockDecoder) fixed(schema Schema) bool { return x.left-2-buffersOf(schema) == 2 }

// buffersOf returns the number of buffers of the value columns.
func buffersOf(schema Schema) int {
	n := 0
	for _, f := range schema {
		n += 2
		if types.LayoutOf(f.Type) == types.Bytes {
			n++
		}
	}
	return n
}

// keys decodes the key column.
func (x *blockDecoder) keys(r *Rows, fixed bool) {
	x.next()
	if !fixed {
		r.KeyOffsets, r.KeyBytes = x.offsets(r.KeyOffsets)
	} else {
		b := x.next()
		width := len(b) / max(1, x.rows)
		r.KeyOffsets = reuse(r.KeyOffsets, x.rows+1)
		for i := range r.KeyOffsets {
			r.KeyOffsets[i] = uint32(i * width)
		}
		r.KeyBytes = b[:x.rows*width]
		if width < 4 {
			x.fail()
		}
		return
	}
	for i := range x.rows {
		if r.KeyOffsets[i+1]-r.KeyOffsets[i] < 4 {
			x.fail()
			return
		}
	}
}

func (x *blockDecoder) column(k types.Layout, c *Column) {
	c.init(k)
	valid := c.Valid
	c.Valid = nil
	// An empty validity bitmap means that there are no nulls.
	if b := x.next(); len(b) > 0 {
		if len(b) < (x.rows+7)/8 {
			x.fail()
			return
		}
		c.Valid = reuse(valid, x.rows)
		for i := range c.Valid {
			c.Valid[i] = bit(b, i)
		}
	}
	switch k {
	case types.Int:
		b := x.sized(8 * x.rows)
		c.Ints = reuse(c.Ints, x.rows)
		copy(arrow.Int64Traits.CastToBytes(c.Ints), b) // all supported machines are little-endian
	case types.Float:
		b := x.sized(8 * x.rows)
		c.Floats = reuse(c.Floats, x.rows)
		copy(arrow.Float64Traits.CastToBytes(c.Floats), b)
	case types.Bool:
		b := x.sized((x.rows + 7) / 8)
		c.Bools = reuse(c.Bools, x.rows)
		for i := range c.Bools {
			c.Bools[i] = bit(b, i)
		}
	case types.Bytes:
		c.Offsets, c.Bytes = x.offsets(c.Offsets)
	}
}
