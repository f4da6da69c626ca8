package columnwriter_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/internal/codec/parquet/columnwriter"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var types = []arrow.DataType{
	arrow.FixedWidthTypes.Boolean, arrow.PrimitiveTypes.Int8, arrow.PrimitiveTypes.Int16, arrow.PrimitiveTypes.Int32,
	arrow.PrimitiveTypes.Int64, arrow.PrimitiveTypes.Uint8, arrow.PrimitiveTypes.Uint16, arrow.PrimitiveTypes.Uint32,
	arrow.PrimitiveTypes.Uint64, arrow.PrimitiveTypes.Float32, arrow.PrimitiveTypes.Float64, arrow.BinaryTypes.String,
	arrow.BinaryTypes.Binary, arrow.FixedWidthTypes.Date32, &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"},
	arrow.Null, &arrow.Decimal128Type{Precision: 20, Scale: 3}, &arrow.Decimal128Type{Precision: 38, Scale: 0},
}

var columns = flag.Int("columns", 60, "number of random columns to write")

// shape says which values a random column has.
type shape struct {
	different int // how many values
	nulls     int // percent
	run       int // longest run of equal values
	long      int // longest text
}

func randomShape(rng *rand.Rand) shape {
	return shape{
		different: 1 + rng.IntN(1<<rng.IntN(18)),
		nulls:     []int{0, 0, 1, 50, 100}[rng.IntN(5)],
		run:       1 + rng.IntN(1<<rng.IntN(9)),
		long:      1 << rng.IntN(9),
	}
}

// random returns an array of n rows.
func random(rng *rand.Rand, t arrow.DataType, n int, s shape) arrow.Array {
	b := array.NewBuilder(memory.DefaultAllocator, t)
	defer b.Release()
	for b.Len() < n {
		run, v := min(n-b.Len(), 1+rng.IntN(s.run)), uint64(rng.IntN(s.different))
		null := rng.IntN(100) < s.nulls
		for range run {
			if null || t == arrow.Null {
				b.AppendNull()
			} else {
				appendValue(b, v, s.long)
			}
		}
	}
	return b.NewArray()
}

// appendValue appends the value that belongs to v.
func appendValue(b array.Builder, v uint64, long int) {
	wide := v * 0x9e3779b97f4a7c15 >> (v % 64)
	text := strings.Repeat("–", int(v)%long) + fmt.Sprint(v)
	if v%17 == 0 {
		text = ""
	}
	switch b := b.(type) {
	case *array.BooleanBuilder:
		b.Append(v%2 == 1)
	case *array.Int8Builder:
		b.Append(int8(wide))
	case *array.Int16Builder:
		b.Append(int16(wide))
	case *array.Int32Builder:
		b.Append(int32(wide))
	case *array.Int64Builder:
		b.Append(int64(wide))
	case *array.Uint8Builder:
		b.Append(uint8(wide))
	case *array.Uint16Builder:
		b.Append(uint16(wide))
	case *array.Uint32Builder:
		b.Append(uint32(wide))
	case *array.Uint64Builder:
		b.Append(wide)
	case *array.Float32Builder:
		b.Append(math.Float32frombits(uint32(wide)))
	case *array.Float64Builder:
		b.Append(math.Float64frombits(wide))
	case *array.StringBuilder:
		b.Append(text)
	case *array.BinaryBuilder:
		b.Append([]byte(text))
	case *array.Date32Builder:
		b.Append(arrow.Date32(int32(wide)))
	case *array.TimestampBuilder:
		b.Append(arrow.Timestamp(wide))
	case *array.Decimal128Builder:
		b.Append(decimal128.FromI64(int64(wide) / 2))
	default:
		panic(fmt.Sprintf("no value for %T", b))
	}
}

