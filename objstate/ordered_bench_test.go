package objstate

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// BenchmarkOrdered fills a table with rows under random keys, and reads the first row of each changed key
// before it is written, as a top-N does.
func BenchmarkOrdered(b *testing.B) {
	const rows = 1 << 18
	for _, c := range []struct{ keys, step, text int }{
		{25, 4096, 0}, {30_000, 4096, 0}, {250_000, 4096, 0}, {30_000, 4096, 1000}, {30_000, 1, 0},
	} {
		b.Run(fmt.Sprintf("keys=%d/step=%d/text=%d", c.keys, c.step, c.text), func(b *testing.B) {
			var bytes int64
			for b.Loop() {
				bytes = fillOrdered(b, c.keys, rows, c.step, strings.Repeat(".", c.text))
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*rows), "ns/row")
			b.ReportMetric(float64(bytes)/rows, "B/row")
		})
	}
}

func fillOrdered(b *testing.B, distinct, rows, step int, text string) (bytes int64) {
	none := Version{Of: func(string) []Ref { return nil }}
	s, err := NewStore(Options{KeyFields: keyFields, Watermark: base.NoTime, Refs: func() Version { return none }})
	if err != nil {
		b.Fatal(err)
	}
	k, r := s.Keys(), rand.New(rand.NewPCG(1, 1))
	o := k.Ordered(orderedSpec)
	var keys rowkey.Column
	var hashes []uint64
	var slots []uint32
	var suffix []byte
	for range rows / step {
		keys.Bytes, keys.Offsets = keys.Bytes[:0], append(keys.Offsets[:0], 0)
		for range step {
			keys.Bytes = rowkey.AppendInt64(keys.Bytes, int64(r.IntN(distinct)))
			keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
		}
		hashes = rowkey.Hash(keys, hashes[:0])
		slots = k.Slots(hashes, keys, nil, slots)
		o.Prefetch(slots, nil)
		for _, slot := range slots {
			o.First(slot)
		}
		for _, slot := range slots {
			suffix = binary.BigEndian.AppendUint64(suffix[:0], r.Uint64())
			row, _ := o.Add(slot, suffix, 1)
			o.Cols[1].Strings[row] = text
		}
		s.Trim()
	}
	return s.Bytes()
}
