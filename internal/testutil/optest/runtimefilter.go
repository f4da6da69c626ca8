package optest

import (
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// Prefiltered applies the operator's runtime filter to b, with probability 1/2.
func Prefiltered(r *rand.Rand, f operator.Features, op operator.Operator, b *batch.Batch) *batch.Batch {
	if !f.Has(operator.Prefilters) || r.IntN(2) == 0 {
		return b
	}
	c := op.(operator.RuntimeFilter)
	part := &batch.Batch{Schema: b.Schema, Cols: make([]arrow.Array, len(b.Cols)), N: b.N, Sel: b.Sel, Rows: b.Rows}
	for _, i := range c.FilterColumns() {
		part.Cols[i] = b.Cols[i]
	}
	return batch.Select(b, c.Prefilter(part, []int32{}))
}

// DropOnes is a runtime filter that drops rows whose value in Column is 1.
type DropOnes struct {
	Column int
	Rest   []int // columns that must not have been materialized
	T      testing.TB
}

func (g DropOnes) FilterColumns() []int { return []int{g.Column} }

func (g DropOnes) Prefilter(b *batch.Batch, dst []int32) []int32 {
	for _, c := range g.Rest {
		if b.Cols[c] != nil {
			g.T.Errorf("column %d was copied, but is not needed", c)
		}
	}
	_ = operator.Each(b, func(i int32) error {
		if PlainValue(b.Cols[g.Column], int(i)) != int64(1) {
			dst = append(dst, i)
		}
		return nil
	})
	return dst
}
