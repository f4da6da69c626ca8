package columnreader_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/compress"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/internal/codec/parquet/columnreader"
)

var types = []arrow.DataType{arrow.PrimitiveTypes.Int64, arrow.PrimitiveTypes.Uint32, arrow.PrimitiveTypes.Float64,
	arrow.PrimitiveTypes.Float32, arrow.FixedWidthTypes.Date32, &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"},
	arrow.BinaryTypes.String, arrow.BinaryTypes.Binary, arrow.BinaryTypes.LargeString}

// random returns an array of n rows with a number of different values. Nulls come in runs.
func random(rng *rand.Rand, t arrow.DataType, n, different, nulls int) arrow.Array {
	b := array.NewBuilder(memory.DefaultAllocator, t)
	defer b.Release()
	for b.Len() < n {
		if nulls > 0 && rng.IntN(100) < nulls {
			for range min(n-b.Len(), 1+rng.IntN(20)) {
				b.AppendNull()
			}
			continue
		}
		v := rng.IntN(different)
		text := fmt.Sprint(v)
		switch b := b.(type) {
		case *array.Date32Builder:
			b.Append(arrow.Date32(v))
			continue
		case *array.TimestampBuilder:
			b.Append(arrow.Timestamp(v))
			continue
		case *array.BinaryBuilder:
			b.Append([]byte(strings.Repeat("-", v%40) + text))
			continue
		case *array.StringBuilder:
			text = strings.Repeat("-", v%40) + text
		}
		if err := b.AppendValueFromString(text); err != nil {
			panic(err)
		}
	}
	return b.NewArray()
}

// The reader returns the values that were written, for any page layout and read size.
func TestReader(t *testing.T) {
	const rows = 5000
	rng := rand.New(rand.NewPCG(1, 2))
	for range 150 {
		typ := types[rng.IntN(len(types))]
		different, nulls := 1+rng.IntN(1<<rng.IntN(13)), []int{0, 0, 1, 30, 100}[rng.IntN(5)]
		optional := nulls > 0 || rng.IntN(2) == 0
		version := []parquet.DataPageVersion{parquet.DataPageV1, parquet.DataPageV2}[rng.IntN(2)]
		dictionary := rng.IntN(3) > 0
		name := fmt.Sprintf("%s, %d values, %d%% nulls, optional %v, page version %v, dictionary %v", typ, different, nulls, optional,
			version, dictionary)
		want := random(rng, typ, rows, different, nulls)
		schema := arrow.NewSchema([]arrow.Field{{Name: "c", Type: typ, Nullable: optional}}, nil)
		var b bytes.Buffer
		w, err := pqarrow.NewFileWriter(schema, &b, parquet.NewWriterProperties(parquet.WithDictionaryDefault(dictionary),
			parquet.WithDataPageVersion(version), parquet.WithDataPageSize(int64(100+rng.IntN(20_000))),
			parquet.WithBatchSize(int64(1+rng.IntN(1000))), parquet.WithDictionaryPageSizeLimit(int64(1+rng.IntN(100_000))),
			parquet.WithCompression(compress.Codecs.Snappy)), pqarrow.DefaultWriterProps())
		if err != nil {
			t.Fatal(err)
		}
		if err := w.Write(array.NewRecordBatch(schema, []arrow.Array{want}, rows)); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		check(t, rng, name, b.Bytes(), want, optional)
	}
}

// some returns some of the numbers below n.
func some(rng *rand.Rand, n int) (rows []int32) {
	fraction := []int{0, 1, 10, 90}[rng.IntN(4)]
	for i := range n {
		if rng.IntN(100) < fraction {
			rows = append(rows, int32(i))
		}
	}
	return rows
}

// check reads the column in parts of random sizes, of which it skips some.
func check(t *testing.T, rng *rand.Rand, name string, body []byte, want arrow.Array, optional bool) {
	t.Helper()
	f, err := file.NewParquetReader(bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	pages, err := f.RowGroup(0).GetColumnPageReader(0)
	if err != nil {
		t.Fatal(err)
	}
	typ := columnreader.TypeOf(f.MetaData().Schema.Column(0).PhysicalType(), want.DataType())
	if typ == nil {
		t.Fatalf("%s: the column is not supported", name)
	}
	r := columnreader.NewReader(pages, typ, optional, memory.DefaultAllocator)
	defer r.Close()
	if rng.IntN(2) == 0 {
		r.KeepDictionaries()
	}
	for at := 0; at < want.Len(); {
		n := 1 + rng.IntN(1<<rng.IntN(13))
		if rng.IntN(4) == 0 {
			if got, err := r.Skip(n); err != nil || got != min(n, want.Len()-at) {
				t.Fatalf("%s: skip %d rows at %d: %d, %v", name, n, at, got, err)
			}
			at += n
			continue
		}
		wanted, read := func(int) bool { return true }, func() (arrow.Array, error) { return r.Next(n) }
		all := rng.IntN(2) == 0
		if !all {
			rows := some(rng, n)
			wanted = func(i int) bool { _, ok := slices.BinarySearch(rows, int32(i)); return ok }
			read = func() (arrow.Array, error) { return r.Select(n, rows) }
		}
		got, err := read()
		if err != nil {
			t.Fatalf("%s: read %d rows at %d: %v", name, n, at, err)
		}
		if got.Len() != min(n, want.Len()-at) {
			t.Fatalf("%s: %d rows at %d, want %d", name, got.Len(), at, min(n, want.Len()-at))
		}
		part := array.NewSlice(want, int64(at), int64(at+got.Len()))
		if all && part.NullN() != got.NullN() {
			t.Fatalf("%s: %d nulls at %d, want %d", name, got.NullN(), at, part.NullN())
		}
		for i := range got.Len() {
			if (wanted(i) && got.IsNull(i) != part.IsNull(i)) || (wanted(i) && got.ValueStr(i) != part.ValueStr(i)) {
				t.Fatalf("%s: row %d is %s, want %s", name, at+i, got.ValueStr(i), part.ValueStr(i))
			}
		}
		at += got.Len()
	}
	if rest, err := r.Next(1); err != nil || rest.Len() != 0 {
		t.Errorf("%s: after the end: %v, %v, want no row", name, rest, err)
	}
}
