package aggfunc

import (
	"math"

	"github.com/DataDog/sketches-go/ddsketch"
	"github.com/DataDog/sketches-go/ddsketch/store"
	"github.com/axiomhq/hyperloglog"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
)

// approxDistinct counts the different values of a column with an error of about 0.8 %, in at most 16 KiB.
type approxDistinct struct{ rowstore.KeyEncoder }

// distinctSketch estimates the number of different hashes that were inserted.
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

func (s distinctSketch) Merge(other accumulator) {
	if err := s.Sketch.Merge(other.(distinctSketch).Sketch); err != nil { // only for other precisions
		panic(err)
	}
}

func (approxDistinct) Decode(text string) accumulator {
	s := hyperloglog.New14()
	if text != "" {
		if err := s.UnmarshalBinary([]byte(text)); err != nil { // impossible in a segment with a valid checksum
			panic(err)
		}
	}
	return distinctSketch{s}
}

func (a *approxDistinct) Add(to accumulator, row int32, _ int64) {
	if v := a.Of(row); v != nil {
		to.(distinctSketch).InsertHash(rowkey.HashOf(v))
	}
}

func (a *approxDistinct) Result(of accumulator, out *batch.Builder, col int) {
	out.AppendInt(col, int64(of.(distinctSketch).Estimate()))
}

// quantile is a quantile of a column of numbers with a relative error of 1 %. It ignores NaN, and takes
// an infinity for the largest number.
type quantile struct {
	operator.Numbers
	q float64
}

// quantileAccuracy is the largest relative error.
const quantileAccuracy = 0.01

// quantileSketch is a DDSketch.
type quantileSketch struct{ *ddsketch.DDSketch }

// Append implements objstate.Object.
func (s quantileSketch) Append(dst []byte) []byte {
	s.Encode(&dst, false)
	return dst
}

// Size implements objstate.Object.
func (s quantileSketch) Size() int { return 2 << 10 }

func (s quantileSketch) Merge(other accumulator) {
	if err := s.MergeWith(other.(quantileSketch).DDSketch); err != nil { // only for another accuracy
		panic(err)
	}
}

func (q *quantile) Decode(text string) accumulator {
	s, err := ddsketch.NewDefaultDDSketch(quantileAccuracy)
	if text != "" {
		s, err = ddsketch.DecodeDDSketch([]byte(text), store.DefaultProvider, nil)
	}
	if err != nil { // impossible in a segment with a valid checksum
		panic(err)
	}
	return quantileSketch{s}
}

func (q *quantile) Add(to accumulator, row int32, _ int64) {
	v := q.V[row]
	if v != v || q.Null != nil && q.Null.IsNull(int(row)) {
		return
	}
	s := to.(quantileSketch)
	most := s.MaxIndexableValue()
	if err := s.Add(math.Copysign(min(math.Abs(v), most), v)); err != nil { // only for NaN and larger values
		panic(err)
	}
}

func (q *quantile) Result(of accumulator, out *batch.Builder, col int) {
	s := of.(quantileSketch)
	n := s.GetCount()
	if n == 0 {
		out.AppendNull(col)
		return
	}
	// The value is the first one, in order, that the share q of all values does not exceed. The sketch's own
	// function rounds differently on both sides of zero, and down: it takes 1 for the 99 % quantile of 1 and 5.
	const rounding = 1e-12 // 0.07 * 100 is more than 7
	out.AppendFloat(col, s.at(max(math.Ceil(q.q*n*(1-rounding))-1, 0)))
}

// at returns the value with a rank from 0 to the number of values less one.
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
