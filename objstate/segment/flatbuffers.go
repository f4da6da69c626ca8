package segment

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	flatbuffers "github.com/google/flatbuffers/go"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Constants of Arrow's Message.fbs, Schema.fbs and File.fbs.
const (
	metadataV5    = 4
	headerSchema  = 1
	headerBatch   = 3
	typeInt       = 2
	typeFloat     = 3
	typeBinary    = 4
	typeUtf8      = 5
	typeBool      = 6
	typeTimestamp = 10
	typeFixed     = 15
	microsecond   = 2
	double        = 2
	blockSize     = 24 // size of the struct Block
)

// storedType describes a type that segments support, and its type table in Schema.fbs.
type storedType struct {
	arrow.DataType
	tag    byte
	fields int
	fill   func(*flatbuffers.Builder) // sets the fields; may be nil
}

// storedTypes is fixed by the format. Callers map all other types onto it by their physical layout.
var storedTypes = []storedType{
	{arrow.FixedWidthTypes.Boolean, typeBool, 0, nil},
	{arrow.BinaryTypes.String, typeUtf8, 0, nil},
	{arrow.BinaryTypes.Binary, typeBinary, 0, nil},
	{arrow.PrimitiveTypes.Float64, typeFloat, 1, func(b *flatbuffers.Builder) { b.PrependInt16Slot(0, double, 0) }},
	// Only the footer has the zone, so other readers of Arrow files see the instants in UTC as local times.
	{types.TimestampTZ, typeTimestamp, 2, func(b *flatbuffers.Builder) { b.PrependInt16Slot(0, microsecond, 0) }},
	{types.Timestamp, typeTimestamp, 2, func(b *flatbuffers.Builder) { b.PrependInt16Slot(0, microsecond, 0) }},
	{arrow.PrimitiveTypes.Int64, typeInt, 2, func(b *flatbuffers.Builder) {
		b.PrependInt32Slot(0, 64, 0)
		b.PrependBoolSlot(1, true, false)
	}},
}

// storedTypeNamed returns the type with the given Arrow name, or the zero value.
func storedTypeNamed(name string) storedType {
	for _, t := range storedTypes {
		if t.String() == name {
			return t
		}
	}
	return storedType{}
}

// storedTypeOf returns the stored type that equals t, or the zero value.
func storedTypeOf(t arrow.DataType) storedType {
	for _, stored := range storedTypes {
		if stored.ID() == t.ID() && arrow.TypeEqual(stored.DataType, t) {
			return stored
		}
	}
	return storedType{}
}

// Supports reports whether a value column may have type t.
func Supports(t arrow.DataType) bool { return storedTypeOf(t).DataType != nil }

// columnJSON is a value column in the footer's custom metadata.
type columnJSON struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

func encodeSchema(s Schema) (string, error) {
	cols := make([]columnJSON, len(s))
	for i, f := range s {
		if !Supports(f.Type) {
			return "", fmt.Errorf("column %q has type %s, which segments do not support", f.Name, f.Type)
		}
		cols[i] = columnJSON{f.Name, f.Type.String()}
	}
	b, err := json.Marshal(cols)
	return string(b), err
}

func decodeSchema(text string) (Schema, error) {
	var cols []columnJSON
	if err := json.Unmarshal([]byte(text), &cols); err != nil {
		return nil, err
	}
	s := make(Schema, len(cols))
	for i, c := range cols {
		t := storedTypeNamed(c.Type).DataType
		if t == nil {
			return nil, fmt.Errorf("column %q has unknown type %q", c.Name, c.Type)
		}
		s[i] = arrow.Field{Name: c.Name, Type: t, Nullable: true}
	}
	return s, nil
}

// schemaTable builds the Schema table. KeyWidth is the length of every key, or 0 if lengths differ.
func schemaTable(b *flatbuffers.Builder, s Schema, keyWidth int) flatbuffers.UOffsetT {
	key := storedType{tag: typeBinary}
	if keyWidth > 0 {
		key = storedType{nil, typeFixed, 1, func(b *flatbuffers.Builder) { b.PrependInt32Slot(0, int32(keyWidth), 0) }}
	}
	op := storedType{nil, typeInt, 2, func(b *flatbuffers.Builder) { b.PrependInt32Slot(0, 8, 0) }}
	offs := []flatbuffers.UOffsetT{fieldTable(b, "key", false, key), fieldTable(b, "op", false, op)}
	for _, f := range s {
		offs = append(offs, fieldTable(b, f.Name, true, storedTypeOf(f.Type)))
	}
	b.StartVector(4, len(offs), 4)
	for i := len(offs) - 1; i >= 0; i-- {
		b.PrependUOffsetT(offs[i])
	}
	fields := b.EndVector(len(offs))
	b.StartObject(4)
	b.PrependUOffsetTSlot(1, fields, 0)
	return b.EndObject()
}

func fieldTable(b *flatbuffers.Builder, name string, nullable bool, t storedType) flatbuffers.UOffsetT {
	n := b.CreateString(name)
	b.StartObject(t.fields)
	if t.fill != nil {
		t.fill(b)
	}
	off := b.EndObject()
	b.StartVector(4, 0, 4)
	children := b.EndVector(0)
	b.StartObject(7)
	b.PrependUOffsetTSlot(0, n, 0)
	b.PrependBoolSlot(1, nullable, false)
	b.PrependByteSlot(2, t.tag, 0)
	b.PrependUOffsetTSlot(3, off, 0)
	b.PrependUOffsetTSlot(5, children, 0)
	return b.EndObject()
}

