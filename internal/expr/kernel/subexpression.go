package kernel

import (
	"github.com/apache/arrow-go/v18/arrow"
)

// commonExpr is a common subexpression, which is evaluated once per batch.
type commonExpr struct{ of node }

// shared wraps an operand that a node evaluates more than once. Nested calls would otherwise take
// exponential time.
func shared(n node, t arrow.DataType) node {
	if t.ID() == arrow.UINT64 { // unsignedOf must still recognize it
		return n
	}
	switch n.(type) {
	case *column, *commonExpr, *allNull, *constInt, *constFloat, *constDecimal, *constString:
		return n
	}
	return &commonExpr{n}
}

// cachedResult is the result of a common subexpression, with its unmasked errors.
type cachedResult struct {
	v      *result
	failed map[int32]error
}

// eval replays the errors for each occurrence, because occurrences may have different masks.
func (o *commonExpr) eval(f *frame) *result {
	k, ok := f.cache[o]
	if !ok {
		if f.cache == nil {
			f.cache = map[*commonExpr]cachedResult{}
		}
		unmasked := &frame{meter: f.meter, cols: f.cols, n: f.n, cache: f.cache}
		others := f.held - f.cached
		k.v = o.of.eval(unmasked)
		f.cached = f.held - others
		k.failed = unmasked.failed
		f.cache[o] = k
	}
	for i, why := range k.failed {
		f.fail(int(i), why)
	}
	return k.v
}

// crossExpr is a subexpression that several programs have in common, and that each uses only once.
type crossExpr struct{ commonExpr }

// eval does not compute the rows that a conditional masks, in which the subexpression may be expensive.
func (o *crossExpr) eval(f *frame) *result {
	if o.isMasked(f) {
		return o.of.eval(f)
	}
	return o.commonExpr.eval(f)
}

// isMasked reports whether only some rows are needed, and the others have not been computed either.
func (o *crossExpr) isMasked(f *frame) bool {
	_, computed := f.cache[&o.commonExpr]
	return !computed && len(f.needed) > 0
}
