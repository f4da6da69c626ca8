package file_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal256"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// columnOf returns rows with the column c0.
func columnOf(t *testing.T, typeName string, values ...string) arrow.RecordBatch {
	schema := oneColumn(types.Named(typeName))
	b := vector.NewBuilder(schema)
	for _, text := range values {
		v, ok := types.Parse(schema.Field(0).Type, text)
		if !ok {
			t.Fatalf("%q is not a %s", text, typeName)
		}
		b.Append(0, v)
	}
	return array.NewRecordBatch(schema, b.Build(), int64(len(values)))
}

func TestNumericsThatDoNotFitAreRefused(t *testing.T) {
	rows := columnOf(t, "numeric(*, 2)[]", `[1.5]`, `[1,"NaN"]`, `[]`, `[1e36]`, `[-9e35]`)
	for format, want := range map[file.Format]string{file.Parquet: "1 3 ", file.Arrow: "1 3 ", file.Avro: "1 3 ", file.CSV: ""} {
		refused, err := file.Sink{Format: format, Avro: avro.Files{}}.Refused(t.Context(), rows)
		got := ""
		for _, r := range refused {
			got += fmt.Sprint(r.Row, " ")
		}
		if err != nil || got != want {
			t.Errorf("%s refuses %v, with the error %v", format, refused, err)
		}
	}
}

func TestNumericsAsTextGetANotice(t *testing.T) {
	for typeName, want := range map[string]int{"numeric": 1, "numeric(40, 2)": 1, "numeric(*, 2)": 0} {
		var notices []string
		req := connectors.InspectRequest{Schema: oneColumn(types.Named(typeName))}
		req.Notice = func(notice string) { notices = append(notices, notice) }
		for _, req.Published = range []bool{false, true} {
			if _, err := (file.Sink{URL: t.TempDir()}).Inspect(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
		if len(notices) != want {
			t.Errorf("%s: got the notices %q", typeName, notices)
		}
	}
}

func TestDuckDBReadsNativeTypes(t *testing.T) {
	program := servertest.DuckDB(t)
	const id = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
	rows := columnOf(t, "struct(id uuid, total numeric(*, 2), mean numeric, code char(3))",
		`{"id":"`+id+`","total":1.5,"mean":1.50,"code":"a"}`)
	s := folderOf(t, file.Parquet, encodeSlices(t, file.Parquet, rows))
	query := fmt.Sprintf("select typeof(c0), c0.* from read_parquet('%s') where c0.id = '%s'", s.URL, id)
	out, err := exec.Command(program, "-list", "-noheader", "-c", query).CombinedOutput()
	want := "STRUCT(id UUID, total DECIMAL(38,2), mean VARCHAR, code VARCHAR)|" + id + "|1.50|1.50|a  \n"
	if err != nil || !strings.HasSuffix(string(out), want) {
		t.Errorf("got %q, with the error %v", out, err)
	}
}

func TestWideDecimalsAreNumerics(t *testing.T) {
	wide := &arrow.Decimal256Type{Precision: 50, Scale: 2}
	b := array.NewDecimal256Builder(memory.DefaultAllocator, wide)
	b.Append(decimal256.FromI64(-15).IncreaseScaleBy(45))
	b.AppendNull()
	rows := array.NewRecordBatch(oneColumn(wide), []arrow.Array{b.NewArray()}, 2)
	for _, f := range columnarFormats {
		s := folderOf(t, f, encodeSlices(t, f, rows))
		expectLines(t, s, nil, "", `{"c0":-15`+strings.Repeat("0", 43)+`.00}`, `{"c0":null}`)
	}
}

func TestDeclaredTypesConvertStoredValues(t *testing.T) {
	for _, c := range []struct{ stored, value, declared, want string }{
		{"decimal(5, 2)", "1.50", "numeric", "1.50"},
		{"int64", "7", "numeric(40, 1)", "7.0"},
		{"string", "{A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11}", "uuid", `"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"`},
		{"uuid", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "string", `"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"`},
	} {
		s := folderOf(t, file.Parquet, encodeSlices(t, file.Parquet, columnOf(t, c.stored, c.value)))
		s.Schema = oneColumn(types.Named(c.declared))
		expectLines(t, s, nil, "", `{"c0":`+c.want+`}`)
	}
}
