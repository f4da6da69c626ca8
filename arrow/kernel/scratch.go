package kernel

import (
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// scratch pools intermediate vectors between evaluations of a predicate. Eval does not use it,
// because its result outlives the call.
type scratch struct {
	ints   pool[int64]
	floats pool[float64]
	bools  pool[bool]
	decs   pool[decimal.Num]
}

// reset makes all slices available again.
func (s *scratch) reset() { s.ints.used, s.floats.used, s.bools.used, s.decs.used = 0, 0, 0, 0 }

// pool recycles slices of one type.
type pool[T any] struct {
	all  [][]T
	used int
}

// take returns n zeros.
func (p *pool[T]) take(n int) []T {
	if p.used == len(p.all) {
		p.all = append(p.all, nil)
	}
	v := &p.all[p.used]
	p.used++
	if cap(*v) < n {
		*v = make([]T, n)
		return *v
	}
	clear((*v)[:n])
	return (*v)[:n]
}

func (f *frame) newInts() []int64 {
	if f.scratch == nil {
		return make([]int64, f.n)
	}
	return f.scratch.ints.take(f.n)
}

func (f *frame) newFloats() []float64 {
	if f.scratch == nil {
		return make([]float64, f.n)
	}
	return f.scratch.floats.take(f.n)
}

func (f *frame) newBools() []bool {
	if f.scratch == nil {
		return make([]bool, f.n)
	}
	return f.scratch.bools.take(f.n)
}

func (f *frame) newDecs() []decimal.Num {
	if f.scratch == nil {
		return make([]decimal.Num, f.n)
	}
	return f.scratch.decs.take(f.n)
}

// newResult returns a result with the given nulls and zeroed values. For the layout Bytes, the
// caller must set str.
func (f *frame) newResult(layout types.Layout, nulls []bool) *result {
	out := &result{Vector: vector.Vector{Layout: layout, Len: f.n, Nulls: nulls}}
	switch layout {
	case types.Int, types.Uint:
		out.Ints = f.newInts()
	case types.Float:
		out.Floats = f.newFloats()
	case types.Bool:
		out.Bools = f.newBools()
	case types.Decimal:
		out.Decimals = f.newDecs()
	}
	return out
}
