package kernel

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Program is a compiled expression. It is not safe for concurrent use.
type Program struct {
	Limit Limit // applies to each evaluation

	root        node
	typ         arrow.DataType
	reads       []int // indices of the input columns
	passthrough bool  // root is a column that already has the result type
}

// RowErrors lists the rows for which an expression failed, with one reason per row.
type RowErrors struct {
	Rows    []int32 // ascending
	Reasons []error // sqlstate.Of classifies them
}

func (e *RowErrors) Error() string {
	return fmt.Sprintf("%d rows could not be computed; row %d: %s", len(e.Rows), e.Rows[0], e.Reasons[0])
}

// node is an operator of the expression tree. It computes a whole vector per call.
type node interface {
	eval(*frame) *result
}

// Type returns the type of the result.
func (p *Program) Type() arrow.DataType { return p.typ }

// Compile type-checks e against the schema in, and compiles it. Errors are of kind Invalid.
func Compile(e plan.Expr, in *arrow.Schema) (*Program, error) { return CompileWithin(nil, e, in) }

// CompileWithin is like Compile, but applies a limit to the compilation and to the program.
func CompileWithin(limit Limit, e plan.Expr, in *arrow.Schema) (*Program, error) {
	programs, err := CompileAll(limit, []plan.Expr{e}, in)
	if err != nil {
		return nil, err
	}
	return programs[0], nil
}

// CompileAll is like CompileWithin for several expressions. Programs that evaluate the same [Input] share
// their common subexpressions and their scans of documents, so no two of them may run concurrently. After
// an error, it returns the programs that precede the failed expression.
func CompileAll(limit Limit, exprs []plan.Expr, in *arrow.Schema) (programs []*Program, err error) {
	c := newChecker(limit, func(name string) (int, arrow.DataType) {
		if found := in.FieldIndices(name); len(found) > 0 {
			return found[0], in.Field(found[0]).Type
		}
		return 0, nil
	})
	defer catchStop(&err)
	// The uses of a term must be known before it is checked.
	terms := make([]*term, len(exprs))
	for k := range exprs {
		c.program = k
		terms[k] = c.intern(&exprs[k])
	}
	for k, e := range exprs {
		n, t, err := c.root(terms[k])
		if err != nil {
			return programs, err
		}
		p := &Program{Limit: limit, root: n, typ: t}
		if c, ok := n.(*column); ok {
			p.passthrough = arrow.TypeEqual(t, in.Field(c.i).Type)
		}
		for _, name := range e.Columns() {
			if i := in.FieldIndices(name)[0]; !slices.Contains(p.reads, i) {
				p.reads = append(p.reads, i)
			}
		}
		programs = append(programs, p)
	}
	return programs, nil
}

func layoutOf(t arrow.DataType) types.Layout { return types.LayoutOf(t) }

func isInstant(t arrow.DataType) bool { return t.ID() == arrow.TIMESTAMP || t.ID() == arrow.DATE32 }
func isNull(t arrow.DataType) bool    { return layoutOf(t) == types.Null }
func isBool(t arrow.DataType) bool    { return layoutOf(t) == types.Bool }
func isInt(t arrow.DataType) bool     { return types.IsInteger(t) }
func isFloat(t arrow.DataType) bool   { return layoutOf(t) == types.Float }
func isNumber(t arrow.DataType) bool  { return isInt(t) || isFloat(t) }

