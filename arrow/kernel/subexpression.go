package kernel

import (
	"encoding/binary"
	"math"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/plan"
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
		k.v = o.of.eval(unmasked)
		k.failed = unmasked.failed
		f.cache[o] = k
	}
	for i, why := range k.failed {
		f.fail(int(i), why)
	}
	return k.v
}

// subexpressions implements common subexpression elimination.
type subexpressions struct {
	counts map[string]int
	nodes  map[string]compiled
	meter  *meter
}

type compiled struct {
	node
	typ arrow.DataType
}

func findSubexpressions(e plan.Expr, m *meter) subexpressions {
	r := subexpressions{counts: map[string]int{}, nodes: map[string]compiled{}, meter: m}
	r.count(e)
	return r
}

// appendKey appends bytes that are equal for two bound expressions only if they compute the same.
func appendKey(key []byte, e plan.Expr) []byte {
	for _, s := range [...]string{string(e.Op), e.Column, e.Type, e.Part, e.Func, e.Name, e.Lit.Kind, e.Lit.Str} {
		key = append(binary.AppendUvarint(key, uint64(len(s))), s...)
	}
	for _, n := range [...]int64{e.Lit.Int, int64(math.Float64bits(e.Lit.Float)), int64(e.Width), int64(len(e.Args))} {
		key = binary.AppendVarint(key, n)
	}
	key = strconv.AppendBool(strconv.AppendBool(key, e.Lit.Bool), e.Try)
	for _, a := range e.Args {
		key = appendKey(key, a)
	}
	return key
}

// count counts the occurrences of each non-constant subexpression of e.
func (r subexpressions) count(e plan.Expr) {
	if len(e.Args) == 0 || len(e.Columns()) == 0 {
		return
	}
	text := string(appendKey(nil, e))
	if r.counts[text]++; r.counts[text] > 1 {
		return // the first occurrence has counted the operands
	}
	r.meter.hold(len(text))
	for _, a := range e.Args {
		r.count(a)
	}
}

// once compiles e, and returns the same node for all occurrences of a common subexpression.
func (r subexpressions) once(e plan.Expr, compile func() (node, arrow.DataType, error)) (node, arrow.DataType, error) {
	text := ""
	if len(e.Args) > 0 {
		text = string(appendKey(nil, e))
	}
	if r.counts[text] < 2 {
		return compile()
	}
	if c, ok := r.nodes[text]; ok {
		return c.node, c.typ, nil
	}
	n, t, err := compile()
	if err != nil {
		return nil, nil, err
	}
	r.nodes[text] = compiled{&commonExpr{n}, t}
	return r.nodes[text].node, t, nil
}
