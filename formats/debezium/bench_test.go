package debezium_test

import (
	"encoding/binary"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/formats/debezium"
)

const (
	benchRow = `{"id":1234567,"store":7,"customer":"Ada Lovelace","price":"BNI=","at":1767225600000000}`
	// benchSource has the fields that the connector for PostgreSQL writes.
	benchSource = `{"version":"3.0.0.Final","connector":"postgresql","name":"shop","ts_ms":1767225600000,` +
		`"snapshot":"false","db":"shop","schema":"public","table":"orders","txId":555,"lsn":24023128,"xmin":null}`
	benchAvroSchema = `{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[
			{"name":"id","type":"long"},{"name":"store","type":["null","int"]},{"name":"customer","type":"string"},
			{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}},
			{"name":"at","type":{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}}]}]},
		{"name":"after","type":["null","Value"]},
		{"name":"source","type":{"type":"record","name":"Source","fields":[
			{"name":"version","type":"string"},{"name":"connector","type":"string"},{"name":"name","type":"string"},
			{"name":"ts_ms","type":"long"},{"name":"snapshot","type":"string"},{"name":"db","type":"string"},
			{"name":"schema","type":"string"},{"name":"table","type":"string"},{"name":"txId","type":"long"},
			{"name":"lsn","type":"long"},{"name":"xmin","type":["null","long"]}]}},
		{"name":"op","type":"string"},{"name":"ts_ms","type":"long"}]}`
)

// avroOf encodes integers and strings.
func avroOf(values ...any) (m []byte) {
	for _, v := range values {
		if s, ok := v.(string); ok {
			m = append(binary.AppendVarint(m, int64(len(s))), s...)
		} else {
			m = binary.AppendVarint(m, int64(v.(int)))
		}
	}
	return m
}

func BenchmarkDecode(b *testing.B) {
	columns := arrow.NewSchema([]arrow.Field{
		{Name: "id", Type: types.Int64}, {Name: "store", Type: types.Int32}, {Name: "customer", Type: types.String},
		{Name: "price", Type: types.DeclaredNumeric(10, 2)}, {Name: "at", Type: types.TimestampTZ},
	}, nil)
	for _, c := range []struct {
		name    string
		format  formats.Format
		message []byte
	}{
		{"bare", formats.JSON{}, []byte(`{"op":"c","after":` + benchRow + `}`)},
		{"json", formats.JSON{}, []byte(`{"before":null,"after":` + benchRow + `,"source":` + benchSource +
			`,"op":"c","ts_ms":1767225600001}`)},
		{"avro", avro.Format{Schema: benchAvroSchema}, avroOf(0, 1, 1234567, 1, 7, "Ada Lovelace", "\x04\xd2",
			1767225600000000, "3.0.0.Final", "postgresql", "shop", 1767225600000, "false", "shop", "public", "orders",
			555, 24023128, 0, "c", 1767225600001)},
	} {
		b.Run(c.name, func(b *testing.B) {
			o, topic := debezium.Options{Format: c.format, Key: []string{"id"}}, formats.Topic{Columns: columns}
			schema, err := o.Describe(b.Context(), connectors.DescribeRequest{}, topic, nil,
				func(observe func(debezium.Record)) error {
					observe(debezium.Record{Value: c.message})
					return nil
				})
			if err != nil {
				b.Fatal(err)
			}
			topic.Described = schema
			d, err := o.NewDecoder(b.Context(), topic, formats.Columns(schema))
			if err != nil {
				b.Fatal(err)
			}
			to := batch.NewBuilder(schema)
			for b.Loop() {
				if err := d.Decode(b.Context(), to, c.message); err != nil {
					b.Fatal(err)
				}
				if n := d.Len(); n == 4096 {
					to.Build()
					if changes := d.TakeChanges(n); len(changes.Gaps) > 0 {
						b.Fatal(changes.Gaps[0])
					}
				}
			}
		})
	}
}
