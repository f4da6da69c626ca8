package file

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/apache/arrow-go/v18/arrow/memory"
	flatbuffers "github.com/google/flatbuffers/go"
)

// arrow-go allocates whatever lengths the metadata of an Arrow file states, and Go cannot recover
// from running out of memory. The functions here bound these lengths before arrow-go sees them. They
// panic on metadata that is out of bounds, as arrow-go does, so callers must use recoverMalformed.

// Slots of the tables in Arrow's Message.fbs, File.fbs and Schema.fbs.
const (
	messageKind, messageHeader, messageBody, messageMetadata = 1, 2, 3, 4
	footerSchema, footerDictionaries, footerBatches          = 1, 2, 3
	schemaFields, schemaMetadata                             = 1, 2
	fieldChildren, fieldMetadata                             = 5, 6
	dictionaryData, batchVariadic                            = 1, 4
)

const (
	schemaMessage, dictionaryMessage, batchMessage = 1, 2, 3

	maxMetadata     = 64 << 20 // as in arrow-go
	maxNesting      = 64
	blockEntryBytes = 24
)

var errMetadata = errors.New("its Arrow metadata is damaged")

// flatTable is a table of a flatbuffer.
type flatTable struct {
	flatbuffers.Table
	budget *int // vector elements left; offsets may form cycles
}

// readFlatbuffer returns the root table of the flatbuffer of n bytes at an offset.
func readFlatbuffer(in sizedReader, at, n int64) (flatTable, error) {
	if at < 0 || n < 4 || n > min(maxMetadata, in.Size()-at) {
		return flatTable{}, io.ErrUnexpectedEOF
	}
	b, budget := make([]byte, n), int(n)
	_, err := in.ReadAt(b, at)
	return flatTable{flatbuffers.Table{Bytes: b, Pos: flatbuffers.GetUOffsetT(b)}, &budget}, ignoreEOF(err)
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

// checkFields checks a schema or a field, and all fields below it.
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

type sizedReader interface {
	io.ReaderAt
	Size() int64
}

// checkMessage checks the message at an offset, and returns its kind and its end. At the end of a
// stream, the kind is 0.
func checkMessage(in sizedReader, at int64) (kind byte, end int64, err error) {
	if at == in.Size() {
		return 0, at, nil
	}
	n := int32(-1)
	for i := 0; i < 2 && n == -1; i, at = i+1, at+4 { // old files lack the continuation marker
		if err := binary.Read(io.NewSectionReader(in, at, 4), binary.LittleEndian, &n); err != nil {
			return 0, 0, unexpectedEOF(err)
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
	case dictionaryMessage:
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

// checkFooter checks the schema and the dictionaries of an Arrow file, and returns the offsets of
// its record batches.
func checkFooter(in sizedReader) (batches []int64, err error) {
	var end [10]byte // the length of the footer, and the magic number
	at := max(0, in.Size()-int64(len(end)))
	if _, err := in.ReadAt(end[:], at); err != nil || string(end[4:]) != "ARROW1" {
		return nil, cmp.Or(unexpectedEOF(err), errors.New("it has no footer"))
	}
	size := int64(binary.LittleEndian.Uint32(end[:]))
	footer, err := readFlatbuffer(in, at-size, size)
	if err != nil {
		return nil, err
	}
	footer.child(footerSchema).checkFields(schemaFields, schemaMetadata, 0)
	start, n := footer.vector(footerDictionaries)
	for i := range n {
		if _, _, err := checkMessage(in, footer.GetInt64(start+blockEntryBytes*i)); err != nil {
			return nil, err
		}
	}
	start, n = footer.vector(footerBatches)
	for i := range n {
		batches = append(batches, footer.GetInt64(start+blockEntryBytes*i))
	}
	return batches, nil
}

// cappedMemory refuses buffers that are larger than any that its file can hold.
type cappedMemory struct {
	memory.Allocator
	limit int64
}

func memoryFor(in input) cappedMemory {
	const bestCompression = 1 << 15 // of zstd
	return cappedMemory{memory.DefaultAllocator, min(math.MaxInt32, 64<<20+bestCompression*in.Size())}
}

func (m cappedMemory) check(n int) int {
	if int64(n) > m.limit {
		panic(fmt.Errorf("a buffer claims to have %d bytes", n))
	}
	return n
}

func (m cappedMemory) Allocate(n int) []byte { return m.Allocator.Allocate(m.check(n)) }

func (m cappedMemory) Reallocate(n int, b []byte) []byte {
	return m.Allocator.Reallocate(m.check(n), b)
}
