package parquet

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/compress"
	pq "github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/codec/parquet/columnwriter"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
)

// scanAll returns the batches of the first column.
func scanAll(content []byte, o ScanOptions) (batches []arrow.RecordBatch, _ error) {
	f, err := Open("test", bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	o.Columns = []int{0}
	s, err := f.Scan(o)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	for rec, _, err := s.Next(); err != io.EOF; rec, _, err = s.Next() {
		if err != nil {
			return nil, err
		}
		batches = append(batches, rec)
	}
	return batches, nil
}

func TestLegacyLists(t *testing.T) {
	required, repeated := parquet.Repetitions.Required, parquet.Repetitions.Repeated
	number := func(r parquet.Repetition) schema.Node { return schema.NewInt32Node("n", r, -1) }
	group := func(name string, r parquet.Repetition, of schema.Node) *schema.GroupNode {
		return schema.MustGroup(schema.NewGroupNode(name, r, schema.FieldList{of}, -1))
	}
	list := func(r parquet.Repetition, of schema.Node) schema.Node {
		return schema.MustGroup(schema.NewGroupNodeConverted("n", r, schema.FieldList{of}, schema.ConvertedTypes.List, -1))
	}
	for column, want := range map[schema.Node]string{
		number(repeated):                                             `[1,2]`,
		list(required, number(repeated)):                             `[1,2]`,
		list(required, group("bag", repeated, number(required))):     `[1,2]`,
		list(required, group("array", repeated, number(required))):   `[{"n":1},{"n":2}]`,
		list(required, group("n_tuple", repeated, number(required))): `[{"n":1},{"n":2}]`,
		list(required, list(repeated, number(repeated))):             `[[1],[2]]`,
	} {
		var b bytes.Buffer
		w := pq.NewParquetWriter(&b, group("root", required, column))
		rows, _ := w.AppendRowGroupChecked()
		c, _ := rows.NextColumn()
		d := c.Descr().MaxDefinitionLevel()
		_, err := c.(*pq.Int32ColumnChunkWriter).WriteBatch([]int32{1, 2}, []int16{d, d, 0}, []int16{0, 1, 0})
		if err = errors.Join(err, c.Close(), w.Close()); err != nil {
			t.Fatal(err)
		}
		got, err := scanAll(b.Bytes(), ScanOptions{})
		if err != nil {
			t.Fatal(err)
		}
		nestedtest.Equal(t, nestedtest.Lines(got[0]), []string{`{"n":` + want + `}`, `{"n":[]}`})
	}
}

// The file is small, because its large strings repeat.
func TestNestedScanIsBounded(t *testing.T) {
	const rows = 300
	typ := types.Named("struct(text string, n int64)[]")
	s := arrow.NewSchema([]arrow.Field{{Name: "c", Type: typ}}, nil)
	v, _ := types.Parse(typ, `[{"n":1,"text":"`+strings.Repeat("x", decodeBytes/256)+`"}]`)
	b := batch.NewBuilder(s)
	b.Append(0, v)
	row := array.NewRecordBatch(s, b.Build(), 1)
	var file bytes.Buffer
	w, err := columnwriter.New(&file, s)
	for range rows {
		err = errors.Join(err, w.Write(row))
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	all, err := scanAll(file.Bytes(), ScanOptions{StartRow: 1})
	total := int64(1)
	for _, rec := range all {
		total += rec.NumRows()
		if batch.Bytes(rec.Columns()) > decodeBytes {
			t.Errorf("a batch has %d bytes", batch.Bytes(rec.Columns()))
		}
	}
	if err != nil || total != rows {
		t.Fatalf("read %d rows, want %d: %v", total, rows, err)
	}
	// Destroy the first chunk. A scan of the other field must not touch it.
	copy(file.Bytes()[4:], bytes.Repeat([]byte{0xff}, 100))
	pruned, err := scanAll(file.Bytes(), ScanOptions{StartRow: rows - 1, Types: []arrow.DataType{types.Named("struct(n int64)[]")}})
	if err != nil {
		t.Fatal(err)
	}
	nestedtest.Equal(t, nestedtest.Lines(pruned[0]), []string{`{"c":[{"n":1}]}`})
}

func FuzzHadoopLZ4(f *testing.F) {
	c, _ := compress.GetCodec(privateCodecs + compress.Codecs.Lz4)
	for _, page := range []string{
		"\x40abcd", // no framing
		"\x00\x00\x00\x04\x00\x00\x00\x05\x40abcd",
		"\x00\x00\x00\x04\x00\x00\x00\x03\x20ab\x00\x00\x00\x03\x20cd",
	} {
		if got, err := compress.Decode(c, make([]byte, 4), []byte(page)); string(got) != "abcd" {
			f.Errorf("%q gave %q, %v", page, got, err)
		}
		f.Add([]byte(page), uint8(4))
	}
	f.Fuzz(func(_ *testing.T, page []byte, size uint8) { _, _ = compress.Decode(c, make([]byte, size), page) })
}
