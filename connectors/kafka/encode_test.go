package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
)

// Kafka partitions and compacts by the bytes of a key.
func TestEqualKeysHaveEqualBytes(t *testing.T) {
	for _, c := range []struct{ typ, value, key, row string }{
		{"numeric", "1.50", "1.5", `{"k":1.50}`},
		{`string collate "utf8mb4_0900_as_cs"`, "Straße", "Straße", `{"k":"Straße"}`},
		{"citext", "Ann", "ann", `{"k":"Ann"}`},
	} {
		row := nestedtest.Row("k", c.typ, c.value)
		e, err := newEncoder(t.Context(), &Sink{Topic: "t", Key: []string{"k"}}, row.Schema())
		if err != nil {
			t.Fatal(err)
		}
		var got kgo.Record
		err = e.records(t.Context(), row, func(r *kgo.Record) { got = *r })
		if err != nil || string(got.Key) != c.key || string(got.Value) != c.row {
			t.Errorf("%v: got the key %s and the value %s, with the error %v", c, got.Key, got.Value, err)
		}
	}
}
