package exchange

import (
	"math"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

var sampledKey = []arrow.Field{{Name: "user", Type: arrow.PrimitiveTypes.Int64}}

// sampledBatch returns n rows whose keys are key(first), key(first+1), and so on.
func sampledBatch(first, n int, key func(row int) int) *batch.Batch {
	b := batch.New(nil, nil, n, nil)
	b.Keys.Offsets = append(b.Keys.Offsets, 0)
	for i := range n {
		b.Keys.Bytes = rowkey.AppendInt64(b.Keys.Bytes, int64(key(first+i)))
		b.Keys.Offsets = append(b.Keys.Offsets, int32(len(b.Keys.Bytes)))
	}
	b.Hashes = rowkey.Hash(b.Keys, nil)
	return b
}

// sampleFor feeds a sampler for some reports, and returns the keys of the last one.
func sampleFor(s *sampler, reports, rowsPerReport int, key func(row int) int) (last []*pb.KeyShare) {
	for i := range reports {
		s.add(sampledBatch(i*rowsPerReport, rowsPerReport, key))
		last = s.report(1, sampledKey).Keys
	}
	return last
}

// Every fourth row has the same key, which a fixed stride would see always or never.
func everyFourth(row int) int {
	if row%4 == 0 {
		return -7
	}
	return row
}

func TestSamplerFindsAHotKey(t *testing.T) {
	for _, rows := range []int{100, 50_000} {
		keys := sampleFor(newSampler(), 5, rows, everyFourth)
		if len(keys) != 1 || keys[0].Text != "user=-7" || math.Abs(keys[0].Share-0.25) > 0.03 {
			t.Errorf("%d rows per report: %v, want user=-7 with a quarter of the rows", rows, keys)
		}
	}
}

func TestSamplerReportsNoOtherKeys(t *testing.T) {
	if keys := sampleFor(newSampler(), 1, 20, everyFourth); keys != nil {
		t.Errorf("after 20 rows: %v", keys)
	}
	s := newSampler()
	sampleFor(s, 2, 20_000, everyFourth)
	if keys := sampleFor(s, 40, 2000, func(row int) int { return row % 1000 }); keys != nil {
		t.Errorf("after the keys have become uniform: %v", keys)
	}
}

func TestKeyText(t *testing.T) {
	fields := []arrow.Field{{Name: "shop", Type: arrow.BinaryTypes.String},
		{Name: "id", Type: arrow.PrimitiveTypes.Int32}}
	key := rowkey.AppendNull(rowkey.AppendString(nil, "a\n\xff"))
	if got, want := keyText(fields, string(key)), `shop="a\n\xff", id=(null)`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// BenchmarkSampler measures a batch of 8,192 distinct keys at 8 million rows per report.
func BenchmarkSampler(b *testing.B) {
	s, rows := newSampler(), sampledBatch(0, 8192, func(row int) int { return row })
	for i := 1; b.Loop(); i++ {
		s.add(rows)
		if i%1000 == 0 {
			s.report(1, sampledKey)
		}
	}
}
