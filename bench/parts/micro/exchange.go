package micro

import (
	"fmt"
	"hash/maphash"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

func exchangeBenchmarks() []Benchmark {
	return []Benchmark{
		nsPer("scatter.2", "row", func(bool) (*Comparison, error) { return benchScatter(2) }),
		nsPer("scatter.8", "row", func(bool) (*Comparison, error) { return benchScatter(8) }),
		nsPer("rowkey.int64", "key", func(bool) (*Comparison, error) { return benchRowKeys(int64Type) }),
		nsPer("rowkey.string", "key", func(bool) (*Comparison, error) { return benchRowKeys(stringType) }),
	}
}

// benchScatter hash-partitions seven-column batches across lanes. The baseline appends row by row.
func benchScatter(lanes int) (*Comparison, error) {
	in, err := newInput(int64Type, 100_000, 5)
	if err != nil {
		return nil, err
	}
	var bounds []uint32
	for _, r := range rowkey.Even(lanes)[1:] {
		bounds = append(bounds, uint32(r.Lo))
	}
	s := batch.NewScatter(bounds)
	return &Comparison{
		Sabot: ThreadTime(inputRows, func() error {
			rows := 0
			for _, b := range in.batches {
				b.Retain()
				for _, x := range s.Split(b) {
					if x != nil {
						rows += x.N
						x.Release()
					}
				}
			}
			return expect("rows", rows, inputRows)
		}),
		Baseline: ThreadTime(inputRows, func() error {
			rows := 0
			out := make([]plainBatch, lanes)
			for _, b := range in.batches {
				for l := range out {
					out[l].reset()
				}
				scatterByHand(b, bounds, out)
				for l := range out {
					rows += len(out[l].times)
				}
			}
			return expect("rows", rows, inputRows)
		}),
	}, nil
}

// plainBatch holds a batch as Go slices.
type plainBatch struct {
	cols    [7][]int64
	times   []int64
	hashes  []uint64
	offsets []int32
	keys    []byte
}

func (p *plainBatch) reset() {
	for c := range p.cols {
		p.cols[c] = p.cols[c][:0]
	}
	p.times, p.hashes, p.offsets, p.keys = p.times[:0], p.hashes[:0], p.offsets[:0], p.keys[:0]
}

func scatterByHand(b *batch.Batch, bounds []uint32, out []plainBatch) {
	var cols [7][]int64
	for c := range cols {
		cols[c] = batch.Int64s(b.Cols[c])
	}
	for i, h := range b.Hashes {
		lane := 0
		for lane < len(bounds) && rowkey.Hash32(h) >= bounds[lane] {
			lane++
		}
		p := &out[lane]
		for c := range cols {
			p.cols[c] = append(p.cols[c], cols[c][i])
		}
		p.times, p.hashes = append(p.times, b.Times[i]), append(p.hashes, h)
		p.keys = append(p.keys, b.Keys.At(i)...)
		p.offsets = append(p.offsets, int32(len(p.keys)))
	}
}

// benchRowKeys encodes and hashes a key column. The baseline hashes each key's value with maphash.
func benchRowKeys(keyType arrow.DataType) (*Comparison, error) {
	in, err := newInput(keyType, 100_000, 0)
	if err != nil {
		return nil, err
	}
	encoder, err := rowkey.NewEncoder(in.keyFields())
	if err != nil {
		return nil, err
	}
	var keys rowkey.Column
	hashes := make([]uint64, 0, batchRows)
	seed := maphash.MakeSeed()
	plain := func(from int) uint64 {
		x := uint64(0)
		if in.strs != nil {
			for _, k := range in.strs[from : from+batchRows] {
				x ^= maphash.String(seed, k)
			}
			return x
		}
		for _, k := range in.keys[from : from+batchRows] {
			x ^= maphash.Comparable(seed, k)
		}
		return x
	}
	return &Comparison{
		Sabot: ThreadTime(inputRows, func() error {
			for _, b := range in.batches {
				encoder.Encode(b.Cols[:1], b.N, &keys)
				hashes = rowkey.Hash(keys, hashes[:0])
				if hashes[0] != b.Hashes[0] {
					return fmt.Errorf("the first key has hash %x, want %x", hashes[0], b.Hashes[0])
				}
			}
			return nil
		}),
		Baseline: ThreadTime(inputRows, func() error {
			x := uint64(0)
			for from := 0; from < inputRows; from += batchRows {
				x |= plain(from)
			}
			return nonZero(int(x >> 1))
		}),
	}, nil
}