// operation selects the node for e from the types of its compiled operands.
func operation(e *term, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	bad := func() (node, arrow.DataType, error) { return nil, nil, operandTypeError(e.Op, argTypes) }
	want := map[plan.ExprOp]int{
		plan.OpNeg:      1,
		plan.OpNot:      1,
		plan.OpIsNull:   1,
		plan.OpCast:     1,
		plan.OpTruncate: 1,
		plan.OpExtract:  1,
		plan.OpIf:       3,
		plan.OpCoalesce: -1, // any number
	}
	if e.Op == "" {
		return nil, nil, errors.New("an expression is empty")
	}
	// Plans may come from outside the parser, so check the arity before indexing the operands.
	n, ok := want[e.Op]
	if !ok {
		n = 2
	}
	if (n >= 0 && len(args) != n) || len(args) == 0 {
		return nil, nil, fmt.Errorf("%s takes %d arguments, not %d", e.Op, n, len(args))
	}
	if f, ok := findOverload(symbols[e.Op], argTypes); ok && len(args) == 2 { // such as the sum of two ranges
		return f.bind(args, argTypes)
	}
	if _, ok := temporalOperators[e.Op]; ok && slices.ContainsFunc(argTypes, isTemporal) {
		return temporalArithmetic(e.Op, args, argTypes)
	}
	if err := adoptOperands(e.Op, args, argTypes); err != nil {
		return nil, nil, err
	}
	// A case that does not return has operands of the wrong types.
	switch e.Op {
	case plan.OpAdd, plan.OpSub, plan.OpMul, plan.OpDiv, plan.OpMod:
		if e.Op == plan.OpSub && isComposite(argTypes[0]) && !isList(argTypes[0]) {
			return jsonMinusOf(args, argTypes)
		}
		if anyFraction(argTypes) {
			for i, operand := range e.operands {
				if operand.Lit.Kind == "int64" { // its own digits bound the result, as in 1 - discount
					args[i], argTypes[i], _ = decimalLiteral(strconv.FormatInt(operand.Lit.Int, 10))
				}
			}
			return decimalOperation(e.Op, args, argTypes)
		}
		t := arithmeticType(argTypes[0], argTypes[1])
		if t == nil {
			return bad()
		}
		if isFloat(t) {
			return floatOperation(e.Op, args, argTypes)
		}
		return intOperation(e.Op, args[0], args[1], t), t, nil
	case plan.OpNeg:
		if types.IsBigNumeric(argTypes[0]) {
			return mapNumeric(args[0], numeric.Number.Neg), argTypes[0], nil
		}
		if isDecimal(argTypes[0]) {
			return &decimalArithmetic{op: plan.OpSub, a: &constDecimal{}, b: args[0]}, argTypes[0], nil
		}
		if isFloat(argTypes[0]) {
			return &floatArithmetic{plan.OpMul, args[0], &constFloat{-1}}, argTypes[0], nil // 0 becomes -0
		}
		if isInt(argTypes[0]) || isNull(argTypes[0]) {
			t := arithmeticType(argTypes[0], argTypes[0])
			return intOperation(plan.OpSub, &constInt{0}, args[0], t), t, nil
		}
	case plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe:
		return comparison(e.Op, args, argTypes)
	case plan.OpAnd, plan.OpOr:
		isLogical := func(t arrow.DataType) bool { return isBool(t) || isNull(t) }
		if isLogical(argTypes[0]) && isLogical(argTypes[1]) {
			return &logic{e.Op == plan.OpOr, args[0], args[1]}, types.Boolean, nil
		}
	case plan.OpNot:
		if isBool(argTypes[0]) || isNull(argTypes[0]) {
			return &not{args[0]}, types.Boolean, nil
		}
	case plan.OpIsNull:
		if types.IsOpaqueRow(argTypes[0]) { // PostgreSQL would test its fields
			return nil, nil, fmt.Errorf("is null: %w", checkTransparent(argTypes[0]))
		}
		if types.IsNested(argTypes[0]) {
			return nestedIsNull(args[0], argTypes[0]), types.Boolean, nil
		}
		n, _ := unsignedOf(args[0], argTypes[0])
		return &isNullNode{n}, types.Boolean, nil
	case plan.OpCoalesce:
		t, s, err := unify(e.Op, args, argTypes)
		return &coalesce{args, s}, t, err
	case plan.OpCast:
		return castOf(args[0], argTypes[0], e.Type)
	case plan.OpTruncate:
		if isInstant(argTypes[0]) && e.Width.Microseconds() > 0 {
			micros := alignUnits(args[0], argTypes[0], types.TimestampTZ)
			return &truncate{micros, e.Width.Microseconds()}, types.CommonInstant(argTypes[0], types.Timestamp), nil
		}
		if isInstant(argTypes[0]) {
			return nil, nil, fmt.Errorf("truncate: the width %s is not positive", e.Width)
		}
	case plan.OpExtract:
		n, t, err := extractOf(types.Int)([]node{&constString{e.Part}, args[0]},
			[]arrow.DataType{types.String, argTypes[0]})
		if err != nil {
			err = fmt.Errorf("extract: %w", err)
		}
		return n, t, err
	default:
		return nil, nil, fmt.Errorf("unknown operation %q", e.Op)
	}
	return bad()
}

// arithmeticType returns the result type for operands of types a and b, or nil unless both are
// numbers or null.
func arithmeticType(a, b arrow.DataType) arrow.DataType {
	switch {
	case checkArgs([]arrow.DataType{a, b}, kind{has: isNumber}) != nil:
		return nil
	case isFloat(a) || isFloat(b):
		return types.Float64
	case isNull(a) && isNull(b):
		return types.Int32
	}
	return types.CommonInteger(types.Int16, a, b) // PostgreSQL has no narrower arithmetic
}

