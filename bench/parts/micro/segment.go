package micro

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// segmentBenchmarks measures writing and reading a table of counts and sums with keys of eight bytes.
// The rows are written in the order of keys. The baseline copies the same columns, in that order,
// to one buffer and back, without blocks, index, filter or checksums.
func segmentBenchmarks() []Benchmark {
	var benchmarks []Benchmark
	for _, c := range []struct {
		name  string
		codec segment.Codec
	}{{"none", segment.None}, {"lz4", segment.LZ4}, {"zstd", segment.Zstd}} {
		benchmarks = append(benchmarks,
			nsPer("segment.encode."+c.name, "row", func(bool) (*Comparison, error) { return benchEncode(c.codec) }),
			nsPer("segment.decode."+c.name, "row", func(bool) (*Comparison, error) { return benchDecode(c.codec) }))
	}
	return benchmarks
}

const segmentRows = 100_000

func segmentInput() (segment.Schema, *segment.Rows) {
	schema := segment.Schema{{Name: "n", Type: int64Type}, {Name: "sum", Type: arrow.PrimitiveTypes.Float64}}
	r, src := segment.New(schema), rand.New(rand.NewPCG(1, 2))
	for i := range segmentRows {
		r.KeyBytes = binary.BigEndian.AppendUint32(r.KeyBytes, src.Uint32())
		r.KeyBytes = binary.BigEndian.AppendUint64(r.KeyBytes, uint64(i))
		r.KeyOffsets = append(r.KeyOffsets, uint32(len(r.KeyBytes)))
		r.Ops = append(r.Ops, segment.Put)
		r.Cols[0].Ints = append(r.Cols[0].Ints, int64(src.IntN(1000)))
		r.Cols[1].Floats = append(r.Cols[1].Floats, float64(src.IntN(100_000)))
	}
	return schema, r
}

func benchEncode(codec segment.Codec) (*Comparison, error) {
	schema, r := segmentInput()
	order := segment.Sort(r)
	var ours, theirs []byte
	return &Comparison{
		Sabot: ThreadTime(segmentRows, func() error {
			var err error
			var info segment.Info
			ours, info, err = segment.Encode(ours[:0], schema, r, order, segment.Options{Codec: codec})
			if err != nil {
				return err
			}
			return expect("rows", info.Rows, segmentRows)
		}),
		Baseline: ThreadTime(segmentRows, func() error {
			theirs = gather(theirs[:0], r, order.Rows)
			return expect("bytes", len(theirs), segmentRows*gatheredBytes)
		}),
	}, nil
}

const gatheredBytes = 12 + 1 + 8 + 8

// gather appends the columns of the rows to dst, in the given order of rows.
func gather(dst []byte, r *segment.Rows, perm []uint32) []byte {
	for _, i := range perm {
		dst = append(dst, r.Key(int(i))...)
	}
	for _, i := range perm {
		dst = append(dst, byte(r.Ops[i]))
	}
	for _, i := range perm {
		dst = binary.LittleEndian.AppendUint64(dst, uint64(r.Cols[0].Ints[i]))
	}
	for _, i := range perm {
		dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(r.Cols[1].Floats[i]))
	}
	return dst
}

func benchDecode(codec segment.Codec) (*Comparison, error) {
	schema, r := segmentInput()
	order := segment.Sort(r)
	seg, _, err := segment.Encode(nil, schema, r, order, segment.Options{Codec: codec})
	if err != nil {
		return nil, err
	}
	flat := gather(nil, r, order.Rows)
	want := sumOf(r.Cols[0].Ints)
	return &Comparison{
		Sabot: ThreadTime(segmentRows, func() error {
			rd, err := segment.OpenBytes(seg)
			if err != nil {
				return err
			}
			sum := int64(0)
			if err := rd.Scan(0, 1<<32, func(x *segment.Rows) error {
				sum += sumOf(x.Cols[0].Ints)
				return nil
			}); err != nil {
				return err
			}
			return expect("sum", sum, want)
		}),
		Baseline: ThreadTime(segmentRows, func() error { return expect("sum", sumOf(scatterOut(flat)), want) }),
	}, nil
}

// scatterOut copies gathered columns into separate slices, and returns the values of the first one.
func scatterOut(src []byte) []int64 {
	n := len(src) / gatheredBytes
	keys, ops := bytes.Clone(src[:n*12]), make([]segment.Op, n)
	for i := range ops {
		ops[i] = segment.Op(src[n*12+i])
	}
	ints, floats := make([]int64, n), make([]float64, n)
	for i := range ints {
		ints[i] = int64(binary.LittleEndian.Uint64(src[n*13+i*8:]))
	}
	for i := range floats {
		floats[i] = math.Float64frombits(binary.LittleEndian.Uint64(src[n*21+i*8:]))
	}
	return ints[:min(n, len(keys), len(floats))]
}

func sumOf(values []int64) (sum int64) {
	for _, v := range values {
		sum += v
	}
	return sum
}
