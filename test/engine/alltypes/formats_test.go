package alltypes

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/protobuf"
	"github.com/sabot-stream/sabot/formats/registry/registrytest"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/view"
)

const rejected = "<rejected>"

// throughJSON replaces the floats for which JSON has no numbers.
func throughJSON(d *types.Descriptor, text string) string {
	if d.Layout != types.Float {
		return text
	}
	return strings.NewReplacer("NaN", null, "+Inf", null, "-Inf", null).Replace(text)
}

// outOfRange lists the values that a format must reject, by format and type.
var outOfRange = map[string][]string{
	"avro uint64": {"9223372036854775808", "18446744073709551615"},
}

// decoder returns a function that decodes a message with one column of type typ.
func decoder(t *testing.T, f formats.Format, typ arrow.DataType) func(message []byte) string {
	schema := schemaOf(typ)
	d, err := f.NewDecoder(t.Context(), formats.Topic{Columns: schema}, formats.Columns(schema))
	if err != nil {
		t.Fatal(err)
	}
	return func(message []byte) string {
		b := vector.NewBuilder(schema)
		if err := d.Decode(t.Context(), b, message); formats.AsBad(err) != nil {
			return rejected
		} else if err != nil {
			t.Fatal(err)
		}
		return cell(b.Build()[0], 0)
	}
}

