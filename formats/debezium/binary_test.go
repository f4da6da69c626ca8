package debezium_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/debezium"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
)

// transcoding is Avro whose parser returns the JSON of each message.
type transcoding struct{ avro.Format }

func (f transcoding) NewParser(t formats.Topic) debezium.Parser {
	parse := f.Format.NewParser(t)
	if parse == nil {
		return nil
	}
	return func(ctx context.Context, message []byte) (debezium.Value, *debezium.Schema, error) {
		v, schema, err := parse(ctx, message)
		if err == nil {
			v = debezium.Value{JSON: v.Binary.AppendJSON(nil, v.Binary.Raw)}
		}
		return v, schema, err
	}
}

func anyLong(r *rand.Rand) []byte { return binary.AppendVarint(nil, int64(r.Uint64())>>r.IntN(64)) }

func anyString(r *rand.Rand) []byte {
	samples := []string{
		"", "a", "7", "1.5", "BNI=", "\x04\xd2", "\x00", "\"ä\\\n\u2028", "\xff", "2026-01-01", `{"a": 1}`,
		"__debezium_unavailable_value", "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==", "mysql-bin.000003",
	}
	return avroOf(samples[r.IntN(len(samples))])
}

func anyFloat(r *rand.Rand) float64 {
	return []float64{0, math.Copysign(0, -1), 7, math.NaN(), math.Inf(-1), 1e30, r.NormFloat64()}[r.IntN(7)]
}

// avroFields has schemas, and generators of their values.
var avroFields = map[string]func(*rand.Rand) []byte{
	`"int"`:     anyLong,
	`"long"`:    anyLong,
	`"string"`:  anyString,
	`"bytes"`:   anyString,
	`"boolean"`: func(r *rand.Rand) []byte { return []byte{byte(r.IntN(3))} },
	`"float"`: func(r *rand.Rand) []byte {
		return binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(anyFloat(r))))
	},
	`"double"`: func(r *rand.Rand) []byte { return binary.LittleEndian.AppendUint64(nil, math.Float64bits(anyFloat(r))) },

	`{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}`: anyString,
	`{"type":"int","logicalType":"date"}`:                               anyLong,
	`{"type":"int","logicalType":"time-millis"}`:                        anyLong,
	`{"type":"long","logicalType":"timestamp-millis"}`:                  anyLong,
	`{"type":"long","logicalType":"local-timestamp-micros"}`:            anyLong,
	`{"type":"int","connect.name":"io.debezium.time.Date"}`:             anyLong,
	`{"type":"long","connect.name":"io.debezium.time.MicroTime"}`:       anyLong,
	`{"type":"long","connect.name":"io.debezium.time.NanoTimestamp"}`:   anyLong,
	`{"type":"string","connect.name":"io.debezium.data.Json"}`:          anyString,
	`{"type":"string","logicalType":"uuid"}`:                            anyString,

	`{"type":"array","items":"string"}`: func(r *rand.Rand) []byte { return append(append(avroOf(1), anyString(r)...), 0) },
}

// randomEvent returns an event whose rows have a small key and an optional value.
func randomEvent(r *rand.Rand, value func(*rand.Rand) []byte) (m []byte) {
	for range 2 {
		switch r.IntN(8) {
		case 0:
			m = append(m, avroOf(0)...)
		case 1:
			m = append(m, avroOf(1, r.IntN(2), 0)...)
		default:
			m = append(append(m, avroOf(1, r.IntN(2), 1)...), value(r)...)
		}
	}
	for _, field := range []func(*rand.Rand) []byte{anyString, anyString, anyLong, anyLong} {
		m = append(m, field(r)...)
	}
	m = append(m, avroOf([]string{"c", "u", "u", "u", "d", "t", "?"}[r.IntN(7)], r.Int())...)
	if r.IntN(20) == 0 {
		m = m[:r.IntN(len(m))]
	}
	return m
}

// Decoded scalars must yield the same rows, errors, gaps and versions as their JSON.
func TestAvroAgreesWithItsJSON(t *testing.T) {
	const envelope = `{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[
			{"name":"id","type":"int"},{"name":"v","type":["null",%s]}]}]},
		{"name":"after","type":["null","Value"]},
		{"name":"source","type":{"type":"record","name":"Source","fields":[{"name":"table","type":"string"},
			{"name":"file","type":"string"},{"name":"pos","type":"long"},{"name":"ts_ms","type":"long"}]}},
		{"name":"op","type":"string"},{"name":"ts_ms","type":"long"}]}`
	for field, value := range avroFields {
		format := avro.Format{Schema: fmt.Sprintf(envelope, field)}
		for _, column := range []string{
			"int16", "int64", "uint8", "float32", "float64", "decimal(6, 2)", "decimal(38, 3)", "numeric", "string", "bytea",
			"bool", "date", "time", "timestamp", "timestamptz", "jsonb", "string[]",
		} {
			row := arrow.NewSchema([]arrow.Field{
				{Name: "id", Type: types.Int64, Nullable: true}, {Name: "v", Type: types.Named(column), Nullable: true},
			}, nil)
			direct, oracle := describer(t, format, row), describer(t, transcoding{format}, row)
			r := rand.New(rand.NewPCG(1, 2))
			for range 60 {
				m := randomEvent(r, value)
				if got, want := direct(m), oracle(m); got != want {
					t.Fatalf("%s as %s, message %q:\n got %s\nwant %s", field, column, m, got, want)
				}
			}
		}
	}
}

// describer returns a function that decodes an event, and describes all results.
func describer(t *testing.T, f formats.Format, row *arrow.Schema) func(message []byte) string {
	d, err := debezium.Options{Format: f, Key: []string{"id"}}.NewDecoder(t.Context(), formats.Topic{}, formats.Columns(row))
	if err != nil {
		t.Fatal(err)
	}
	b := batch.NewBuilder(row)
	return func(message []byte) string {
		err := d.Decode(t.Context(), b, message)
		n := d.Len()
		changes := d.TakeChanges(n)
		lines := nestedtest.Lines(array.NewRecordBatch(row, b.Build(), int64(n)))
		return fmt.Sprint(err, lines, changes.Ops, changes.Gaps, changes.Versions)
	}
}
