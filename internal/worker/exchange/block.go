package exchange

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/objstore"
)

// A block is a sequence of records, each holding one batch in Arrow's memory layout, so that a reader
// uses it in place. Unlike Arrow IPC it has no schema, because both ends run the same plan, and a small
// batch costs only a few bytes more than its values. Blocks never outlive a generation, so the format
// may change with the protocol version.
//
//	record  the length of the header as a little-endian uint32, the header, and the buffers. The header
//	        and each buffer are padded to 8 bytes
//	header  uvarints: stage, input, kind, time column + 1 or 0, rows; an array for each column; the sizes
//	        of the event times, signs, positions, key offsets and keys
//	array   length, nulls, offset, number of buffers, their sizes, and an array for each child
//
// Readers recompute keys and hashes, except for partial aggregates, which have no key columns. Event times
// are omitted if a column has them. A truncation has only the size of its version after the kind,
// and dead letters have only the size of their lines.
const (
	kindRows = iota
	kindPartials
	kindTruncation
	kindLetters
)

// chunkBytes is the unit in which blocks grow. Chunks are reused, which saves clearing them.
const chunkBytes = 64 << 10

var chunks = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

// block is a block under construction. A nil block is empty.
type block struct {
	chunks []*[chunkBytes]byte
	size   int64
}

var padding [8]byte

// write appends data and its padding.
func (b *block) write(data []byte) {
	for _, data := range [2][]byte{data, padding[:-len(data)&7]} {
		for len(data) > 0 {
			at := b.size % chunkBytes
			if at == 0 {
				b.chunks = append(b.chunks, chunks.Get().(*[chunkBytes]byte))
			}
			n := copy(b.chunks[len(b.chunks)-1][at:], data)
			data, b.size = data[n:], b.size+int64(n)
		}
	}
}

func (b *block) pieces() (all objstore.Pieces) {
	if b == nil {
		return nil
	}
	for i, c := range b.chunks {
		all = append(all, c[:min(chunkBytes, b.size-int64(i)*chunkBytes)])
	}
	return all
}

func (b *block) recycle() {
	for _, c := range b.chunks {
		chunks.Put(c)
	}
	b.chunks = nil
}

// encoder writes records. It only holds scratch space.
type encoder struct {
	header  []byte
	buffers [][]byte
}

// recordHeader has the fields that all records of a batch share.
type recordHeader struct {
	to         edge
	kind       int
	timeColumn int // plus one
}

// prepare returns the header for the parts of b, and a view of b without the metadata that readers can
// restore. The caller releases both batches.
func (e *encoder) prepare(to edge, b *batch.Batch, partial bool) (recordHeader, *batch.Batch) {
	h, view := recordHeader{to: to}, batch.New(b.Schema, pack.Retain(b.Cols), b.N, nil)
	view.Times, view.Signs, view.Positions = b.Times, b.Signs, b.Positions
	view.Places = b.Places
	if partial {
		h.kind, view.Keys, view.Hashes = kindPartials, b.Keys, b.Hashes
	}
	for i, c := range b.Cols {
		if t, ok := c.(*array.Timestamp); ok && len(b.Times) > 0 && slices.Equal(timesOf(t), b.Times) {
			h.timeColumn, view.Times = i+1, nil
		}
	}
	return h, view
}

func timesOf(t *array.Timestamp) []int64 { return arrow.GetValues[int64](t.Data(), 1) }

// rows appends a compact batch to a block, and returns the size of the record.
func (e *encoder) rows(to *block, h recordHeader, b *batch.Batch) int64 {
	e.begin(h.to, h.kind)
	e.put(h.timeColumn, b.N)
	for _, c := range b.Cols {
		e.array(c.Data())
	}
	e.buffer(arrow.GetBytes(b.Times))
	e.buffer(arrow.GetBytes(b.Signs))
	e.buffer(arrow.GetBytes(b.Positions))
	e.buffer(arrow.GetBytes(b.Keys.Offsets))
	e.buffer(b.Keys.Bytes)
	var places []byte
	if b.Places != nil {
		places, _ = json.Marshal(b.Places) // strings and numbers cannot fail
	}
	e.buffer(places)
	return e.end(to)
}

// opaque appends a truncation or dead letters to a block, and returns the size of the record.
func (e *encoder) opaque(to *block, input edge, kind int, content []byte) int64 {
	e.begin(input, kind)
	e.buffer(content)
	return e.end(to)
}

func (e *encoder) begin(to edge, kind int) {
	e.header = append(e.header[:0], 0, 0, 0, 0)
	e.put(to.stage, to.input, kind)
}

func (e *encoder) put(numbers ...int) {
	for _, n := range numbers {
		e.header = binary.AppendUvarint(e.header, uint64(n))
	}
}

func (e *encoder) buffer(b []byte) {
	e.put(len(b))
	e.buffers = append(e.buffers, b)
}

