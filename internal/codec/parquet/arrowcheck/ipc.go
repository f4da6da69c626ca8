// Package arrowcheck hardens arrow-go against malformed Arrow IPC and Parquet files. Parquet files
// may embed an IPC schema, so both formats need the same checks.
//
// arrow-go trusts the lengths in the metadata when it allocates, and Go cannot recover from running
// out of memory. This package bounds the lengths first. Like arrow-go, it panics on out-of-bounds
// metadata, so callers must defer Recover.
package arrowcheck

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/memory"
	flatbuffers "github.com/google/flatbuffers/go"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
)

// Slots of the tables in Arrow's Message.fbs, File.fbs and Schema.fbs.
const (
	messageKind, messageHeader, messageBody, messageMetadata = 1, 2, 3, 4
	footerSchema, footerDictionaries, footerBatches          = 1, 2, 3
	schemaFields, schemaMetadata                             = 1, 2
	fieldChildren, fieldMetadata                             = 5, 6
	dictionaryData, batchVariadic                            = 1, 4
)

// Message kinds, and limits.
const (
	schemaMessage, DictionaryMessage, batchMessage = 1, 2, 3

	maxMetadata     = 64 << 20 // as in arrow-go
	maxNesting      = 64
	blockEntryBytes = 24
)

var errMetadata = errors.New("its Arrow metadata is damaged")

// flatTable is a table of a flatbuffer.
type flatTable struct {
	flatbuffers.Table
	budget *int // remaining vector elements; bounds the traversal if offsets form a cycle
}

// readFlatbuffer returns the root table of the flatbuffer of n bytes at an offset.
func readFlatbuffer(in Input, at, n int64) (flatTable, error) {
	if at < 0 || n < 4 || n > min(maxMetadata, in.Size()-at) {
		return flatTable{}, io.ErrUnexpectedEOF
	}
	b, budget := make([]byte, n), int(n)
	_, err := io.ReadFull(io.NewSectionReader(in, at, n), b)
	return flatTable{flatbuffers.Table{Bytes: b, Pos: flatbuffers.GetUOffsetT(b)}, &budget}, UnexpectedEOF(err)
}

func slotOffset(slot int) flatbuffers.VOffsetT { return flatbuffers.VOffsetT(4 + 2*slot) }

func (t flatTable) at(offset flatbuffers.UOffsetT) flatTable {
	return flatTable{flatbuffers.Table{Bytes: t.Bytes, Pos: t.Indirect(offset)}, t.budget}
}

// child returns the table in a required slot.
func (t flatTable) child(slot int) flatTable {
	o := t.Offset(slotOffset(slot))
	if o == 0 {
		panic(errMetadata)
	}
	return t.at(t.Pos + flatbuffers.UOffsetT(o))
}

// vector returns the start and the length of the vector in a slot, after checking the length.
func (t flatTable) vector(slot int) (start, n flatbuffers.UOffsetT) {
	o := flatbuffers.UOffsetT(t.Offset(slotOffset(slot)))
	if o == 0 {
		return 0, 0
	}
	if *t.budget -= t.VectorLen(o); *t.budget < 0 {
		panic(errMetadata)
	}
	return t.Vector(o), flatbuffers.UOffsetT(t.VectorLen(o))
}

// checkFields recursively checks a schema or field.
func (t flatTable) checkFields(fields, metadata, depth int) {
	if depth > maxNesting {
		panic(errMetadata)
	}
	t.vector(metadata)
	start, n := t.vector(fields)
	for i := range n {
		t.at(start+4*i).checkFields(fieldChildren, fieldMetadata, depth+1)
	}
}

// checkBatch checks the number of buffers of each view column.
func (t flatTable) checkBatch() {
	start, n := t.vector(batchVariadic)
	for i := range n {
		if t.GetUint64(start+8*i) > uint64(len(t.Bytes)) {
			panic(errMetadata)
		}
	}
}

// Input is a file with random access.
type Input interface {
	io.ReaderAt
	Size() int64
}

