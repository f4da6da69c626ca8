package file_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// mixed returns records of which some have dictionaries.
type mixed struct {
	array.RecordReader
	recs []arrow.RecordBatch
	at   int
}

func (m *mixed) Schema() *arrow.Schema          { return m.recs[0].Schema() }
func (m *mixed) Next() bool                     { m.at++; return m.at <= len(m.recs) }
func (m *mixed) RecordBatch() arrow.RecordBatch { return m.recs[m.at-1] }
func (m *mixed) Err() error                     { return nil }

// Dictionary-encoded input is written to Parquet with a plain string type.
func TestDictionariesBecomeStrings(t *testing.T) {
	tier.Integration(t)
	if !connectors.OfSink(file.Sink{}).Dictionaries || connectors.OfSink(file.Sink{Format: file.CSV}).Dictionaries ||
		connectors.OfSink(file.Sink{PartitionBy: []string{"s"}}).Dictionaries {
		t.Error("sinks of whole Parquet files take dictionaries, and no others")
	}
	record := func(typ arrow.DataType, rows ...string) arrow.RecordBatch {
		b := array.NewBuilder(memory.DefaultAllocator, typ)
		for _, row := range rows {
			if err := b.AppendValueFromString(row); err != nil {
				t.Fatal(err)
			}
		}
		schema := arrow.NewSchema([]arrow.Field{{Name: "s", Type: typ, Nullable: true}}, nil)
		return array.NewRecordBatch(schema, []arrow.Array{b.NewArray()}, int64(len(rows)))
	}
	coded := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: arrow.BinaryTypes.String}
	first, second := record(coded, "a", "b", "a", "(null)"), record(arrow.BinaryTypes.String, "c", "b")
	for _, recs := range [][]arrow.RecordBatch{{first, second, first}, {second, first}, {first, first, record(coded, "c", "a")}} {
		var body bytes.Buffer
		if err := file.Write(&body, file.Parquet, &mixed{recs: recs}); err != nil {
			t.Fatal(err)
		}
		got, err := pqarrow.ReadTable(t.Context(), bytes.NewReader(body.Bytes()), parquet.NewReaderProperties(nil),
			pqarrow.ArrowReadProperties{}, memory.DefaultAllocator)
		if err != nil {
			t.Fatal(err)
		}
		if f := got.Schema().Field(0); f.Type.ID() != arrow.STRING {
			t.Errorf("the file has a column of type %s", f.Type)
		}
		want := ""
		for _, r := range recs {
			for i := range int(r.NumRows()) {
				want += r.Column(0).ValueStr(i)
			}
		}
		text := ""
		for _, c := range got.Column(0).Data().Chunks() {
			for i := range c.Len() {
				text += c.ValueStr(i)
			}
		}
		if text != want {
			t.Errorf("the file has %q, want %q", text, want)
		}
	}
}

// Low-cardinality Parquet strings may be read as dictionaries, with the same values.
func TestReadDictionaries(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "few", Type: arrow.BinaryTypes.String, Nullable: true},
		{Name: "all", Type: arrow.BinaryTypes.String},
	}, nil)
	b, want := batch.NewBuilder(schema), [2][]string{}
	for i := range 20_000 {
		row := []string{fmt.Sprint("a text that repeats ", i%300), fmt.Sprint("a text of its own ", i)}
		if i%1000 == 0 {
			row[0] = array.NullValueStr
			b.AppendNull(0)
		} else {
			b.AppendString(0, row[0])
		}
		b.AppendString(1, row[1])
		want[0], want[1] = append(want[0], row[0]), append(want[1], row[1])
	}
	rows, err := array.NewRecordReader(schema, []arrow.RecordBatch{array.NewRecordBatch(schema, b.Build(), 20_000)})
	if err != nil {
		t.Fatal(err)
	}
	var body bytes.Buffer
	if err := file.Write(&body, file.Parquet, rows); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "texts.parquet")
	if err := os.WriteFile(path, body.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dictionaries := range []bool{false, true} {
		src := file.Source{URL: path}
		columns, splits, err := src.Describe(t.Context(), connectors.DescribeRequest{})
		if err != nil {
			t.Fatal(err)
		}
		r, err := src.Open(t.Context(),
			connectors.OpenRequest{Schema: columns, Split: splits[0], Dictionaries: dictionaries})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		for at := 0; at < len(want[0]); {
			c, err := r.Read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for k, col := range c.Rows.Columns() {
				if coded := col.DataType().ID() == arrow.DICTIONARY; coded != (dictionaries && k == 0) {
					t.Fatalf("column %d from row %d is of type %s", k, at, col.DataType())
				}
				for i := range col.Len() {
					if got := col.ValueStr(i); got != want[k][at+i] {
						t.Fatalf("column %d of row %d is %q, want %q", k, at+i, got, want[k][at+i])
					}
				}
			}
			at += int(c.Rows.NumRows())
			c.Rows.Release()
		}
	}
}
