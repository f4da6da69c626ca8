package iceberg

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

const firstID, secondID = "00000000-0000-0000-0000-0000000000ff", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"

func TestUUIDsAsKeysAndPartitions(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	schema := schemaOf(t, "id uuid; v numeric(*, 2); ids uuid[]; at inet")
	// Each reader skips files correctly for only one transform: DuckDB 1.5 does not hash a uuid as the
	// specification says, and pyiceberg 0.12 finds no partition that equals one.
	const isSecond = "id = '" + secondID + "'"
	for _, c := range []struct{ by, duckDB, pyiceberg string }{
		{"id", isSecond, "true"}, {"bucket(4, id)", "id::text like 'a0%'", isSecond},
	} {
		s := ready(t, &Sink{Key: []string{"id"}, PartitionBy: []string{c.by}}, schema)
		publish(t, s, 1, schema, firstID+`|1|["`+secondID+`",null]|::1`, secondID+"|2|~|~", "~|~|~|~")
		publish(t, s, 2, schema, secondID+"|2.5|[]|10.0.0.1/8")
		expect(t, s.Table, firstID+`|1.00|["`+secondID+`",null]|::1`, secondID+"|2.50|[]|10.0.0.1/8", "~|~|~|~")
		if got := load(t, s.Table).CurrentSchema().Field(0).Type.Type(); got != "uuid" {
			t.Errorf("the column has the type %s", got)
		}
		query := "select v::text v from t where " + c.duckDB
		for _, r := range readIndependently[struct{ V string }](t, s.URL, query, 1, c.pyiceberg) {
			if len(r.Rows) != 1 || r.Rows[0].V != "2.50" {
				t.Errorf("%s, partitioned by %v: got %v", r.Reader, c.by, r.Rows)
			}
		}
	}
}

func TestEqualKeysInOtherSpellingsReplaceARow(t *testing.T) {
	for typ, keys := range map[string][3]string{"numeric": {"1.0", "1.00", "1"}, "citext": {"ann", "Ann", "ANN"}} {
		schema := schemaOf(t, "k "+typ+"; _op string")
		s := ready(t, &Sink{Key: []string{"k"}}, schema)
		publish(t, s, 1, schema, keys[0]+"|insert")
		other := &Sink{Table: s.Table, Key: s.Key} // has not cached the keys
		publish(t, ready(t, other, schema), 2, schema, keys[2]+"|update", keys[1]+"|update")
		expect(t, s.Table, keys[1])
		publish(t, s, 3, schema, keys[2]+"|delete")
		expect(t, s.Table)
	}
}

func TestExtensionsAdaptToExistingColumns(t *testing.T) {
	s := ready(t, &Sink{Key: []string{"k"}}, schemaOf(t, "k int64; d decimal(4, 2); f float64; id string"))
	schema := schemaOf(t, "k numeric(*, 0); d numeric; f numeric; id uuid; _op string")
	publish(t, ready(t, s, schema), 1, schema, "1|1.5|0.1|"+firstID+"|insert", "2|1|1|~|insert", "3|1|1|~|insert")

	rows, err := array.NewRecordReader(schema, []arrow.RecordBatch{batchOf(t, schema,
		"2|1.001|1|~|update", "4|4.000|4|~|insert", "NaN|1|1|~|insert", "3|100|1|~|delete", "5|100|1|~|insert")})
	must(t, err)
	var rejected []string
	must(t, publishRejecting(t, s, output(2), rows,
		func(_ context.Context, _ arrow.RecordBatch, offset int, r connectors.Refusal) error {
			rejected = append(rejected, fmt.Sprint(offset+r.Row, r.Column))
			return nil
		}))
	if want := []string{"0d", "2k", "4d"}; !slices.Equal(rejected, want) {
		t.Errorf("rejected %q, want %q", rejected, want)
	}
	expect(t, s.Table, "1|1.50|0.1|"+firstID, "4|4.00|4|~")
	expectInvalid(t, check(t, s, connectors.InspectRequest{Schema: schemaOf(t, "k int64; d numeric(*, 3)")}), "cannot hold")
}

// Without a key or partitions, rows go straight to a file.
func TestAppendsOfUUIDs(t *testing.T) {
	schema := schemaOf(t, "id uuid; code char(2)")
	s := ready(t, &Sink{}, schema)
	publish(t, s, 1, schema, firstID+"|a", "~|~")
	expect(t, s.Table, firstID+"|a ", "~|~")
}

// The bounds of a file decide whether it is searched, so they must sort as its keys do.
func TestKeysAreFoundWithinTheirBounds(t *testing.T) {
	signed := []string{"-70000.00", "-1.29", "-0.01", "0.00", "1.28", "70000.00"}
	for typ, keys := range map[string][]string{
		"decimal(9, 2)": signed, "decimal(18, 2)": signed, "decimal(38, 2)": signed,
		"uint64": {"0", "128", "9223372036854775807", "9223372036854775808", "18446744073709551615"},
		"uuid":   {firstID, "7fffffff-0000-0000-0000-000000000000", secondID, "ffffffff-ffff-ffff-ffff-ffffffffffff"},
	} {
		schema := schemaOf(t, "k "+typ)
		s := ready(t, &Sink{Key: []string{"k"}, Maintain: new(false)}, schema)
		publish(t, s, 1, schema, keys...)
		for i, key := range slices.Concat(keys, keys) { // the second round replaces files with one row
			publish(t, s, uint64(i+2), schema, key)
		}
		expect(t, s.Table, keys...)
	}
}
