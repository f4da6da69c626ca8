package join

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/plan"
)

// pairTests is a condition of a join that only compares whole numbers and times, as most do: the period in which rows
// may meet, or a category. It reads the values where they are. Any other condition needs copies of its columns, with
// one row for each pair.
type pairTests struct {
	tests  []pairTest
	values [2][]int64 // scratch: of the arguments, by pair
}

// pairTest is a comparison. Its operation is OpEq, OpNe, OpLt or OpLe.
type pairTest struct {
	op   plan.ExprOp
	args [2]pairNumber
}

// pairNumber is an argument of a comparison: a column, or a constant.
type pairNumber struct {
	from    pairSource
	literal bool
	value   int64
}

// newPairTests returns the tests that a condition with full names consists of, or nil if it is not of that form.
// The condition reads the given columns.
func newPairTests(where plan.Expr, columns pairColumns) *pairTests {
	t := &pairTests{}
	for _, e := range conjuncts(where) {
		x := pairTest{op: e.Op}
		switch e.Op {
		case plan.OpGt, plan.OpGe:
			x.op = map[plan.ExprOp]plan.ExprOp{plan.OpGt: plan.OpLt, plan.OpGe: plan.OpLe}[e.Op]
			e.Args = []plan.Expr{e.Args[1], e.Args[0]}
		case plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe:
		default:
			return nil
		}
		var kinds [2]string
		for i, a := range e.Args {
			if x.args[i], kinds[i] = pairNumberOf(a, columns); kinds[i] == "" {
				return nil
			}
		}
		if kinds[0] != kinds[1] { // one of them has to be converted
			return nil
		}
		t.tests = append(t.tests, x)
	}
	return t
}

// only returns the tests that read no other row than that of an input, or nil if there are none.
func (t *pairTests) only(in int) *pairTests {
	own := &pairTests{}
	for _, x := range t.tests {
		if x.args[0].isOf(in) && x.args[1].isOf(in) {
			own.tests = append(own.tests, x)
		}
	}
	if own.tests == nil {
		return nil
	}
	return own
}

// isOf reports whether an argument is a constant or a column of an input.
func (n *pairNumber) isOf(in int) bool { return n.literal || n.from.side == in }

// pairNumberOf returns an argument of a comparison and the kind of its literals, which is empty if the argument is
// anything but a column or constant of 64 bits.
func pairNumberOf(e plan.Expr, columns pairColumns) (n pairNumber, kind string) {
	const number, time = "int64", "time"
	switch e.Op {
	case plan.OpLit:
		if e.Lit.Kind == number || e.Lit.Kind == time {
			return pairNumber{literal: true, value: e.Lit.Int}, e.Lit.Kind
		}
	case plan.OpCol:
		i := columns.schema.FieldIndices(e.Column)[0]
		if n.from = columns.from[i]; n.from.side == windowBound {
			return n, ""
		}
		switch columns.schema.Field(i).Type.ID() {
		case arrow.INT64:
			return n, number
		case arrow.TIMESTAMP:
			return n, time
		}
	}
	return n, ""
}

// pairNumbers returns the values of a column of numbers, and a function that reports whether one of them is null, or
// nil if none is. They are indexed by the row of a pair if the column is that of the current batch, and otherwise by
// the stored row.
type pairNumbers func(pairSource) (values []int64, null func(i int) bool)

// match returns the pairs of a batch of an input that pass all tests, in the memory of pairs. Both rows of each must
// be there.
func (t *pairTests) match(in int, numbers pairNumbers, pairs []pair) []pair {
	for i := range t.tests {
		x := &t.tests[i]
		for i := range x.args {
			pairs = x.args[i].notNull(in, numbers, pairs)
		}
		a, b := t.read(0, x, in, numbers, pairs), t.read(1, x, in, numbers, pairs)
		pass := 0
		// Each pair is copied, and kept by counting it. A branch would often be predicted wrongly.
		switch x.op {
		case plan.OpEq:
			for k := range pairs {
				pairs[pass] = pairs[k]
				pass += int(rowstore.OneIf(a[k] == b[k]))
			}
		case plan.OpNe:
			for k := range pairs {
				pairs[pass] = pairs[k]
				pass += int(rowstore.OneIf(a[k] != b[k]))
			}
		case plan.OpLt:
			for k := range pairs {
				pairs[pass] = pairs[k]
				pass += int(rowstore.OneIf(a[k] < b[k]))
			}
		case plan.OpLe:
			for k := range pairs {
				pairs[pass] = pairs[k]
				pass += int(rowstore.OneIf(a[k] <= b[k]))
			}
		}
		pairs = pairs[:pass]
	}
	return pairs
}

// read returns an argument of a test for each pair.
func (t *pairTests) read(arg int, x *pairTest, in int, numbers pairNumbers, pairs []pair) []int64 {
	out := slices.Grow(t.values[arg][:0], len(pairs))[:len(pairs)]
	t.values[arg] = out
	n := &x.args[arg]
	if n.literal {
		for k := range out {
			out[k] = n.value
		}
		return out
	}
	values, _ := numbers(n.from)
	if n.from.side == in {
		for k := range out {
			out[k] = values[pairs[k].row]
		}
		return out
	}
	for k := range out {
		out[k] = values[pairs[k].stored]
	}
	return out
}

// notNull returns the pairs for which an argument is not null, in the memory of pairs.
func (n *pairNumber) notNull(in int, numbers pairNumbers, pairs []pair) []pair {
	if n.literal {
		return pairs
	}
	_, null := numbers(n.from)
	if null == nil {
		return pairs
	}
	return slices.DeleteFunc(pairs, func(p pair) bool {
		if n.from.side == in {
			return null(int(p.row))
		}
		return null(int(p.stored))
	})
}