func (e *encoder) array(d arrow.ArrayData) {
	e.put(d.Len(), d.NullN()+1, d.Offset(), len(d.Buffers())) // an unknown null count is -1
	for _, b := range d.Buffers() {
		if b == nil {
			e.buffer(nil)
		} else {
			e.buffer(b.Bytes())
		}
	}
	for _, child := range d.Children() {
		e.array(child)
	}
}

func (e *encoder) end(to *block) int64 {
	before := to.size
	binary.LittleEndian.PutUint32(e.header, uint32(len(e.header)))
	to.write(e.header)
	for _, b := range e.buffers {
		to.write(b)
	}
	clear(e.buffers)
	e.buffers = e.buffers[:0]
	return to.size - before
}

// record is a decoded record.
type record struct {
	to         edge
	rows       *batch.Batch // nil for a truncation and for dead letters
	partial    bool
	truncation Truncation
	letters    []byte
}

// decoder reads one record. It panics if the record is malformed, as Arrow's constructors do.
type decoder struct{ header, rest []byte }

// decodeRecord decodes the first record of a block whose checksum has been verified, and returns the
// rest. The caller releases the rows, which point into the block.
func decodeRecord(b []byte, inputs func(edge) (Input, bool)) (rec record, rest []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("malformed block: %v", p)
		}
	}()
	d := decoder{rest: b[:len(b):len(b)]}
	d.header = d.bytes(int(binary.LittleEndian.Uint32(b)))[4:]
	rec.to = edge{d.number(), d.number()}
	in, ok := inputs(rec.to)
	kind, schema := d.number(), in.Schema
	if rec.partial = kind == kindPartials; rec.partial {
		schema = in.Partials
	}
	switch {
	case !ok || schema == nil:
		return rec, nil, fmt.Errorf("this group cannot take records of kind %d for input %d of stage %d",
			kind, rec.to.input, rec.to.stage)
	case kind == kindTruncation:
		rec.truncation.At = d.buffer()
	case kind == kindLetters:
		rec.letters = d.buffer()
	default:
		rec.rows = d.batch(schema)
	}
	return rec, d.rest, nil
}

func (d *decoder) number() int {
	n, size := binary.Uvarint(d.header)
	if size <= 0 || n > 1<<40 {
		panic(errors.New("invalid number"))
	}
	d.header = d.header[size:]
	return int(n)
}

func (d *decoder) bytes(n int) []byte {
	b := d.rest[:n:n]
	d.rest = d.rest[(n+7)&^7:]
	return b
}

// buffer returns the next buffer, or nil if it is empty.
func (d *decoder) buffer() []byte {
	if b := d.bytes(d.number()); len(b) > 0 {
		return b
	}
	return nil
}

func values[T arrow.FixedWidthType](b []byte) []T {
	if b == nil {
		return nil
	}
	return arrow.GetData[T](b)
}

func (d *decoder) batch(schema *arrow.Schema) *batch.Batch {
	timeColumn, n, cols := d.number(), d.number(), make([]arrow.Array, schema.NumFields())
	for i := range cols {
		data := d.array(schema.Field(i).Type)
		cols[i] = array.MakeFromData(data)
		data.Release()
		if cols[i].Len() != n {
			panic(fmt.Errorf("column %d has %d rows of %d", i, cols[i].Len(), n))
		}
	}
	b := batch.New(schema, cols, n, nil)
	b.Times, b.Signs, b.Positions = values[int64](d.buffer()), values[int8](d.buffer()), values[int64](d.buffer())
	if timeColumn > 0 {
		b.Times = timesOf(cols[timeColumn-1].(*array.Timestamp))
	}
	if b.Keys = (rowkey.Column{Offsets: values[int32](d.buffer()), Bytes: d.buffer()}); b.Keys.Offsets != nil {
		b.Hashes = rowkey.Hash(b.Keys, nil)
	}
	if places := d.buffer(); places != nil {
		if err := json.Unmarshal(places, &b.Places); err != nil || len(b.Places) != n {
			panic(fmt.Errorf("it has %d places for %d rows: %v", len(b.Places), n, err))
		}
	}
	return b
}

func (d *decoder) array(t arrow.DataType) arrow.ArrayData {
	length, nulls, offset := d.number(), d.number()-1, d.number()
	buffers := make([]*memory.Buffer, min(d.number(), 3))
	for i := range buffers {
		if b := d.buffer(); b != nil || i > 0 { // only the validity bitmap may be nil
			buffers[i] = memory.NewBufferBytes(b)
		}
	}
	storage := t
	if x, ok := t.(arrow.ExtensionType); ok {
		storage = x.StorageType()
	}
	var children []arrow.ArrayData
	if nested, ok := storage.(arrow.NestedType); ok {
		for _, f := range nested.Fields() {
			children = append(children, d.array(f.Type))
		}
	}
	defer pack.Release(children)
	return array.NewData(t, length, buffers, children, nulls, offset)
}