// message appends a Message with its frame: continuation marker, length, and metadata padded to 8
// bytes.
func message(b *flatbuffers.Builder, dst []byte, header byte, table flatbuffers.UOffsetT, bodyLength int) []byte {
	b.StartObject(5)
	b.PrependInt64Slot(3, int64(bodyLength), 0)
	b.PrependUOffsetTSlot(2, table, 0)
	b.PrependByteSlot(1, header, 0)
	b.PrependInt16Slot(0, metadataV5, 0)
	b.Finish(b.EndObject())
	meta := b.FinishedBytes()
	dst = binary.LittleEndian.AppendUint32(dst, 0xffffffff)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(pad8(len(meta))))
	return padded(append(dst, meta...), len(meta))
}

func pad8(n int) int { return (n + 7) &^ 7 }

// padded appends zeros that extend n bytes to a multiple of 8.
func padded(dst []byte, n int) []byte {
	var zero [8]byte
	return append(dst, zero[:pad8(n)-n]...)
}

// batchTable builds the RecordBatch table. Nulls has the null count of each column, and buffers the
// offset and length of each buffer.
func batchTable(b *flatbuffers.Builder, rows int, nulls []int, buffers [][2]int, codec Codec) flatbuffers.UOffsetT {
	b.StartVector(16, len(nulls), 8)
	for i := len(nulls) - 1; i >= 0; i-- {
		b.Prep(8, 16)
		b.PrependInt64(int64(nulls[i]))
		b.PrependInt64(int64(rows))
	}
	nodes := b.EndVector(len(nulls))
	b.StartVector(16, len(buffers), 8)
	for i := len(buffers) - 1; i >= 0; i-- {
		b.Prep(8, 16)
		b.PrependInt64(int64(buffers[i][1]))
		b.PrependInt64(int64(buffers[i][0]))
	}
	bufs := b.EndVector(len(buffers))
	var compression flatbuffers.UOffsetT
	if codec != None {
		b.StartObject(2)
		b.PrependByteSlot(0, byte(codec-1), 0)
		compression = b.EndObject()
	}
	b.StartObject(5)
	b.PrependInt64Slot(0, int64(rows), 0)
	b.PrependUOffsetTSlot(1, nodes, 0)
	b.PrependUOffsetTSlot(2, bufs, 0)
	if codec != None {
		b.PrependUOffsetTSlot(3, compression, 0)
	}
	return b.EndObject()
}

// footer returns the Footer.
func footer(b *flatbuffers.Builder, s Schema, keyWidth int, blocks []BlockInfo, metadata [][2]string) []byte {
	// FlatBuffers are built back to front, and objects cannot nest during construction. All
	// children therefore precede the Footer table, and vectors are filled in reverse.
	schema := schemaTable(b, s, keyWidth)
	b.StartVector(blockSize, 0, 8)
	dictionaries := b.EndVector(0)
	b.StartVector(blockSize, len(blocks), 8)
	for i := len(blocks) - 1; i >= 0; i-- {
		b.Prep(8, blockSize)
		b.PrependInt64(int64(blocks[i].body))
		b.Pad(4)
		b.PrependInt32(int32(blocks[i].meta))
		b.PrependInt64(blocks[i].Offset)
	}
	batches := b.EndVector(len(blocks))
	kvs := make([]flatbuffers.UOffsetT, len(metadata))
	for i, m := range metadata {
		k, v := b.CreateString(m[0]), b.CreateString(m[1])
		b.StartObject(2)
		b.PrependUOffsetTSlot(0, k, 0)
		b.PrependUOffsetTSlot(1, v, 0)
		kvs[i] = b.EndObject()
	}
	b.StartVector(4, len(kvs), 4)
	for i := len(kvs) - 1; i >= 0; i-- {
		b.PrependUOffsetT(kvs[i])
	}
	meta := b.EndVector(len(kvs))
	b.StartObject(5)
	b.PrependInt16Slot(0, metadataV5, 0)
	b.PrependUOffsetTSlot(1, schema, 0)
	b.PrependUOffsetTSlot(2, dictionaries, 0)
	b.PrependUOffsetTSlot(3, batches, 0)
	b.PrependUOffsetTSlot(4, meta, 0)
	b.Finish(b.EndObject())
	return b.FinishedBytes()
}

// rootTable returns the root table of a finished buffer.
func rootTable(b []byte) flatbuffers.Table {
	return flatbuffers.Table{Bytes: b, Pos: flatbuffers.GetUOffsetT(b)}
}

// slot returns the position of field i of a table, or 0 if it is absent.
func slot(t *flatbuffers.Table, i int) flatbuffers.UOffsetT {
	o := t.Offset(flatbuffers.VOffsetT(4 + 2*i))
	if o == 0 {
		return 0
	}
	return t.Pos + flatbuffers.UOffsetT(o)
}

// customMetadata returns a footer's custom metadata.
func customMetadata(b []byte) map[string]string {
	out := map[string]string{}
	t := rootTable(b)
	o := t.Offset(4 + 2*4)
	if o == 0 {
		return out
	}
	at := t.Vector(flatbuffers.UOffsetT(o))
	for i := range t.VectorLen(flatbuffers.UOffsetT(o)) {
		kv := flatbuffers.Table{Bytes: b, Pos: t.Indirect(at + flatbuffers.UOffsetT(4*i))}
		k, v := slot(&kv, 0), slot(&kv, 1)
		if k != 0 && v != 0 {
			out[kv.String(k)] = kv.String(v)
		}
	}
	return out
}
