package structs

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/vector"
)

// A decimal is read into a string with all its digits, and into a float as the closest value.
func TestDecimalFields(t *testing.T) {
	type price struct {
		P string
		Q *float64
	}
	money := &arrow.Decimal128Type{Precision: 10, Scale: 2}
	b := vector.NewBuilder(arrow.NewSchema([]arrow.Field{{Name: "p", Type: money}, {Name: "q", Type: money, Nullable: true}},
		nil))
	b.AppendDecimal(0, decimal128.FromI64(1210))
	b.AppendDecimal(1, decimal128.FromI64(-30))
	d, err := NewDecoder[price](arrow.NewSchema([]arrow.Field{{Name: "p", Type: money},
		{Name: "q", Type: money, Nullable: true}}, nil))
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Reset(b.Build()); err != nil {
		t.Fatal(err)
	}
	var got price
	if err := d.Decode(0, &got); err != nil || got.P != "12.10" || *got.Q != -0.3 {
		t.Errorf("%+v, %v; want 12.10 and -0.3", got, err)
	}
}
