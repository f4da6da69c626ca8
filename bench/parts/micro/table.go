package micro

import (
	"fmt"
	"math/rand/v2"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// tableBenchmarks measures counting and summing by key in a table that holds all keys. The baseline uses
// a Go map of structs.
func tableBenchmarks() []Benchmark {
	var benchmarks []Benchmark
	for _, n := range []struct {
		name  string
		keys  int
		large bool
	}{{"1k", 1000, false}, {"1M", 1_000_000, false}, {"10M", 10_000_000, true}} {
		ints := nsPer("table.upsert.int64."+n.name, "row", func(bool) (*Comparison, error) {
			return benchUpsert(n.keys, func(k int64) int64 { return k }, rowkey.AppendInt64)
		})
		strs := nsPer("table.upsert.string."+n.name, "row", func(bool) (*Comparison, error) {
			return benchUpsert(n.keys, stringKey, rowkey.AppendString[string])
		})
		ints.Large, strs.Large = n.large, n.large
		benchmarks = append(benchmarks, ints, strs)
	}
	return benchmarks
}

type tally struct{ n, sum int64 }

var tallySchema = segment.Schema{{Name: "n", Type: int64Type}, {Name: "sum", Type: int64Type}}

const (
	upsertRows = 1 << 20 // number of rows with random keys
	roundRows  = 1 << 16 // rounds cycle through the rows
)

func benchUpsert[K comparable](keys int, keyOf func(int64) K, encode func([]byte, K) []byte) (*Comparison, error) {
	plain := make(map[K]tally)
	store, err := emptyStore(laneKey) // the fields of the key are not used
	if err != nil {
		return nil, err
	}
	table := store.Keys()
	table.Values(objstate.Spec{Name: "t", Schema: tallySchema})
	// Insert all keys and encode the batches up front, so that rounds measure only updates.
	all := rowkey.Column{Offsets: []int32{0}}
	for k := range int64(keys) {
		all.Bytes = encode(all.Bytes, keyOf(k))
		all.Offsets = append(all.Offsets, int32(len(all.Bytes)))
		plain[keyOf(k)] = tally{}
	}
	slots := table.Slots(rowkey.Hash(all, nil), all, nil, nil)
	table.Touch(slots...)
	r := rand.New(rand.NewPCG(1, 3))
	var list []rowkey.Column
	var hashes [][]uint64
	var picked []K
	for range upsertRows / batchRows {
		c := rowkey.Column{Offsets: []int32{0}}
		for range batchRows {
			k := keyOf(r.Int64N(int64(keys)))
			picked = append(picked, k)
			c.Bytes = encode(c.Bytes, k)
			c.Offsets = append(c.Offsets, int32(len(c.Bytes)))
		}
		list, hashes = append(list, c), append(hashes, rowkey.Hash(c, nil))
	}
	next, nextPlain := 0, 0
	return &Comparison{
		Sabot: ThreadTime(roundRows, func() error {
			for range roundRows / batchRows {
				b := next % len(list)
				next++
				slots = table.Slots(hashes[b], list[b], nil, slots)
				n, sum := table.Cols[0].Ints, table.Cols[1].Ints
				for i, slot := range slots {
					n[slot]++
					sum[slot] += int64(i)
				}
				table.Touch(slots...)
			}
			return expect("keys", table.Len(), keys)
		}),
		Baseline: ThreadTime(roundRows, func() error {
			from := nextPlain % upsertRows
			nextPlain += roundRows
			for i, k := range picked[from : from+roundRows] {
				t := plain[k]
				t.n++
				t.sum += int64(i % batchRows)
				plain[k] = t
			}
			return expect("keys", len(plain), keys)
		}),
	}, nil
}

// expect returns an error unless got equals want.
func expect[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s: got %v, want %v", what, got, want)
	}
	return nil
}
