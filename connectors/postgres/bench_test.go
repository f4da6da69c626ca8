package postgres

import (
	"io"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// BenchmarkCopyText compares encoding rows for COPY with a plain copy of as many bytes.
func BenchmarkCopyText(b *testing.B) {
	const n = 8192
	schema := arrow.NewSchema([]arrow.Field{{Name: "id", Type: arrow.PrimitiveTypes.Int64}, {Name: "name", Type: arrow.BinaryTypes.String},
		{Name: "at", Type: &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}}, {Name: "x", Type: arrow.PrimitiveTypes.Float64}}, nil)
	builder := array.NewRecordBuilder(memory.DefaultAllocator, schema)
	defer builder.Release()
	for i := range n {
		builder.Field(0).(*array.Int64Builder).Append(int64(i) * 1e6)
		builder.Field(1).(*array.StringBuilder).Append("a name of usual length")
		builder.Field(2).(*array.TimestampBuilder).Append(arrow.Timestamp(1.7e15 + float64(i)*1e6))
		builder.Field(3).(*array.Float64Builder).Append(float64(i) / 8)
	}
	rec := builder.NewRecordBatch()
	defer rec.Release()
	size := int64(0)
	buffer := make([]byte, 64<<10)
	read := func(b *testing.B, memory []byte) []byte {
		rows, err := array.NewRecordReader(schema, []arrow.RecordBatch{rec})
		if err != nil {
			b.Fatal(err)
		}
		defer rows.Release()
		c := &copyEncoder{rows: rows, columns: []boundColumn{{index: 0}, {index: 1}, {index: 2}, {index: 3}}, scratch: memory}
		size = 0
		for err == nil {
			var n int
			n, err = c.Read(buffer)
			size += int64(n)
		}
		if err != io.EOF {
			b.Fatal(err)
		}
		return c.scratch
	}
	memory := read(b, nil)
	b.Run("encode", func(b *testing.B) {
		b.ReportAllocs()
		b.SetBytes(size)
		for b.Loop() {
			memory = read(b, memory)
		}
		b.ReportMetric(float64(b.N)*n/b.Elapsed().Seconds()/1e6, "Mrows/s")
	})
	b.Run("copy", func(b *testing.B) {
		b.SetBytes(size)
		from, to := make([]byte, size), make([]byte, size)
		for b.Loop() {
			copy(to, from)
		}
	})
}