// write writes a column in batches and ends row groups at random. The batches are slices of larger
// arrays, and some string batches are dictionary-encoded.
func write(t testing.TB, rng *rand.Rand, nullable bool, all arrow.Array, maximum int) []byte {
	t.Helper()
	schema := arrow.NewSchema([]arrow.Field{{Name: "c", Type: all.DataType(), Nullable: nullable}}, nil)
	var b bytes.Buffer
	w, err := columnwriter.New(&b, schema)
	if err != nil {
		t.Fatal(err)
	}
	for at := 0; at < all.Len(); {
		n := min(all.Len()-at, 1+rng.IntN(maximum))
		part, of := array.NewSlice(all, int64(at), int64(at+n)), schema
		if id := all.DataType().ID(); (id == arrow.STRING || id == arrow.BINARY) && rng.IntN(2) == 0 {
			part = coded(t, part)
			of = arrow.NewSchema([]arrow.Field{{Name: "c", Type: part.DataType(), Nullable: nullable}}, nil)
		}
		if err := w.Write(array.NewRecordBatch(of, []arrow.Array{part}, int64(n))); err != nil {
			t.Fatal(err)
		}
		at += n
		if rng.IntN(10) == 0 {
			if err := w.EndRowGroup(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// coded dictionary-encodes a string column.
func coded(t testing.TB, strs arrow.Array) arrow.Array {
	t.Helper()
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: strs.DataType()}
	b := array.NewDictionaryBuilder(memory.DefaultAllocator, typ)
	defer b.Release()
	if err := b.AppendArray(strs); err != nil {
		t.Fatal(err)
	}
	return b.NewArray()
}

// Arrow-go reads back arbitrary values, regardless of batch and row group boundaries.
func TestArrowReads(t *testing.T) {
	tier.Integration(t)
	rng := rand.New(rand.NewPCG(1, 2))
	for range *columns {
		typ, s, rows := types[rng.IntN(len(types))], randomShape(rng), rng.IntN(1<<(6+rng.IntN(12)))
		nullable := s.nulls > 0 || typ == arrow.Null || rng.IntN(2) == 0
		maximum := 1 + rng.IntN(1<<(4+rng.IntN(14)))
		name := fmt.Sprintf("%s, %d rows in parts of up to %d, nullable %v: %+v", typ, rows, maximum, nullable, s)
		want := random(rng, typ, rows, s)
		compare(t, name, write(t, rng, nullable, want, maximum), want)
	}
}

// A value may be larger than a page and a dictionary, and a page may end in the middle of a batch because of its size.
func TestLongStrings(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	b := array.NewStringBuilder(memory.DefaultAllocator)
	for i := range 300 {
		switch {
		case i%100 == 50:
			b.Append(strings.Repeat("long", 600_000+i))
		case i%7 == 0:
			b.AppendNull()
		default:
			b.Append(strings.Repeat(fmt.Sprint(i%40), rng.IntN(20_000)))
		}
	}
	want := b.NewArray()
	compare(t, "long texts", write(t, rng, true, want, 200), want)
}

// A null may also be a value of the dictionary, to which rows refer.
func TestNullInDictionary(t *testing.T) {
	strs := array.NewStringBuilder(memory.DefaultAllocator)
	strs.AppendValues([]string{"a", "", "b"}, []bool{true, false, true})
	indices := array.NewInt32Builder(memory.DefaultAllocator)
	indices.AppendValues([]int32{2, 1, 0, 1, 2, 0}, []bool{true, true, true, true, false, true})
	values := strs.NewArray()
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: values.DataType()}
	schema := arrow.NewSchema([]arrow.Field{{Name: "c", Type: values.DataType(), Nullable: true}}, nil)
	var b bytes.Buffer
	w, err := columnwriter.New(&b, schema)
	if err != nil {
		t.Fatal(err)
	}
	rows := array.NewDictionaryArray(typ, indices.NewArray(), values)
	of := arrow.NewSchema([]arrow.Field{{Name: "c", Type: typ, Nullable: true}}, nil)
	if err := w.Write(array.NewRecordBatch(of, []arrow.Array{rows}, 6)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	strs.AppendValues([]string{"b", "", "a", "", "", "a"}, []bool{true, false, true, false, false, true})
	compare(t, "a null in the dictionary", b.Bytes(), strs.NewArray())
}

// The footer lists the encodings that the pages use. Readers that skip row groups by their
// dictionary rely on it.
func TestFullDictionary(t *testing.T) {
	b := array.NewInt64Builder(memory.DefaultAllocator)
	for i := range int64(400_000) {
		if i < 100_000 {
			b.Append(i % 1000)
		} else {
			b.Append(i)
		}
	}
	want := b.NewArray()
	body := write(t, rand.New(rand.NewPCG(0, 0)), true, want, want.Len()+1)
	compare(t, "many numbers", body, want)
	if again := write(t, rand.New(rand.NewPCG(0, 0)), true, want, want.Len()+1); !bytes.Equal(body, again) {
		t.Error("the same rows have given two different files")
	}
	f, err := file.NewParquetReader(bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	c, err := f.MetaData().RowGroup(0).ColumnChunk(0)
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{}
	for _, s := range c.EncodingStats() {
		listed[fmt.Sprint(s.PageType, " ", s.Encoding)] = true
	}
	if len(listed) != 3 {
		t.Errorf("the footer lists %v, want a dictionary, pages that refer to it and plain ones", listed)
	}
}

// compare compares a file, as arrow-go reads it, with the rows it should have. It also checks the
// footer's min/max statistics against arrow-go.
func compare(t *testing.T, name string, body []byte, want arrow.Array) {
	t.Helper()
	f, err := file.NewParquetReader(bytes.NewReader(body))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	defer f.Close()
	r, err := pqarrow.NewFileReader(f, pqarrow.ArrowReadProperties{}, memory.DefaultAllocator)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	at := int64(0)
	for g := range f.NumRowGroups() {
		n := f.RowGroup(g).NumRows()
		got, err := r.RowGroup(g).ReadTable(context.Background(), []int{0})
		if err != nil {
			t.Fatalf("%s: row group %d: %v", name, g, err)
		}
		part := array.NewSlice(want, at, at+n)
		equal(t, fmt.Sprintf("%s: row group %d", name, g), got.Column(0).Data(), part)
		sameLimits(t, name, f, g, part)
		at += n
	}
	if at != int64(want.Len()) {
		t.Fatalf("%s: %d rows, want %d", name, at, want.Len())
	}
}

func equal(t *testing.T, name string, got *arrow.Chunked, want arrow.Array) {
	t.Helper()
	if got.Len() != want.Len() {
		t.Fatalf("%s: %d rows, want %d", name, got.Len(), want.Len())
	}
	at := 0
	for _, c := range got.Chunks() {
		part := array.NewSlice(want, int64(at), int64(at+c.Len()))
		if !array.ApproxEqual(c, part, array.WithNaNsEqual(true), array.WithAbsTolerance(0)) {
			for i := range c.Len() {
				if c.IsNull(i) != part.IsNull(i) || c.ValueStr(i) != part.ValueStr(i) {
					t.Fatalf("%s: row %d is %s, want %s", name, at+i, c.ValueStr(i), part.ValueStr(i))
				}
			}
		}
		at += c.Len()
	}
}

// sameLimits checks that arrow-go's writer computes the same statistics for a row group.
func sameLimits(t *testing.T, name string, f *file.Reader, group int, rows arrow.Array) {
	t.Helper()
	var b bytes.Buffer
	schema := arrow.NewSchema([]arrow.Field{{Name: "c", Type: rows.DataType(), Nullable: true}}, nil)
	w, err := pqarrow.NewFileWriter(schema, &b, nil, pqarrow.DefaultWriterProps())
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Write(array.NewRecordBatch(schema, []arrow.Array{rows}, int64(rows.Len()))); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	theirs, err := file.NewParquetReader(bytes.NewReader(b.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	limits := func(f *file.Reader, group int) string {
		c, err := f.MetaData().RowGroup(group).ColumnChunk(0)
		if err != nil {
			t.Fatal(err)
		}
		s, err := c.Statistics()
		if err != nil {
			t.Fatalf("%s: read the statistics: %v", name, err)
		}
		if s == nil { // the type null has no order
			return "none"
		}
		if !s.HasMinMax() {
			return fmt.Sprintf("%d nulls", s.NullCount())
		}
		return fmt.Sprintf("%x to %x, %d nulls", s.EncodeMin(), s.EncodeMax(), s.NullCount())
	}
	if got, want := limits(f, group), limits(theirs, 0); got != want {
		t.Errorf("%s: row group %d: limits %s, arrow-go has %s", name, group, got, want)
	}
}
