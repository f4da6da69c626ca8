package assembly

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/sabot-stream/sabot/arrow/vector"
)

// decoder reads the physical values of a column chunk, one block at a time.
type decoder interface {
	// decode reads the next block, and returns the numbers of levels and non-null values.
	decode(repetitions, definitions []int16) (count, values int, err error)
	// emit converts the next n values of the block, and appends them to the leaf's buffer.
	emit(n int)
	skip(n int)
}

type readFunc[T any] func(n int64, values []T, definitions, repetitions []int16) (int64, int, error)

type typedDecoder[T any] struct {
	read    readFunc[T]
	convert func([]T)
	block   [blockSize]T // byte arrays alias the current page
	unread  []T
}

func decoderOf[T any](read readFunc[T], convert func([]T)) decoder {
	return &typedDecoder[T]{read: read, convert: convert}
}

func (d *typedDecoder[T]) decode(repetitions, definitions []int16) (int, int, error) {
	count, values, err := d.read(blockSize, d.block[:], definitions, repetitions)
	d.unread = d.block[:values]
	return int(count), values, err
}

func (d *typedDecoder[T]) emit(n int) {
	d.convert(d.unread[:n])
	d.skip(n)
}

func (d *typedDecoder[T]) skip(n int) { d.unread = d.unread[n:] }

func newDecoder(chunk file.ColumnChunkReader, b *buffer) decoder {
	switch c := chunk.(type) {
	case *file.BooleanColumnChunkReader:
		return decoderOf(c.ReadBatchInPage, func(v []bool) { b.data = append(b.data, vector.AsBytes(v)...) })
	case *file.Float32ColumnChunkReader:
		return decoderOf(c.ReadBatchInPage, func(v []float32) { b.data = append(b.data, vector.AsBytes(v)...) })
	case *file.Float64ColumnChunkReader:
		return decoderOf(c.ReadBatchInPage, func(v []float64) { b.data = append(b.data, vector.AsBytes(v)...) })
	case *file.Int32ColumnChunkReader:
		return decoderOf(c.ReadBatchInPage, func(v []int32) { appendIntegers(b, v) })
	case *file.Int64ColumnChunkReader:
		return decoderOf(c.ReadBatchInPage, func(v []int64) { appendIntegers(b, v) })
	case *file.Int96ColumnChunkReader:
		return decoderOf(c.ReadBatchInPage, b.appendInt96)
	case *file.ByteArrayColumnChunkReader:
		return decoderOf(c.ReadBatchInPage, func(v []parquet.ByteArray) { appendByteArrays(b, v) })
	}
	c := chunk.(*file.FixedLenByteArrayColumnChunkReader)
	return decoderOf(c.ReadBatchInPage, func(v []parquet.FixedLenByteArray) { appendByteArrays(b, v) })
}

// buffer accumulates the values of one Arrow array. Booleans take a byte each until finish.
type buffer struct {
	kind    arrow.Type
	width   int // bytes per value; 0 if it varies
	charge  func(bytes int)
	data    []byte
	offsets []int32
}

func newBuffer(t arrow.DataType, charge func(int)) buffer {
	if e, ok := t.(arrow.ExtensionType); ok {
		t = e.StorageType()
	}
	b := buffer{kind: t.ID(), charge: charge}
	if fixed, ok := t.(arrow.FixedWidthDataType); ok {
		b.width = (fixed.BitWidth() + 7) / 8
	}
	return b
}

// start allocates memory for an array that is slightly larger than the previous one.
func (b *buffer) start() {
	b.data = make([]byte, 0, len(b.data)+len(b.data)/8+64)
	b.offsets = make([]int32, 1, len(b.offsets)+len(b.offsets)/8+1)
}

// finish returns the array's buffers, excluding the validity bitmap.
func (b *buffer) finish() []*memory.Buffer {
	data := b.data
	if b.kind == arrow.BOOL {
		data = make([]byte, (len(b.data)+7)/8)
		for i, v := range b.data {
			data[i>>3] |= v << (i & 7)
		}
	}
	if b.width == 0 {
		return []*memory.Buffer{memory.NewBufferBytes(arrow.GetBytes(b.offsets)), memory.NewBufferBytes(data)}
	}
	return []*memory.Buffer{memory.NewBufferBytes(data)}
}

// extend appends n zero values of fixed width, and returns their bytes.
func (b *buffer) extend(n int) []byte {
	at := len(b.data)
	b.data = append(b.data, make([]byte, n*b.width)...)
	return b.data[at:]
}

func (b *buffer) appendNull() {
	b.extend(1)
	if b.width == 0 {
		b.offsets = append(b.offsets, int32(len(b.data)))
	}
}

func appendIntegers[T int32 | int64](b *buffer, values []T) {
	out := b.extend(len(values))
	switch b.width {
	case 1:
		narrow(out, values)
	case 2:
		narrow(vector.FromBytes[uint16](out), values)
	case arrow.Decimal128SizeBytes:
		words := vector.FromBytes[int64](out)
		for i, v := range values {
			words[2*i], words[2*i+1] = int64(v), int64(v)>>63
		}
	default:
		copy(out, vector.AsBytes(values))
	}
}

func narrow[To uint8 | uint16, From int32 | int64](out []To, values []From) {
	for i, v := range values {
		out[i] = To(v)
	}
}

// appendInt96 converts the timestamps of Spark, Hive and Impala: nanoseconds of the day, and a
// Julian day. Nanoseconds since 1970 would cover only the years 1677 to 2262.
func (b *buffer) appendInt96(values []parquet.Int96) {
	const unixJulianDay, microsPerDay = 2_440_588, 86_400_000_000
	le := binary.LittleEndian
	for _, v := range values {
		nanos, day := int64(le.Uint64(v[:8])), int64(int32(le.Uint32(v[8:])))
		b.data = le.AppendUint64(b.data, uint64((day-unixJulianDay)*microsPerDay+nanos/1000))
	}
}

func appendByteArrays[T ~[]byte](b *buffer, values []T) {
	if b.width > 0 {
		out, put := b.extend(len(values)), func(to, v []byte) { copy(to, v) }
		if arrow.IsDecimal(b.kind) {
			put = putDecimal
		} else if b.kind == arrow.INTERVAL_MONTH_DAY_NANO {
			put = putInterval
		}
		for i, v := range values {
			put(out[i*b.width:][:b.width], v)
		}
		return
	}
	size := 0
	for _, v := range values {
		size += len(v)
	}
	b.charge(size)
	for _, v := range values {
		b.data = append(b.data, v...)
		b.offsets = append(b.offsets, int32(len(b.data)))
	}
}

// putInterval converts months, days and milliseconds to months, days and nanoseconds.
func putInterval(to, v []byte) {
	copy(to, v[:8])
	binary.LittleEndian.PutUint64(to[8:], uint64(binary.LittleEndian.Uint32(v[8:]))*1e6)
}

// putDecimal converts a big-endian two's complement number to little-endian. to must be zeroed.
func putDecimal(to, v []byte) {
	sign := byte(int8(v[0]) >> 7)
	for ; len(v) > len(to); v = v[1:] {
		if v[0] != sign || byte(int8(v[1])>>7) != sign {
			panic("a decimal exceeds its precision")
		}
	}
	for i, x := range v {
		to[len(v)-1-i] = x
	}
	for i := len(v); sign != 0 && i < len(to); i++ {
		to[i] = sign
	}
}
