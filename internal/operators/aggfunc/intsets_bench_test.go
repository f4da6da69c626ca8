package aggfunc

import (
	"math/rand/v2"
	"testing"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

func BenchmarkIntSets(b *testing.B) {
	for _, c := range []struct {
		name string
		keys int
	}{{"one-key", 1}, {"10k-keys", 10_000}} {
		b.Run(c.name, func(b *testing.B) {
			r := rand.New(rand.NewPCG(1, 2))
			const n = 1 << 20
			slots, rows, values, under := make([]uint32, n), make([]int32, n), make([]int64, n), make([]uint64, n)
			for i := range n {
				slots[i], rows[i], values[i], under[i] = uint32(r.IntN(c.keys)), int32(i), int64(i/20+r.IntN(1000)), uint64(1|2<<r.IntN(3))
			}
			for range b.N {
				store := optest.NewDisk(b, nil).Resume()
				k := store.Keys()
				k.Values(objstate.Spec{Name: "a", Schema: segment.Schema{{Name: "n", Type: types.Int64}}})
				sets := &intSets{}
				sets.open(store, k, k.Entries(objstate.Spec{Name: "b", Schema: sets.schema(4)}), 4)
				var keys rowkey.Column
				keys.Offsets = append(keys.Offsets, 0)
				var hashes []uint64
				for i := range c.keys {
					keys.Bytes = rowkey.AppendInt64(keys.Bytes, int64(i))
					keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
					hashes = append(hashes, rowkey.HashOf(keys.At(i)))
				}
				k.Slots(hashes, keys, nil, nil)
				var changed []setChange
				for i := 0; i < n; i += 8192 {
					changed = sets.insert(slots[i:i+8192], rows[i:i+8192], values, under, changed)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/row")
		})
	}
}
