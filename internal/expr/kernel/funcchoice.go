package kernel

import (
	"cmp"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// nullifOf returns null if both arguments are equal, and otherwise the first.
func nullifOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if err := cmp.Or(adoptTypes(args, argTypes), coerceBranches(args, argTypes)); err != nil {
		return nil, nil, err
	}
	// The result has the type in which the arguments are compared.
	switch a, b := argTypes[0], argTypes[1]; {
	case isNull(a):
		return args[0], b, nil
	case types.IsInteger(a) && isFraction(b):
		args[0], argTypes[0], _ = castToAnyDecimal(args[0], a) // an integer always converts
	case isLiteral(args[0]) && a.ID() == arrow.STRING && isExtended(b):
		n, err := coerce(args[0], a, LiteralType(b))
		if err != nil {
			return nil, nil, err
		}
		args[0], argTypes[0] = n, LiteralType(b)
	case types.Is(a, types.Varchar) && !types.IsPadded(b): // it has no operators of its own
		argTypes[0] = types.DeriveCollation(types.String, a)
	case types.IsText(a) && types.IsText(b):
		operands, operandTypes := slices.Clone(args), slices.Clone(argTypes)
		asOperands(operands, operandTypes)
		args[0], argTypes[0] = operands[0], operandTypes[0]
	case types.IsExact(a) && isFloat(b) && !isFloatLiteral(args[1]):
		args[0], argTypes[0] = toFloat(args[0], a), types.Float64
	}
	args[0] = shared(args[0], argTypes[0])
	equal, _, err := comparison(plan.OpEq, args, argTypes)
	if err != nil {
		return nil, nil, err
	}
	return &ifElse{equal, &allNull{}, args[0], layoutOf(argTypes[0])}, argTypes[0], nil
}

// distinctOf compiles IS DISTINCT FROM, for which null is an ordinary value.
func distinctOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	var missing [2]node
	for i := range missing {
		args[i] = shared(args[i], argTypes[i])
		n, _ := unsignedOf(args[i], argTypes[i])
		missing[i] = &boolToInt{&isNullNode{n}}
	}
	differ, t, err := comparison(plan.OpNe, args, argTypes)
	return &coalesce{[]node{differ, &intCompare{plan.OpNe, missing[0], missing[1]}}, types.Bool}, t, err
}

// betweenOf compiles BETWEEN, whose bounds are inclusive.
func betweenOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args[0] = shared(args[0], argTypes[0])
	lower, _, err := comparison(plan.OpGe, args[:2], argTypes[:2])
	if err != nil {
		return nil, nil, err
	}
	upper, t, err := comparison(plan.OpLe, []node{args[0], args[2]},
		[]arrow.DataType{argTypes[0], argTypes[2]})
	return &logic{false, lower, upper}, t, err
}

// inOf compiles IN to a disjunction of equalities, in which constants are looked up.
func inOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if err := adoptTypes(args, argTypes); err != nil {
		return nil, nil, err
	}
	var conditions []condition
	var probes []probe
	subject := args[0]
	if common, ok := shared(subject, argTypes[0]).(*commonExpr); ok {
		args[0] = &deferred{build: func() node {
			if len(probes) == 1 { // unlike a common subexpression, it can skip the rows that a conditional masks
				return subject
			}
			return common
		}}
	}
	constants, hasDouble := 0, false
	for i := 1; i < len(args); i++ {
		if _, isFloat := args[i].(*floatConstant); isFloat || isLiteral(args[i]) {
			constants++
			hasDouble = hasDouble || argTypes[i].ID() == arrow.FLOAT64
		}
	}
	for i := 1; i < len(args); i++ {
		constant := isConstant(args[i])
		// Unlike a single value, a list of constants takes the type of a real, unless one is wider.
		t := argTypes[i]
		exactLiteral := isLiteral(args[i]) && (isDecimal(t) || types.IsInteger(t))
		if constants > 1 && !hasDouble && argTypes[0].ID() == arrow.FLOAT32 && exactLiteral {
			args[i], argTypes[i] = narrow(toFloat(args[i], t), argTypes[0]), argTypes[0]
		}
		operands, operandTypes := []node{args[0], args[i]}, []arrow.DataType{argTypes[0], argTypes[i]}
		equal, _, err := comparison(plan.OpEq, operands, operandTypes)
		if err != nil {
			return nil, nil, err
		}
		c := condition{node: equal}
		if constant {
			c.operands, c.operandTypes, c.constant = operands, operandTypes, 1
		}
		conditions = append(conditions, c)
	}
	return &deferred{build: func() node {
		probes = probesOf(conditions)
		return anyOf(probes)
	}}, types.Boolean, nil
}

// extremeOf compiles greatest or least, which ignore nulls.
func extremeOf(op plan.ExprOp) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		t, s, err := unify("the function", args, argTypes)
		if err != nil {
			return nil, nil, err
		}
		return &extreme{args, s, types.Comparator(t), op == plan.OpLt}, t, types.CheckOrderable(t)
	}
}

type extreme struct {
	args   []node
	layout types.Layout
	bytes  func(a, b string) int // compares the layout Bytes
	least  bool
}

func (o *extreme) eval(f *frame) *result {
	f.holdOperands(o.args)
	vs := make([]*result, len(o.args))
	for i, a := range o.args {
		vs[i] = a.eval(f)
	}
	from := make([]int, f.n)
	for i := range from {
		for k := 1; k < len(vs); k++ {
			best := vs[from[i]]
			if vs[k].IsNull(i) {
				continue
			}
			c := o.compare(vs[k], best, i)
			better := (c > 0 && !o.least) || (c < 0 && o.least)
			if best.IsNull(i) || better {
				from[i] = k
			}
		}
	}
	return f.gather(o.layout, vs, from)
}

// compare compares row i of two vectors. NaN is greater than all numbers.
func (o *extreme) compare(a, b *result, i int) int {
	switch o.layout {
	case types.Float:
		x, y := a.Floats[i], b.Floats[i]
		if math.IsNaN(x) || math.IsNaN(y) {
			return -cmp.Compare(x, y) // cmp sorts NaN first
		}
		return cmp.Compare(x, y)
	case types.Bytes:
		return o.bytes(a.str(i), b.str(i))
	case types.Decimal:
		return a.Decimals[i].Cmp(b.Decimals[i])
	case types.Bool:
		if a.Bools[i] == b.Bools[i] {
			return 0
		}
		if a.Bools[i] {
			return 1
		}
		return -1
	}
	return cmp.Compare(a.Ints[i], b.Ints[i])
}

// countNullsOf compiles num_nulls if null is set, and otherwise num_nonnulls.
func countNullsOf(null bool) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		for k, t := range argTypes {
			args[k] = verbatim(args[k], t)
		}
		return &rowwise{args, 0, types.Int, func(r *rowCall) error {
			n := int64(0)
			for k := range args {
				if r.null(k) == null {
					n++
				}
			}
			r.out.Ints[r.i] = n
			return nil
		}}, types.Int32, nil
	}
}
