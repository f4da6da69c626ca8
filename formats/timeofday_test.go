package formats_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/protobuf"
)

// Each format maps its own type for a time of day. A column that is declared with the underlying
// type gets the underlying values.
func TestTimeOfDay(t *testing.T) {
	var set descriptorpb.FileDescriptorSet
	parseErr := prototext.Unmarshal([]byte(`file {name: "t.proto" package: "google.type" syntax: "proto3"
		message_type {name: "TimeOfDay"
			field {name: "hours" number: 1 type: TYPE_INT32} field {name: "minutes" number: 2 type: TYPE_INT32}
			field {name: "seconds" number: 3 type: TYPE_INT32} field {name: "nanos" number: 4 type: TYPE_INT32}}
		message_type {name: "Row" field {name: "t" number: 1 type: TYPE_MESSAGE type_name: ".google.type.TimeOfDay"}}}`), &set)
	encoded, err := proto.Marshal(&set)
	path := filepath.Join(t.TempDir(), "t.pb")
	if err := errors.Join(parseErr, err, os.WriteFile(path, encoded, 0o600)); err != nil {
		t.Fatal(err)
	}
	avroOf := func(typ string) avro.Format {
		return avro.Format{Schema: `{"type":"record","name":"r","fields":[{"name":"t","type":` + typ + `}]}`}
	}
	for _, c := range []struct {
		format   formats.Format
		rawType  arrow.DataType
		rawValue string
	}{
		{avroOf(`{"type":"int","logicalType":"time-millis"}`), arrow.PrimitiveTypes.Int32, "3723500"},
		{avroOf(`{"type":"long","logicalType":"time-micros"}`), types.Int64, "3723500000"},
		{protobuf.Format{Descriptors: path, Message: "google.type.Row"}, types.String,
			`{"hours":1,"minutes":2,"seconds":3,"nanos":500000000}`},
	} {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("%v: %v", c.format, err)
			}
		}
		schema, err := c.format.Describe(t.Context(), formats.Topic{})
		must(err)
		encoder, err := c.format.NewEncoder(t.Context(), formats.Topic{}, schema)
		must(err)
		var messages formats.Messages
		column := vector.Vector{Type: types.Time, Len: 1, Ints: []int64{3_723_500_000}}
		must(encoder.Encode(t.Context(), &messages, array.NewRecordBatch(schema, []arrow.Array{column.Array()}, 1)))

		declared := arrow.NewSchema([]arrow.Field{{Name: "t", Type: c.rawType}}, nil)
		for schema, want := range map[*arrow.Schema]string{schema: "01:02:03.5", declared: c.rawValue} {
			decoder, err := c.format.NewDecoder(t.Context(), formats.Topic{}, formats.Columns(schema))
			must(err)
			b := vector.NewBuilder(schema)
			must(decoder.Decode(t.Context(), b, messages.At(0)))
			if got := types.Format(schema.Field(0).Type, vector.ValueAt(b.Build()[0], 0)); got != want {
				t.Errorf("%v: got %s, want %s", c.format, got, want)
			}
		}
	}
}

func TestDurationsAsIntervals(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var set descriptorpb.FileDescriptorSet
	must(prototext.Unmarshal([]byte(`file {name: "d.proto" package: "google.protobuf" syntax: "proto3"
		message_type {name: "Duration"
			field {name: "seconds" number: 1 type: TYPE_INT64} field {name: "nanos" number: 2 type: TYPE_INT32}}
		message_type {name: "Row" field {name: "v" number: 1 type: TYPE_MESSAGE type_name: ".google.protobuf.Duration"}}}`), &set))
	encoded, err := proto.Marshal(&set)
	pb := protobuf.Format{Descriptors: filepath.Join(t.TempDir(), "d.pb"), Message: "google.protobuf.Row"}
	must(errors.Join(err, os.WriteFile(pb.Descriptors, encoded, 0o600)))
	schema := arrow.NewSchema([]arrow.Field{{Name: "v", Type: types.Interval, Nullable: true}}, nil)
	b := vector.NewBuilder(schema)
	expect := func(f formats.Format, message []byte, want string) {
		decoder, err := f.NewDecoder(t.Context(), formats.Topic{}, formats.Columns(schema))
		must(err)
		must(decoder.Decode(t.Context(), b, message))
		if got := b.Build()[0].ValueStr(0); got != want {
			t.Errorf("%v: got %s, want %s", f, got, want)
		}
	}
	expect(avro.Format{Schema: `{"type":"record","name":"r","fields":[{"name":"v",
		"type":{"type":"fixed","name":"d","size":12,"logicalType":"duration"}}]}`},
		[]byte{1, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0}, "1 mon 2 days 00:00:00.003")

	encoder, err := pb.NewEncoder(t.Context(), formats.Topic{}, schema)
	must(err)
	var messages formats.Messages
	b.Append(0, types.IntervalValue(calendar.Interval{Days: -1, Micros: -500_000}))
	must(encoder.Encode(t.Context(), &messages, array.NewRecordBatch(schema, b.Build(), 1)))
	expect(pb, messages.At(0), "-24:00:00.5")
}
