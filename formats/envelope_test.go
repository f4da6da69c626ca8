package formats_test

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/formats"
)

func TestEnvelopes(t *testing.T) {
	const connect = `{"schema":{"type":"struct"},"payload":{"id":1}}`
	price := column("price", &arrow.Decimal128Type{Precision: 9})
	rows, bad := decode(t, formats.JSON{}, formats.Topic{Columns: schemaOf(column("id", i64), price)},
		connect,
		`{"payload":{"id":2,"price":3}, "schema":null}`,
		`{"schema":null,"payload":null}`,
		`{"id":4,"schema":{},"payload":{"id":5}}`,
		`{"other":{"x":1}}`,
		`{"schema":{},"payload":{"before":null,"after":{"id":6},"op":"c"}}`,
		`{"specversion":"1.0","data":{"id":7}}`,
		`{"schema":{"name":"org.apache.kafka.connect.data.Decimal"},"payload":{"price":"1234"}}`,
	)
	defer rows.Release()
	wantLines(t, "rows", rowsOf(rows), "1|(null)", "2|3", "4|(null)")
	wantLines(t, "bad messages", bad,
		`it has none of the table's columns, but the fields "schema", "payload"`,
		`it has none of the table's columns, but the fields "other"`,
		`its payload is nested in the field "after", and no column is at the top level`,
		`its payload is nested in the field "data", and no column is at the top level`,
		`column "price": the Kafka Connect payload encodes decimals in base64`)

	declared, _ := decode(t, formats.JSON{}, formats.Topic{Columns: schemaOf(column("payload", text))}, connect)
	defer declared.Release()
	wantLines(t, "rows with a payload column", rowsOf(declared), `{"id":1}`)
}
