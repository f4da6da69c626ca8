package avro_test

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
)

func TestColumnsInGivenSchemas(t *testing.T) {
	const (
		cents = `{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}`
		wide  = `{"type":"fixed","name":"W","size":21,"logicalType":"decimal","precision":50,"scale":1}`
		fixed = `{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`
		stage = `{"type":"enum","name":"S","symbols":["paid","new"]}`
		enum  = `enum("stage": "new", "paid", "lost")`
		id    = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
		large = "-1000000000000000000000000000000000000000.5"
	)
	for _, c := range []struct{ field, column, value, want string }{ // an empty want is a refusal
		{cents, "numeric", "-1.5", "-1.50"},
		{cents, "numeric", "1.280", "1.28"},
		{cents, "numeric", "1.001", ""},
		{cents, "numeric", "100", ""},
		{cents, "numeric", "NaN", ""},
		{wide, "numeric", large, large},
		{wide, "decimal(3, 0)", "-128", "-128.0"},
		{`"double"`, "numeric", "0.1", "0.1"},
		{`"long"`, "numeric(*, 0)", "-7", "-7"},
		{`"long"`, "numeric(*, 0)", "9223372036854775808", ""},
		{fixed, "uuid", id, `"` + id + `"`},
		{stage, enum, "new", `"new"`},
		{stage, enum, "lost", ""},
		{stage, "char(5)", "new", `"new  "`},
	} {
		f, row := avro.Format{Schema: withField(c.field)}, nestedtest.Row("v", c.column, c.value)
		encoder, err := f.NewEncoder(t.Context(), formats.Topic{}, row.Schema())
		must(t, err)
		var messages formats.Messages
		err = encoder.Encode(t.Context(), &messages, row)
		if (formats.AsBad(err) != nil) != (c.want == "") {
			t.Errorf("%v: got the error %v", c, err)
		}
		if err != nil {
			continue
		}
		schema := row.Schema()
		if c.field == wide { // read it without a declaration
			schema, err = f.Describe(t.Context(), formats.Topic{})
			must(t, err)
		}
		want(t, nestedtest.Decode(t, f, schema, messages.At(0)), fmt.Sprintf(`{"v":%s}`, c.want))
	}
}
