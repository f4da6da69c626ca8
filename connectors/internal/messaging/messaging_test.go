package messaging

import (
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/metadata"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/registry"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// A job keeps its columns when it restarts, even if the newest schema has dropped one.
func TestDroppedFieldIsStillDecoded(t *testing.T) {
	server := registrytest.New(t)
	add := func(field string) formats.SchemaID {
		return server.Add("t-value", registry.Schema{
			Text: `{"type":"record","name":"r","fields":[{"type":"long","name":"` + field + `"}]}`})
	}
	id := add("a")
	in := Input{Name: "t", Format: avro.Format{Registry: server.Client()},
		Metadata: []arrow.Field{{Name: "_id", Type: arrow.BinaryTypes.String}}}
	schema, err := in.Describe(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	add("b")
	d, metadata, err := in.NewDecoder(t.Context(), connectors.OpenRequest{}, schema)
	if err != nil || len(metadata) != 1 || metadata[0].Name != "_id" {
		t.Fatalf("metadata columns are %v (%v), want _id", metadata, err)
	}
	b := batch.NewBuilder(schema)
	if err := d.Decode(t.Context(), b, append(formats.AppendSchemaHeader(nil, id), 14)); err != nil {
		t.Fatal(err)
	}
	b.AppendString(metadata[0].At, "x")
	rec := Record(schema, b, 1)
	defer rec.Release()
	if got := rec.Column(0).ValueStr(0); got != "7" {
		t.Errorf("a is %s, want 7", got)
	}
}

var testMetadata = metadata.Columns{
	{Name: "_id", Type: arrow.BinaryTypes.String},
	{Name: "_size", Type: arrow.PrimitiveTypes.Int64},
}

// The format sees only the payload's columns, so that CSV does not expect a field for _id, and JSON
// does not fill it with null.
func TestDeclaredMetadataIsLeftToTheConnector(t *testing.T) {
	type row struct {
		ID   string `json:"_id"`
		Shop string
	}
	type onlyMetadata struct {
		ID string `json:"_id"`
	}
	withID := avro.Format{Schema: `{"type": "record", "name": "r", "fields": [
		{"name": "_id", "type": "string"}, {"name": "shop", "type": "string"}]}`}
	for name, c := range map[string]struct {
		format  formats.Format
		like    any
		message string
		want    string
	}{
		"json":                  {formats.JSON{}, row{}, `{"shop":"north","_id":"x"}`, "shop=north _id=filled _size=1"},
		"csv":                   {formats.CSV{}, row{}, "north", "shop=north _id=filled _size=1"},
		"raw":                   {formats.Raw{}, row{}, "north", "shop=north _id=filled _size=1"},
		"avro":                  {withID, onlyMetadata{}, "\x02x\x0anorth", "shop=north _id=filled _size=1"},
		"avro without a column": {withID, nil, "\x02x\x0anorth", "_id=x shop=north _size=1"},
	} {
		t.Run(name, func(t *testing.T) {
			in := Input{Format: c.format, Like: c.like, Metadata: testMetadata}
			if got := decodeOne(t, in, c.message); got != c.want {
				t.Errorf("the row is %s, want %s", got, c.want)
			}
		})
	}
}

// decodeOne returns the row of a message, as a connector with testMetadata would fill it.
func decodeOne(t *testing.T, in Input, message string) string {
	t.Helper()
	schema, err := in.Describe(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	d, toFill, err := in.NewDecoder(t.Context(), connectors.OpenRequest{}, schema)
	if err != nil {
		t.Fatal(err)
	}
	b := batch.NewBuilder(schema)
	if err := d.Decode(t.Context(), b, []byte(message)); err != nil {
		t.Fatal(err)
	}
	for _, c := range toFill {
		if c.Name == "_id" {
			b.AppendString(c.At, "filled")
		} else {
			b.AppendInt(c.At, 1)
		}
	}
	rec := Record(schema, b, 1)
	defer rec.Release()
	var values []string
	for i, column := range rec.Columns() {
		values = append(values, rec.ColumnName(i)+"="+column.ValueStr(0))
	}
	return strings.Join(values, " ")
}

func TestMetadataOfTheWrongTypeIsRefused(t *testing.T) {
	type row struct {
		Shop string
		ID   int64 `json:"_id"`
	}
	_, err := Input{Format: formats.JSON{}, Like: row{}, Metadata: testMetadata}.Describe(t.Context(), nil)
	if want := `the metadata column "_id" has type bigint, but must be text`; err == nil || err.Error() != want {
		t.Errorf("got the error %v, want %s", err, want)
	}
}
