package process

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// The handler adds to a value. Each key comes once, 8 times or 64 times in every batch, far apart.
// The rows are processed one by one, all rows of a key at once, and over a Go map.
func BenchmarkRowsOfAKey(b *testing.B) {
	for _, times := range []int{1, 8, 64} {
		in := repeated(b, times)
		want := int64(0)
		for _, v := range in.Values {
			want += v
		}
		type proc = *sabot.Proc[int64, benchRow, benchSum]
		for name, setup := range map[string]func(proc){"by-row": func(p proc) {
			sum := sabot.NewValue[int64](p, "sum")
			p.OnRow(func(r benchRow) error {
				s, _ := sum.Get()
				sum.Put(s + r.V)
				return nil
			})
		}, "by-key": func(p proc) {
			sum := sabot.NewValue[int64](p, "sum")
			p.OnRows(func(rows []benchRow) error {
				s, _ := sum.Get()
				for _, r := range rows {
					s += r.V
				}
				sum.Put(s)
				return nil
			})
		}} {
			b.Run(fmt.Sprintf("%d-times/%s", times, name), func(b *testing.B) {
				b.ReportAllocs()
				fn := processFuncOf(setup)
				for range b.N {
					op := newProcessOp(b, fn, in.Feed, optest.NewDisk(b, in.Feed.KeyFields())).(*process)
					in.Run(b, op, &optest.Discard{})
					got := int64(0)
					for _, s := range op.keys.Cols[0].Ints {
						got += s
					}
					if got != want {
						b.Fatalf("the sums total %d, want %d", got, want)
					}
				}
				optest.PerRow(b)
			})
		}
		b.Run(fmt.Sprintf("%d-times/plain-map", times), func(b *testing.B) {
			b.ReportAllocs()
			for range b.N {
				m := map[int64]int64{}
				for _, x := range in.Batches {
					keys, values := batch.Int64s(x.Cols[0]), batch.Int64s(x.Cols[1])
					for i, k := range keys {
						m[k] += values[i]
					}
				}
				got := int64(0)
				for _, s := range m {
					got += s
				}
				if got != want {
					b.Fatalf("the sums total %d, want %d", got, want)
				}
			}
			optest.PerRow(b)
		})
	}
}

// repeated returns batches in which each key comes the given number of times.
func repeated(b *testing.B, times int) *optest.BenchInput {
	r := rand.New(rand.NewPCG(2, 7))
	schema := arrow.NewSchema([]arrow.Field{{Name: "key", Type: types.Int64, Nullable: true},
		{Name: "v", Type: types.Int64, Nullable: true}}, nil)
	in := &optest.BenchInput{Feed: optest.NewFeed(b, schema, 0)}
	for range optest.BenchBatches {
		rows := make([]optest.Row, optest.BenchBatch)
		for i, k := range r.Perm(optest.BenchBatch) {
			v := r.Int64N(1_000_000)
			rows[i] = optest.Row{Time: 0, Vals: []any{int64(k / times), v}}
			in.Values = append(in.Values, v)
		}
		in.Batches = append(in.Batches, in.Feed.Batch(rows, nil))
	}
	return in
}