// Message validates the message at an offset, and returns its kind and end offset. Kind 0 marks the
// end of a stream.
func Message(in Input, at int64) (kind byte, end int64, err error) {
	if at == in.Size() {
		return 0, at, nil
	}
	n := int32(-1)
	for i := 0; i < 2 && n == -1; i, at = i+1, at+4 { // old files lack the continuation marker
		if err := binary.Read(io.NewSectionReader(in, at, 4), binary.LittleEndian, &n); err != nil {
			return 0, 0, UnexpectedEOF(err)
		}
	}
	if n == 0 {
		return 0, at, nil
	}
	m, err := readFlatbuffer(in, at, int64(n))
	if err != nil {
		return 0, 0, err
	}
	m.vector(messageMetadata)
	switch kind = m.GetByteSlot(slotOffset(messageKind), 0); kind {
	case schemaMessage:
		m.child(messageHeader).checkFields(schemaFields, schemaMetadata, 0)
	case DictionaryMessage:
		m.child(messageHeader).child(dictionaryData).checkBatch()
	case batchMessage:
		m.child(messageHeader).checkBatch()
	default:
		return 0, 0, errMetadata
	}
	body := m.GetInt64Slot(slotOffset(messageBody), 0)
	if at += int64(n); body < 0 || body > in.Size()-at {
		return 0, 0, io.ErrUnexpectedEOF
	}
	return kind, at + body, nil
}

// Footer validates the schema and dictionaries of an IPC file, and returns its batch offsets.
func Footer(in Input) (batches []int64, err error) {
	var end [10]byte // the length of the footer, and the magic number
	at := max(0, in.Size()-int64(len(end)))
	if _, err := in.ReadAt(end[:], at); err != nil || string(end[4:]) != "ARROW1" {
		return nil, cmp.Or(UnexpectedEOF(err), errors.New("it has no footer"))
	}
	size := int64(binary.LittleEndian.Uint32(end[:]))
	footer, err := readFlatbuffer(in, at-size, size)
	if err != nil {
		return nil, err
	}
	footer.child(footerSchema).checkFields(schemaFields, schemaMetadata, 0)
	start, n := footer.vector(footerDictionaries)
	for i := range n {
		if _, _, err := Message(in, footer.GetInt64(start+blockEntryBytes*i)); err != nil {
			return nil, err
		}
	}
	start, n = footer.vector(footerBatches)
	for i := range n {
		batches = append(batches, footer.GetInt64(start+blockEntryBytes*i))
	}
	return batches, nil
}

// cappedAllocator panics on allocations above a limit.
type cappedAllocator struct {
	memory.Allocator
	limit int64
}

// Allocator returns an allocator that panics on any buffer too large to come from the input.
func Allocator(in Input) memory.Allocator {
	const bestCompression = 1 << 15 // of zstd
	return cappedAllocator{memory.DefaultAllocator, min(math.MaxInt32, 64<<20+bestCompression*in.Size())}
}

func (m cappedAllocator) check(n int) int {
	if int64(n) > m.limit {
		panic(fmt.Errorf("a buffer claims to have %d bytes", n))
	}
	return n
}

func (m cappedAllocator) Allocate(n int) []byte { return m.Allocator.Allocate(m.check(n)) }

func (m cappedAllocator) Reallocate(n int, b []byte) []byte {
	return m.Allocator.Reallocate(m.check(n), b)
}

// Recover converts a decoder's panic into an Invalid error. It must be deferred directly.
func Recover(path string, err *error) {
	if v := recover(); v != nil {
		*err = base.WithKind(base.Invalid, fmt.Errorf("read %s: the file is malformed: %v", path, v))
	}
}

// UnexpectedEOF maps io.EOF to io.ErrUnexpectedEOF, so that a truncated file cannot look complete.
func UnexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%s: %w", err.Error(), io.ErrUnexpectedEOF)
	}
	return err
}

// Decimals rejects decimal types that cannot exist. Kernels and writers would panic on them.
func Decimals(path string, schema *arrow.Schema) error {
	invalid := func(t arrow.DataType) bool {
		d, ok := t.(*arrow.Decimal128Type)
		return ok && (d.Precision < 1 || d.Precision > decimal.MaxDigits || d.Scale < 0 || d.Scale > d.Precision)
	}
	for _, f := range schema.Fields() {
		if t := batch.Canonical(f.Type); t != nil && types.Contains(t, invalid) {
			return base.WithKind(base.Invalid,
				fmt.Errorf("read %s: column %q has the invalid type %s: the file is damaged", path, f.Name, t))
		}
	}
	return nil
}
