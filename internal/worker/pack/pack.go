package pack

import (
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
	"github.com/sabot-stream/sabot/objstore"
)

const (
	// fullBytes is the size at which a pack is full and the next one is started.
	fullBytes = 64 << 20
	// sharedBytes is the largest size at which state and sections share an object.
	sharedBytes = 4 << 20
	// dedicatedBytes is the size from which data gets its own object, trading a request for a copy.
	dedicatedBytes = 8 << 20
	// sectionRows is the target size of a record that coalesces small batches.
	sectionRows = 4096
	// smallRows is the batch size below which copying is cheaper than a record's 1 KB of overhead.
	smallRows = 1024
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC32C of the concatenated pieces.
func Checksum(pieces ...[]byte) (crc uint32) {
	for _, piece := range pieces {
		crc = crc32.Update(crc, castagnoli, piece)
	}
	return crc
}

// Writer assembles the objects of one snapshot. State lives long and sections become garbage soon,
// so they share an object only while both are small.
type Writer struct {
	name          func() string // returns a new name for an object
	separateKinds bool          // state and sections have objects of their own
	objs          []*pb.Object
	data          []objstore.Pieces // by object
	last          [2]int            // by kind: index of the current object, plus one
	inlineRoom    int64             // bytes that may still become inline objects

	uploaded map[*pb.Object]uint32 // index plus one of each object that is already in the bucket
}

// Kind is the kind of data in a pack.
type Kind int

// The kinds.
const (
	State    Kind = iota // segments of keyed state
	Sections             // output rows and dead letters
)

// NewWriter returns a Writer for about size bytes. It calls name for the key of each new object.
func NewWriter(size int, name func() string) *Writer {
	return &Writer{name: name, separateKinds: size > sharedBytes}
}

// Inline makes each further piece an inline object of its own, as long as they fit into the given
// number of bytes together. An inline object thus never has dead bytes.
func (p *Writer) Inline(bytes int64) { p.inlineRoom = bytes }

// Add appends b to an object of its kind and returns its location. b must not change afterwards.
func (p *Writer) Add(kind Kind, b ...[]byte) (object uint32, offset int64) {
	size := objstore.Pieces(b).Len()
	if size > 0 && int64(size) <= p.inlineRoom {
		p.inlineRoom -= int64(size)
		p.objs = append(p.objs, &pb.Object{Key: p.name(), Size: int64(size), Inline: slices.Concat(b...)})
		p.data = append(p.data, nil)
		return uint32(len(p.objs) - 1), 0
	}
	if !p.separateKinds {
		kind = State
	}
	at, dedicated := p.last[kind]-1, size >= dedicatedBytes
	if at < 0 || dedicated || p.objs[at].Size+int64(size) > fullBytes {
		p.objs = append(p.objs, &pb.Object{Key: p.name()})
		p.data = append(p.data, nil)
		at = len(p.data) - 1
		if !dedicated {
			p.last[kind] = at + 1
		}
	}
	offset = p.objs[at].Size
	p.data[at] = append(p.data[at], b...)
	p.objs[at].Size += int64(size)
	return uint32(at), offset
}

// Section appends b as a section.
func (p *Writer) Section(b objstore.Pieces, rows int64) *pb.Section {
	o, off := p.Add(Sections, b...)
	return &pb.Section{Object: o, Offset: off, Length: int64(b.Len()), Crc: Checksum(b...), Rows: rows}
}

// Objects returns the objects so far, in the order of their indexes.
func (p *Writer) Objects() []*pb.Object { return p.objs }

// Bodies yields the key and body of each object that must be uploaded. It forgets each body, so
// that the garbage collector can free it after its upload.
func (p *Writer) Bodies(yield func(string, objstore.Pieces) bool) {
	for i, o := range p.objs {
		body := p.data[i]
		p.data[i] = nil
		if p.uploaded[o] == 0 && len(o.Inline) == 0 && !yield(o.Key, body) {
			return
		}
	}
}

// Encode appends batches to out as an Arrow IPC stream, coalescing small batches. It takes
// ownership of the batches and releases each as soon as it is written.
func Encode(out []byte, schema *arrow.Schema, batches []*batch.Batch) ([]byte, error) {
	buf := uncleared.NewBuffer(out)
	buf.Grow(encodedSize(batches))
	_, err := encode(buf, schema, batches, false)
	return buf.Bytes(), err
}

// EncodePieces is a zero-copy Encode whose result aliases the column buffers. With keep, it also
// returns the records, which the caller releases.
func EncodePieces(
	schema *arrow.Schema, batches []*batch.Batch, keep bool,
) (objstore.Pieces, []arrow.RecordBatch, error) {
	var p pieces
	recs, err := encode(&p, schema, batches, keep)
	return p.List(), recs, err
}

func encode(to io.Writer, schema *arrow.Schema, batches []*batch.Batch, keep bool) ([]arrow.RecordBatch, error) {
	var recs []arrow.RecordBatch
	w := ipc.NewWriter(to, ipc.WithSchema(schema))
	for len(batches) > 0 {
		k := coalesceCount(batches)
		rec, err := combine(schema, batches[:k])
		if err != nil {
			return nil, err
		}
		if err := w.Write(rec); err != nil {
			return nil, fmt.Errorf("encode rows: %w", err)
		}
		if keep {
			recs = append(recs, rec)
		} else {
			rec.Release()
		}
		clear(batches[:k]) // lets the garbage collector free them
		batches = batches[k:]
	}
	if err := w.Close(); err != nil {
		return nil, fmt.Errorf("encode rows: %w", err)
	}
	return recs, nil
}

// coalesceCount returns how many leading batches form the next record.
func coalesceCount(batches []*batch.Batch) int {
	if batches[0].Len() >= smallRows {
		return 1
	}
	n, size := 0, int64(0)
	for i, b := range batches {
		if b.Len() >= smallRows || n >= sectionRows || size >= batch.MaxBytes {
			return i
		}
		n, size = n+b.Len(), size+b.Bytes()
	}
	return len(batches)
}

// encodedSize overestimates the stream size, because growing the buffer could triple peak memory.
func encodedSize(batches []*batch.Batch) int {
	const message, column = 512, 256 // metadata and padding
	n := message
	for _, b := range batches {
		n += message + column*len(b.Cols) + b.Len()*len(b.Cols)/8 + int(b.Bytes())
	}
	return n
}

// combine returns the rows of batches as one record, and releases the batches.
func combine(schema *arrow.Schema, batches []*batch.Batch) (arrow.RecordBatch, error) {
	recs := make([]arrow.RecordBatch, len(batches))
	for i, b := range batches {
		batches[i] = batch.Compact(b)
		recs[i] = array.NewRecordBatch(schema, batches[i].Cols, int64(batches[i].N))
	}
	defer Release(batches)
	if len(batches) == 1 && !batches[0].Pooled() {
		return recs[0], nil
	}
	defer Release(recs)
	return Concatenate(recs)
}

// Concatenate copies one or more records into a new one. The caller releases all of them.
func Concatenate(recs []arrow.RecordBatch) (arrow.RecordBatch, error) {
	schema := recs[0].Schema()
	cols, parts := make([]arrow.Array, schema.NumFields()), make([]arrow.Array, len(recs))
	for c := range cols {
		for i, r := range recs {
			parts[i] = r.Column(c)
		}
		var err error
		if cols[c], err = array.Concatenate(parts, memory.DefaultAllocator); err != nil {
			return nil, fmt.Errorf("concatenate column %q: %w", schema.Field(c).Name, err)
		}
		defer cols[c].Release()
	}
	return array.NewRecordBatch(schema, cols, int64(CountRows(recs))), nil
}

// CountRows returns the total number of rows in records.
func CountRows(recs []arrow.RecordBatch) (n int) {
	for _, r := range recs {
		n += int(r.NumRows())
	}
	return n
}
