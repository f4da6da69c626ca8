package aggfunc

import (
	"math"

	"github.com/DataDog/sketches-go/ddsketch"
	"github.com/DataDog/sketches-go/ddsketch/store"
	"github.com/axiomhq/hyperloglog"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// approxDistinct estimates the number of distinct values with HyperLogLog (Flajolet et al., 2007).
// The standard error is about 0.8 %, and a sketch takes at most 16 KiB.
type approxDistinct struct{ rowstore.KeyEncoder }

func newApproxDistinct(c call) (aggregate, error) {
	keys, err := rowstore.NewKeyEncoder(c.in, false, c.col)
	return &objectAgg{f: &approxDistinct{keys}}, err
}

type distinctSketch struct{ *hyperloglog.Sketch }

// Append implements objstate.Object.
func (s distinctSketch) Append(dst []byte) []byte {
	out, err := s.AppendBinary(dst)
	if err != nil { // only for a sketch without a precision
		panic(err)
	}
	return out
}

// Size implements objstate.Object.
func (s distinctSketch) Size() int { return 1 << 13 }

func (s distinctSketch) merge(other accumulator) {
	if err := s.Sketch.Merge(other.(distinctSketch).Sketch); err != nil { // only if the precisions differ
		panic(err)
	}
}

func (approxDistinct) decode(encoded string) accumulator {
	s := hyperloglog.New14()
	if encoded != "" {
		if err := s.UnmarshalBinary([]byte(encoded)); err != nil { // impossible in a segment with a valid checksum
			panic(err)
		}
	}
	return distinctSketch{s}
}

func (a *approxDistinct) add(to accumulator, row int32, _ int64) {
	if v := a.Of(row); v != nil {
		to.(distinctSketch).InsertHash(rowkey.HashOf(v))
	}
}

func (a *approxDistinct) result(of accumulator, out *batch.Builder, col int) {
	out.AppendInt(col, int64(of.(distinctSketch).Estimate()))
}

// quantile estimates a quantile with DDSketch (Masson et al., VLDB 2019). It ignores NaN, and
// clamps infinities to the sketch's range.
type quantile struct {
	floatArgument
	q float64
}

func newQuantile(c call) (aggregate, error) {
	return &objectAgg{f: &quantile{floatArgument{argument{col: c.col}}, c.Quantile}}, nil
}

// quantileAccuracy is the largest relative error.
const quantileAccuracy = 0.01

type quantileSketch struct{ *ddsketch.DDSketch }

// Append implements objstate.Object.
func (s quantileSketch) Append(dst []byte) []byte {
	s.Encode(&dst, false)
	return dst
}

// Size implements objstate.Object.
func (s quantileSketch) Size() int { return 2 << 10 }

func (s quantileSketch) merge(other accumulator) {
	if err := s.MergeWith(other.(quantileSketch).DDSketch); err != nil { // only if the accuracies differ
		panic(err)
	}
}

func (q *quantile) decode(encoded string) accumulator {
	s, err := ddsketch.NewDefaultDDSketch(quantileAccuracy)
	if encoded != "" {
		s, err = ddsketch.DecodeDDSketch([]byte(encoded), store.DefaultProvider, nil)
	}
	if err != nil { // impossible in a segment with a valid checksum
		panic(err)
	}
	return quantileSketch{s}
}

func (q *quantile) add(to accumulator, row int32, _ int64) {
	v := q.Floats[row]
	if v != v || q.IsNull(int(row)) {
		return
	}
	s := to.(quantileSketch)
	most := s.MaxIndexableValue()
	if err := s.Add(math.Copysign(min(math.Abs(v), most), v)); err != nil { // only for NaN and out-of-range values
		panic(err)
	}
}

func (q *quantile) result(of accumulator, out *batch.Builder, col int) {
	s := of.(quantileSketch)
	n := s.GetCount()
	if n == 0 {
		out.AppendNull(col)
		return
	}
	// Use the nearest-rank definition. The library's own function rounds down, so its 99th
	// percentile of {1, 5} is 1, and it rounds differently for negative values.
	const rounding = 1e-12 // in floating point, 0.07 * 100 > 7
	out.AppendFloat(col, s.at(max(math.Ceil(q.q*n*(1-rounding))-1, 0)))
}

// at returns the value with the given zero-based rank.
func (s quantileSketch) at(rank float64) float64 {
	below := s.GetNegativeValueStore().TotalCount()
	switch zero := s.GetZeroCount(); {
	case rank < below:
		return -s.Value(s.GetNegativeValueStore().KeyAtRank(below - 1 - rank))
	case rank < below+zero:
		return 0
	default:
		return s.Value(s.GetPositiveValueStore().KeyAtRank(rank - below - zero))
	}
}