func comparison(op plan.ExprOp, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args, argTypes = slices.Clone(args), slices.Clone(argTypes) // callers compare one operand repeatedly
	if slices.ContainsFunc(argTypes, isEncoded) {
		return compareEncoded(op, args, argTypes)
	}
	t := types.Boolean
	if err := adoptTypes(args, argTypes); err != nil {
		return nil, nil, err
	}
	x, a, err := coerceLiteral(args[0], argTypes[0], argTypes[1])
	if err != nil {
		return nil, nil, err
	}
	y, b, err := coerceLiteral(args[1], argTypes[1], argTypes[0])
	if err != nil {
		return nil, nil, err
	}
	if types.IsNumeric(a) && types.IsNumeric(b) {
		x, a = unsignedOf(x, a)
		y, b = unsignedOf(y, b)
	}
	args, argTypes = []node{x, y}, []arrow.DataType{a, b}
	switch {
	case isNull(a) || isNull(b):
		return &allNull{}, t, nil
	case types.IsInterval(a) && types.IsInterval(b):
		return compareIntervals(op, x, y), t, nil
	case types.IsInterval(a) || types.IsInterval(b):
		return nil, nil, fmt.Errorf("%s does not compare %s: %s", symbolOf(op), types.Names(argTypes), intervalHint)
	case isInt(a) && isInt(b), isInstant(a) && isInstant(b), arrow.TypeEqual(a, b) && layoutOf(a) == types.Int:
		return &intCompare{op, alignUnits(args[0], a, b), alignUnits(args[1], b, a)}, t, nil
	case anyFraction(argTypes) && types.IsNumeric(a) && types.IsNumeric(b):
		return decimalComparison(op, args, argTypes), t, nil
	case isNumber(a) && isNumber(b):
		return &floatCompare{op, toFloat(args[0], argTypes[0]), toFloat(args[1], argTypes[1])}, t, nil
	case types.IsString(a) && types.IsString(b), arrow.TypeEqual(a, b) && layoutOf(a) == types.Bytes:
		return &stringCompare{op, args[0], args[1]}, t, nil
	case isBool(a) && isBool(b):
		return &intCompare{op, &boolToInt{args[0]}, &boolToInt{args[1]}}, t, nil
	}
	return nil, nil, fmt.Errorf("%s does not compare %s with %s", symbolOf(op), types.Name(a), types.Name(b))
}

func literal(l plan.Literal) (node, arrow.DataType, error) {
	switch l.Kind {
	case "", "null":
		return &allNull{}, arrow.Null, nil
	case "bool":
		return &constBool{l.Bool}, types.Boolean, nil
	case "int64":
		if l.Narrow {
			return &constInt{l.Int}, types.Int32, nil
		}
		return &constInt{l.Int}, types.Int64, nil
	case "float64":
		return &constFloat{l.Float}, types.Float64, nil
	case "decimal":
		return decimalLiteral(l.Str)
	case "duration":
		return &constInterval{constString{types.IntervalValue(calendar.Elapsed(l.Int)).Bytes}}, types.Interval, nil
	case "string":
		return &constString{l.Str}, types.String, nil
	case "time":
		return &constInt{l.Int}, types.TimestampTZ, nil
	}
	return nil, nil, fmt.Errorf("a constant of %s is not supported: use nil, a bool, a number, a string or a time",
		l.Kind)
}

// unify returns the common type of the branches of a conditional, and casts args to it in place.
func unify(op plan.ExprOp, args []node, argTypes []arrow.DataType) (t arrow.DataType, s types.Layout, err error) {
	if slices.ContainsFunc(argTypes, isEncoded) {
		t, err = unifyValues(args, argTypes)
		return t, types.Bytes, err
	}
	if err := errors.Join(adoptTypes(args, argTypes), coerceBranches(args, argTypes)); err != nil {
		return nil, 0, err
	}
	if t := types.CommonFloat(argTypes); t.ID() == arrow.FLOAT32 && checkArgs(argTypes, aNumber) == nil {
		for i, u := range argTypes {
			args[i] = narrow(toFloat(args[i], u), t)
		}
		return t, types.Float, nil
	}
	if anyFraction(argTypes) && checkArgs(argTypes, aNumber) == nil {
		if t, err = unifyDecimals(args, argTypes); err != nil {
			return nil, 0, err
		}
		return t, layoutOf(t), nil
	}
	for _, u := range argTypes {
		switch {
		case isNull(u):
		case t == nil:
			t = u
		case isNumber(t) && isNumber(u) && (isFloat(t) || isFloat(u)):
			t = types.Float64
		case isInt(t) && isInt(u):
			t = types.CommonInteger(t, u)
		case isInstant(t) && isInstant(u):
			t = types.CommonInstant(t, u)
		case !arrow.TypeEqual(t, u):
			return nil, 0, sqlstate.DatatypeMismatch.Errorf("%s cannot return %s in one row and %s in another",
				symbolOf(op), types.Name(t), types.Name(u))
		}
	}
	if t == nil {
		return arrow.Null, types.Null, nil
	}
	// All branches must have the same layout and unit, so that rows can be gathered from any
	// branch.
	for i, u := range argTypes {
		switch {
		case isFloat(t):
			args[i] = toFloat(args[i], u)
		case isInstant(t):
			args[i] = alignUnits(args[i], u, t)
		}
	}
	if isInt(t) { // even a single unsigned branch is computed as a signed one
		t = types.CommonInteger(t)
	}
	return t, layoutOf(t), nil
}
