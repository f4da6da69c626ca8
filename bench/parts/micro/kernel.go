package micro

import (
	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
)

func kernelBenchmarks() []Benchmark {
	return []Benchmark{
		nsPer("kernel.select", "row", benchSelect),
		nsPer("kernel.filter", "row", benchFilter),
		nsPer("kernel.product", "row", benchMultiply),
	}
}

const threshold = 670_000 // keeps 67 % of the rows

// benchSelect builds a selection vector from a comparison.
func benchSelect(bool) (*Comparison, error) {
	in, err := newInput(int64Type, 100_000, 0)
	if err != nil {
		return nil, err
	}
	p, err := kernel.Compile(sabot.Col("v").Lt(threshold), in.schema)
	if err != nil {
		return nil, err
	}
	sel := make([]int32, 0, batchRows)
	want := len(selectByHand(in.values, nil))
	return &Comparison{
		Sabot: ThreadTime(inputRows, func() error {
			rows := 0
			for _, b := range in.batches {
				var err error
				if sel, err = p.Select(b.Cols, b.N, nil, sel[:0]); err != nil {
					return err
				}
				rows += len(sel)
			}
			return expect("rows", rows, want)
		}),
		Baseline: ThreadTime(inputRows, func() error {
			rows := 0
			for _, b := range in.batches {
				sel = selectByHand(batch.Int64s(b.Cols[1]), sel[:0])
				rows += len(sel)
			}
			return expect("rows", rows, want)
		}),
	}, nil
}

func selectByHand(values []int64, sel []int32) []int32 {
	for i, v := range values {
		if v < threshold {
			sel = append(sel, int32(i))
		}
	}
	return sel
}

// benchFilter benchFilter and compacts seven-column batches.
func benchFilter(bool) (*Comparison, error) {
	in, err := newInput(int64Type, 100_000, 5)
	if err != nil {
		return nil, err
	}
	p, err := kernel.Compile(sabot.Col("v").Lt(threshold), in.schema)
	if err != nil {
		return nil, err
	}
	want := len(selectByHand(in.values, nil))
	return &Comparison{
		Sabot: ThreadTime(inputRows, func() error {
			rows := 0
			for _, b := range in.batches {
				sel, err := p.Select(b.Cols, b.N, nil, make([]int32, 0, b.N))
				if err != nil {
					return err
				}
				b.Retain()
				x := batch.Compact(batch.Select(b, sel))
				rows += x.N
				x.Release()
			}
			return expect("rows", rows, want)
		}),
		Baseline: ThreadTime(inputRows, func() error {
			rows := 0
			for _, b := range in.batches {
				rows += filterByHand(b)
			}
			return expect("rows", rows, want)
		}),
	}, nil
}

// filterByHand copies the selected rows of a batch, and returns their number.
func filterByHand(b *batch.Batch) int {
	sel := selectByHand(batch.Int64s(b.Cols[1]), make([]int32, 0, b.N))
	var out plainBatch
	for c := range out.cols {
		from, to := batch.Int64s(b.Cols[c]), make([]int64, len(sel))
		for k, i := range sel {
			to[k] = from[i]
		}
		out.cols[c] = to
	}
	out.times, out.hashes = make([]int64, len(sel)), make([]uint64, len(sel))
	out.offsets, out.keys = make([]int32, 1, len(sel)+1), make([]byte, 0, len(b.Keys.Bytes))
	for k, i := range sel {
		out.times[k], out.hashes[k] = b.Times[i], b.Hashes[i]
		out.keys = append(out.keys, b.Keys.At(int(i))...)
		out.offsets = append(out.offsets, int32(len(out.keys)))
	}
	return len(out.times)
}

// benchMultiply multiplies a column by a constant. Unlike the baseline, the kernel checks for overflow.
func benchMultiply(bool) (*Comparison, error) {
	in, err := newInput(int64Type, 100_000, 0)
	if err != nil {
		return nil, err
	}
	p, err := kernel.Compile(sabot.Col("v").Mul(908), in.schema)
	if err != nil {
		return nil, err
	}
	return &Comparison{
		Sabot: ThreadTime(inputRows, func() error {
			for _, b := range in.batches {
				out, err := p.Eval(b.Cols, b.N)
				if err != nil {
					return err
				}
				if err := expect("product", batch.Int64s(out)[0], batch.Int64s(b.Cols[1])[0]*908); err != nil {
					return err
				}
				out.Release()
			}
			return nil
		}),
		Baseline: ThreadTime(inputRows, func() error {
			for _, b := range in.batches {
				values := batch.Int64s(b.Cols[1])
				out := make([]int64, len(values))
				for i, v := range values {
					out[i] = v * 908
				}
				if err := expect("product", out[0], values[0]*908); err != nil {
					return err
				}
			}
			return nil
		}),
	}, nil
}