func testMessageFormats(t *testing.T, d *types.Descriptor) {
	registry, schema := registrytest.New(t).Client(), schemaOf(d.Type)
	for name, f := range map[string]formats.Format{
		"json": formats.JSON{}, "csv": formats.CSV{}, "raw": formats.Raw{},
		"avro":     avro.Format{Registry: registry, Create: true},
		"protobuf": protobufFormat(t, d),
	} {
		encoder, err := f.NewEncoder(t.Context(), formats.Topic{Name: name}, schema)
		if err != nil {
			t.Fatal(err)
		}
		decode := decoder(t, f, d.Type)
		values := array.NewRecordBatch(schema, input(d, false).Columns()[:1], int64(len(d.Samples)+1))
		for i, want := range append(slices.Clone(d.Samples), null) {
			var messages formats.Messages
			got := rejected
			if err := encoder.Encode(t.Context(), &messages, values.NewSlice(int64(i), int64(i+1))); err == nil {
				got = decode(messages.At(0))
			}
			if slices.Contains(outOfRange[name+" "+d.Name], want) {
				want = rejected
			} else if name == "json" {
				want = throughJSON(d, want)
			}
			if got != want {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
}

// protobufFormat returns a message whose field v suits the type. The fake registry cannot compile
// the schemas that a sink registers.
func protobufFormat(t *testing.T, d *types.Descriptor) protobuf.Format {
	kind := "STRING"
	switch {
	case d.Type == types.TimestampTZ:
		kind = `MESSAGE type_name: ".google.protobuf.Timestamp"`
	case d.Type == types.Binary:
		kind = "BYTES"
	case types.IsInteger(d.Type), d.Layout == types.Float, d.Layout == types.Bool:
		kind = map[types.Layout]string{
			types.Bool: "BOOL", types.Int: "SINT64", types.Uint: "UINT64", types.Float: "DOUBLE",
		}[d.Layout]
	}
	var set descriptorpb.FileDescriptorSet
	parseErr := prototext.Unmarshal([]byte(`file {name: "row.proto" dependency: "google/protobuf/timestamp.proto"
		message_type {name: "Row" field {name: "v" number: 1 label: LABEL_OPTIONAL type: TYPE_`+kind+`}}}`), &set)
	encoded, err := proto.Marshal(&set)
	path := filepath.Join(t.TempDir(), "row.pb")
	if err := errors.Join(parseErr, err, os.WriteFile(path, encoded, 0o600)); err != nil {
		t.Fatal(err)
	}
	return protobuf.Format{Descriptors: path, Message: "Row"}
}

func testFileFormats(t *testing.T, d *types.Descriptor) {
	rows, sinks := input(d, false), map[file.Format]*sink{}
	write, read := sabot.NewJob("write"), sabot.NewJob("read")
	in := write.Source("in", source{rows: rows})
	for _, format := range []file.Format{file.Parquet, file.Arrow, file.Avro, file.CSV, file.JSONL} {
		from := file.Source{URL: t.TempDir(), Format: format, Avro: avro.Files{}}
		inferredAsAnother := types.IsInterval(d.Type) || types.IsLocalTimestamp(d.Type) || types.IsJSONText(d.Type)
		if format == file.CSV || format == file.JSONL || inferredAsAnother {
			from.Schema = arrow.NewSchema(rows.Schema().Fields()[:2], nil)
		}
		sinks[format] = &sink{}
		in.Select(k, v).Sink(string(format), file.Sink{URL: from.URL, Format: format, Avro: avro.Files{}})
		read.Source(string(format), from).Sink(string(format)+"-out", sinks[format])
	}
	for _, job := range []*sabot.Job{write, read} {
		options := run.Options{Store: mem.New(), Lanes: 1, FailOnBadRecord: true}
		if _, err := run.Run(t.Context(), job, options); err != nil {
			t.Fatal(err)
		}
	}
	for format, s := range sinks {
		want := make([]string, rows.NumRows())
		for i := range want {
			want[i] = cell(rows.Column(0), i) + "|" + cell(rows.Column(1), i) + "|"
			if format == file.JSONL {
				want[i] = throughJSON(d, want[i])
			}
		}
		if format == file.CSV { // A line of separators is no row.
			want = slices.DeleteFunc(want, func(row string) bool { return row == "<null>|<null>|" })
		}
		wantRows(t, string(format), s.rows(), want)
	}
}

// testParsersAgree offers the samples of all types, and other spellings, to each reader of text.
func testParsersAgree(t *testing.T, d *types.Descriptor) {
	if types.IsString(d.Type) || types.IsText(d.Type) || d.Textual || types.IsJSON(d.Type) || types.IsNested(d.Type) {
		return // each reader has its own quoting, which the round trips cover
	}
	inputs := []string{" 12 ", "+7", "1e3", "1_000", "TRUE", "f", "2024-01-02 03:04:05+01", "2024-02-30", "12:30"}
	for _, other := range types.All() {
		inputs = append(inputs, other.Samples...)
	}
	csv, raw := decoder(t, formats.CSV{}, d.Type), decoder(t, formats.Raw{}, d.Type)
	json := decoder(t, formats.JSON{}, d.Type)
	cast, err := kernel.Compile(sabot.Cast(v, d.Type), schemaOf(types.String))
	if err != nil && !d.Numeric { // only narrow and unsigned numbers have no cast
		t.Fatal(err)
	}
	for _, s := range slices.DeleteFunc(inputs, func(s string) bool { return s == "" || s == "null" }) {
		want := rejected
		if c := parsed(d.Type, s); c != nil {
			want = cell(c, 0)
		}
		got := map[string]string{"csv": csv(formats.CSV{}.AppendField(nil, s)), "raw": raw([]byte(s)), "key": rejected}
		if !d.Numeric && d.Layout != types.Bool {
			got["json"] = json(append(jsontext.AppendJSONString([]byte(`{"v":`), s), '}'))
		}
		if key, err := (view.Table{Key: schemaOf(d.Type).Fields()}).ParseKey(s); err == nil {
			value, _ := types.FromGo(d.Type, key[0])
			got["key"] = types.Format(d.Type, value)
		}
		// A cast may also round a value that is too precise for a decimal or a date, or take its time of day.
		rounds := d.Layout == types.Decimal || d.Type == types.Date || d.Type == types.Time
		// As in PostgreSQL, it also accepts a numeric's spelling of infinity for a timestamp.
		ignoresCase := d.Type.ID() == arrow.TIMESTAMP && strings.HasSuffix(s, "Infinity")
		// A cast to timestamp ignores an offset, which a source applies.
		local, _ := types.ParseLocalTime(s)
		ignoresOffset := types.IsLocalTimestamp(d.Type) && want != rejected && types.Format(d.Type, local) != want
		if cast != nil && !ignoresOffset && (want != rejected || (!rounds && !ignoresCase)) {
			got["cast"] = rejected
			if c, err := cast.Eval([]arrow.Array{parsed(types.String, s)}, 1); err == nil {
				got["cast"] = cell(c, 0)
			}
		}
		for reader, value := range got {
			// Like PostgreSQL, a cast rejects underscores in a float, and an underflow.
			isStricter := d.Layout == types.Float && (s == "1_000" || (s == "5e-324" && want == "0"))
			if reader == "cast" && isStricter {
				if value != rejected {
					t.Errorf("a cast reads %q as %s, want an error", s, value)
				}
			} else if value != want {
				t.Errorf("%s reads %q as %s, want %s", reader, s, value, want)
			}
		}
	}
}

// Inference may be stricter than the parsers, but must never choose a type that rejects the value.
func TestInferenceAgreesWithParsers(t *testing.T) {
	tier.Integration(t)
	path := filepath.Join(t.TempDir(), "in.csv")
	for _, d := range types.All() {
		for _, s := range d.Samples {
			if err := os.WriteFile(path, append(formats.CSV{}.AppendField([]byte("v\n"), s), '\n'), 0o600); err != nil {
				t.Fatal(err)
			}
			env := connectors.Env{Log: slog.New(slog.DiscardHandler), Now: time.Now}
			schema, _, err := file.Source{URL: path}.Describe(t.Context(), connectors.DescribeRequest{Env: env})
			if err != nil || parsed(schema.Field(0).Type, s) == nil {
				t.Errorf("%q is inferred as %v: %v", s, schema, err)
			}
		}
	}
}
