package kernel

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// Conditionals use predication instead of branching: every operand is computed for all rows, and
// errors are masked for rows that do not need the operand. For i = 0, "10 / i > 0" fails, but "i !=
// 0 and 10 / i > 0" does not.

// evalWhere returns the values of n, and ignores errors in rows for which needed returns false.
func (f *frame) evalWhere(n node, needed func(i int) bool) *result {
	f.needed = append(f.needed, needed)
	v := n.eval(f)
	f.needed = f.needed[:len(f.needed)-1]
	return v
}

// coalesce returns its first argument that is not null.
type coalesce struct {
	args   []node
	layout types.Layout
}

func (o *coalesce) eval(f *frame) *result {
	f.holdOperands(o.args)
	vs := make([]*result, 1, len(o.args))
	vs[0] = o.args[0].eval(f)
	from := make([]int, f.n) // each row's first non-null argument so far
	for _, arg := range o.args[1:] {
		last := len(vs) - 1
		for i, k := range from {
			if k == last && vs[k].IsNull(i) {
				from[i]++
			}
		}
		vs = append(vs, f.evalWhere(arg, func(i int) bool { return from[i] > last }))
	}
	return f.gather(o.layout, vs, from)
}

func isCase(e plan.Expr) bool { return e.Op == plan.OpIf && len(e.Args) == 3 }

// caseOf compiles a chain of conditionals as one CASE, because the type of a string literal in one
// branch depends on all other branches.
func (c compiler) caseOf(e plan.Expr) (node, arrow.DataType, error) {
	var conditions []node
	var branches []plan.Expr
	for ; isCase(e); e = e.Args[2] {
		n, t, err := c.compile(e.Args[0])
		if err == nil {
			n, t, err = adoptType(n, t, types.Boolean)
		}
		if err != nil {
			return nil, nil, err
		}
		if !isBool(t) && !isNull(t) {
			return nil, nil, fmt.Errorf("a condition of case must be a bool, not %s", types.Name(t))
		}
		conditions, branches = append(conditions, n), append(branches, e.Args[1])
	}
	values, valueTypes, err := c.operands(plan.OpIf, append(branches, e))
	if err != nil {
		return nil, nil, err
	}
	t, layout, err := unify(plan.OpIf, values, valueTypes)
	out := values[len(conditions)]
	for i, condition := range slices.Backward(conditions) {
		out = &ifElse{condition, values[i], out, layout}
	}
	return out, t, err
}

// ifElse is a CASE expression with one condition. A null condition counts as false.
type ifElse struct {
	cond, then, otherwise node
	layout                types.Layout
}

func (o *ifElse) eval(f *frame) *result {
	cond := o.cond.eval(f)
	from := make([]int, f.n)
	for i := range from {
		if cond.IsNull(i) || !cond.Bools[i] {
			from[i] = 1
		}
	}
	then := f.evalWhere(o.then, func(i int) bool { return from[i] == 0 })
	otherwise := f.evalWhere(o.otherwise, func(i int) bool { return from[i] == 1 })
	return f.gather(o.layout, []*result{then, otherwise}, from)
}

// gather returns, for each row i, the value of vs[from[i]].
func (f *frame) gather(s types.Layout, vs []*result, from []int) *result {
	if s == types.Null {
		return (&allNull{}).eval(f)
	}
	out := f.newResult(s, nil)
	// Nulls get their own pass, so that the copy loops need no branch. A result without nulls
	// allocates no mask.
	for i, k := range from {
		if vs[k].IsNull(i) {
			if out.Nulls == nil {
				out.Nulls = make([]bool, f.n)
			}
			out.Nulls[i] = true
		}
	}
	switch s {
	case types.Float:
		for i, k := range from {
			out.Floats[i] = vs[k].Floats[i]
		}
	case types.Decimal:
		for i, k := range from {
			out.Decimals[i] = vs[k].Decimals[i]
		}
	case types.Bool:
		for i, k := range from {
			out.Bools[i] = vs[k].Bools[i]
		}
	case types.Bytes:
		// Strings are resolved on access, which avoids copying their bytes.
		out.str = func(i int) string { return vs[from[i]].str(i) }
	case types.Int, types.Uint:
		for i, k := range from {
			out.Ints[i] = vs[k].Ints[i]
		}
	}
	return out
}
