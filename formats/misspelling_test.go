package formats_test

import (
	"maps"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
)

// A declared column that is always null because of its spelling must not go unnoticed.
func TestJSONReportsMisspelledDeclarations(t *testing.T) {
	f := arrow.Field{Name: "order", Type: types.Named("struct(order_id int64, price int64)"), Nullable: true}
	schema := arrow.NewSchema([]arrow.Field{f}, nil)
	d, err := formats.JSON{}.NewDecoder(t.Context(), formats.Topic{Columns: schema}, []formats.Column{{Field: f}})
	if err == nil {
		err = d.Decode(t.Context(), batch.NewBuilder(schema), []byte(`{"order":{"orderId":1,"prices":2,"price":3,"x":4}}`))
	}
	want := map[string]int64{"order.orderId (declared as order_id?)": 1}
	if got := formats.TakeUnknown(d); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
