package optest

import (
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// Prefiltered returns the rows of a batch that a Chooser wants, or in half of all cases the whole batch, as if the
// operator before it did not ask.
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

// DropOnes is a Chooser that ignores the rows with a 1 in one column.
type DropOnes struct {
	Column int
	Rest   []int // the other columns, which must be missing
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
