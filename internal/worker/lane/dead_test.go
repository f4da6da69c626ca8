package lane

import (
	"encoding/json"
	"math"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// A dead letter shows each value of its row's key, even if JSON cannot represent it.
func TestDeadLetterShowsKey(t *testing.T) {
	float, day := rowkey.AppendFloat64, rowkey.AppendInt64
	for _, c := range []struct {
		column arrow.DataType
		key    []byte
		want   string
	}{
		{arrow.PrimitiveTypes.Float64, float(nil, math.NaN()), `{"k":"NaN"}`},
		{arrow.PrimitiveTypes.Float64, float(nil, math.Inf(-1)), `{"k":"-Inf"}`},
		{arrow.PrimitiveTypes.Float64, float(nil, 1.5), `{"k":1.5}`},
		{arrow.FixedWidthTypes.Date32, day(nil, 20000), `{"k":"2024-10-04"}`},
		{arrow.PrimitiveTypes.Uint64, rowkey.AppendUint64(nil, math.MaxUint64), `{"k":18446744073709551615}`},
		{arrow.BinaryTypes.String, rowkey.AppendNull(nil), `{"k":null}`},
	} {
		key := []arrow.Field{{Name: "k", Type: c.column, Nullable: true}}
		decoder, err := rowkey.NewDecoder(key)
		if err != nil {
			t.Fatal(err)
		}
		s := &scope{keyDecoder: decoder, now: call{key: key}, dead: &deadLetters{held: &backlog{}}}
		if err := s.dead.add(timerLetter("op", s.keyValues(c.key), 0, "reason"), "", ""); err != nil {
			t.Errorf("%s: %v", c.want, err)
			continue
		}
		lines, _, _ := s.dead.take()
		var letter struct{ Key json.RawMessage }
		if err := json.Unmarshal(lines, &letter); err != nil {
			t.Fatal(err)
		}
		if got := string(letter.Key); got != c.want {
			t.Errorf("the key is %s, want %s", got, c.want)
		}
	}
}
