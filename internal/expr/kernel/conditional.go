package kernel

import (
	"github.com/sabot-stream/sabot/arrow/types"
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

// choice is a CASE expression with several conditions. It skips the conditions that no row reaches
// and the branches that no row takes, and reads the constant branches from a table.
type choice struct {
	probes    []probe
	branches  []node  // ELSE, and then one for each condition; nil if it is a constant
	constants *result // with one row for each branch
	layout    types.Layout
}

// newChoice returns a choice, given the values of the branches that are constant, and nil for the others.
func newChoice(probes []probe, branches []node, constants []*result, layout types.Layout) *choice {
	o := &choice{probes: probes, branches: make([]node, len(branches)), layout: layout}
	o.constants = (&frame{meter: newMeter(nil), n: len(branches)}).newResult(layout, make([]bool, len(branches)))
	strs := make([]string, len(branches))
	o.constants.str = func(k int) string { return strs[k] }
	for k, v := range constants {
		if v == nil {
			o.branches[k] = branches[k]
			continue
		}
		o.constants.Nulls[k] = v.IsNull(0)
		if v.IsNull(0) {
			continue
		}
		switch layout {
		case types.Float:
			o.constants.Floats[k] = v.Floats[0]
		case types.Decimal:
			o.constants.Decimals[k] = v.Decimals[0]
		case types.Bool:
			o.constants.Bools[k] = v.Bools[0]
		case types.Bytes:
			strs[k] = v.str(0)
		case types.Int, types.Uint:
			o.constants.Ints[k] = v.Ints[0]
		}
	}
	return o
}

func (o *choice) eval(f *frame) *result {
	taken := o.choose(f)
	vs, from := []*result{o.constants.at(taken)}, make([]int, f.n)
	var positions []int // in vs, by branch; 0 until a branch has been evaluated
	for i, k := range taken {
		if o.branches[k] == nil {
			continue
		}
		if positions == nil {
			positions = make([]int, len(o.branches))
		}
		if positions[k] == 0 {
			positions[k] = len(vs)
			vs = append(vs, f.evalWhere(o.branches[k], func(i int) bool { return taken[i] == k }))
		}
		from[i] = positions[k]
	}
	return f.gather(o.layout, vs, from)
}

// choose returns the branch that each row takes.
func (o *choice) choose(f *frame) []int32 {
	taken, undecided := make([]int32, f.n), f.n
	for _, p := range o.probes {
		if undecided == 0 {
			break
		}
		v := f.evalWhere(p.node, func(i int) bool { return taken[i] == 0 })
		for i, k := range taken {
			switch {
			case k != 0 || v.IsNull(i): // a null condition counts as false
			case p.isLookup && v.Ints[i] >= 0:
				taken[i] = int32(p.first+1) + int32(v.Ints[i])
				undecided--
			case !p.isLookup && v.Bools[i]:
				taken[i] = int32(p.first + 1)
				undecided--
			}
		}
	}
	return taken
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
