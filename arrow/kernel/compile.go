package kernel

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// Program is a compiled expression. Only one goroutine may use it.
type Program struct {
	root    node
	typ     arrow.DataType
	reads   []int // columns
	scratch scratch
}

// RowErrors names the rows whose values could not be computed.
type RowErrors struct {
	Rows    []int32 // ascending
	Reasons []string
}

func (e *RowErrors) Error() string {
	return fmt.Sprintf("%d rows could not be computed; row %d: %s", len(e.Rows), e.Rows[0], e.Reasons[0])
}

// shape is the memory layout of a vector.
type shape uint8

const (
	ints shape = iota
	floats
	bools
	texts
	decimals
	nulls // only nulls, which fit every shape
)

// node computes one value per row.
type node interface {
	shape() shape
	eval(*frame) *vec
}

var timestampUS = &arrow.TimestampType{Unit: arrow.Microsecond}

// Type returns the type of the result: bool, int64, float64, utf8, binary, timestamp[us], date32,
// decimal128 or null. An expression that is only a column has the column's type.
func (p *Program) Type() arrow.DataType { return p.typ }

// Compile compiles e for columns with schema in. If e does not fit the schema, the error is of kind
// Invalid and names the column or the types.
func Compile(e plan.Expr, in *arrow.Schema) (*Program, error) {
	c := compiler{in, repeatedIn(e)}
	n, t, err := c.compile(e)
	if err != nil {
		return nil, base.WithKind(base.Invalid, err)
	}
	if isDuration(t) {
		t = arrow.PrimitiveTypes.Int64
	}
	p := &Program{root: n, typ: t}
	for _, name := range e.Columns() {
		if i := in.FieldIndices(name)[0]; !slices.Contains(p.reads, i) {
			p.reads = append(p.reads, i)
		}
	}
	return p, nil
}

type compiler struct {
	in *arrow.Schema
	repeated
}

func shapeOf(t arrow.DataType) (shape, bool) {
	switch t.ID() {
	case arrow.BOOL:
		return bools, true
	case arrow.FLOAT32, arrow.FLOAT64:
		return floats, true
	case arrow.STRING, arrow.BINARY:
		return texts, true
	case arrow.DECIMAL128:
		return decimals, true
	case arrow.NULL:
		return nulls, true
	case arrow.TIMESTAMP, arrow.DATE32:
		return ints, true
	}
	return ints, arrow.IsInteger(t.ID())
}

func isTime(t arrow.DataType) bool   { return t.ID() == arrow.TIMESTAMP || t.ID() == arrow.DATE32 }
func isNull(t arrow.DataType) bool   { return t.ID() == arrow.NULL }
func isInt(t arrow.DataType) bool    { return arrow.IsInteger(t.ID()) || isDuration(t) }
func isFloat(t arrow.DataType) bool  { return t.ID() == arrow.FLOAT32 || t.ID() == arrow.FLOAT64 }
func isNumber(t arrow.DataType) bool { return isInt(t) || isFloat(t) }
func isText(t arrow.DataType) bool   { return t.ID() == arrow.STRING || t.ID() == arrow.BINARY }
func isBool(t arrow.DataType) bool   { return t.ID() == arrow.BOOL }

func (c compiler) compile(e plan.Expr) (node, arrow.DataType, error) {
	switch e.Op {
	case plan.OpCol:
		idx := c.in.FieldIndices(e.Column)
		if len(idx) == 0 {
			return nil, nil, fmt.Errorf("there is no column %q", e.Column)
		}
		t := c.in.Field(idx[0]).Type
		s, ok := shapeOf(t)
		if !ok {
			return &opaque{idx[0]}, t, nil
		}
		return &column{idx[0], s}, t, nil
	case plan.OpLit:
		return literal(e.Lit)
	}
	return c.once(e, func() (node, arrow.DataType, error) {
		n, t, err := c.function(e)
		if err != nil {
			return nil, nil, err
		}
		return c.onceForText(e, n, t), t, nil
	})
}

// function compiles an operation with its operands.
func (c compiler) function(e plan.Expr) (node, arrow.DataType, error) {
	args := make([]node, len(e.Args))
	types := make([]arrow.DataType, len(e.Args))
	for i, a := range e.Args {
		n, t, err := c.compile(a)
		if err != nil {
			return nil, nil, err
		}
		if _, is := n.(*opaque); is {
			return nil, nil, fmt.Errorf("%s: a column of type %s can only be selected, not used in expressions", e.Op,
				t)
		}
		args[i], types[i] = n, t
	}
	return c.operation(e, args, types)
}

// operation compiles an operation whose operands are compiled already.
func (c compiler) operation(e plan.Expr, args []node, types []arrow.DataType) (node, arrow.DataType, error) {
	bad := func() (node, arrow.DataType, error) { return nil, nil, doesNotTake(e.Op, types) }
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
	switch e.Op {
	case "":
		return nil, nil, errors.New("an expression is empty")
	case plan.OpCall:
		return call(e.Func, args, types)
	}
	n, ok := want[e.Op]
	if !ok {
		n = 2
	}
	if n >= 0 && len(args) != n || len(args) == 0 {
		return nil, nil, fmt.Errorf("%s takes %d arguments, not %d", e.Op, n, len(args))
	}
	switch e.Op {
	case plan.OpAdd, plan.OpSub, plan.OpMul, plan.OpDiv, plan.OpMod:
		if anyDecimal(types) {
			return decimalOperation(e.Op, args, types)
		}
		t := arithmeticType(e.Op, types[0], types[1])
		if t == nil {
			return bad()
		}
		if isFloat(t) {
			return &floatArithmetic{e.Op, toFloat(args[0]), toFloat(args[1])}, t, nil
		}
		if t.ID() == arrow.DATE32 {
			return &dates{&intArithmetic{e.Op, args[0], args[1]}}, t, nil
		}
		a, b := dateToTime(args[0], types[0], types[1]), dateToTime(args[1], types[1], types[0])
		return &intArithmetic{e.Op, a, b}, t, nil
	case plan.OpNeg:
		if isDecimal(types[0]) {
			return &decimalArithmetic{plan.OpSub, &constDecimal{}, args[0]}, types[0], nil
		}
		if isFloat(types[0]) {
			return &floatArithmetic{plan.OpSub, &constFloat{0}, args[0]}, arrow.PrimitiveTypes.Float64, nil
		}
		if isInt(types[0]) || isNull(types[0]) {
			return &intArithmetic{plan.OpSub, &constInt{0}, args[0]}, arithmeticType(e.Op, types[0], types[0]), nil
		}
	case plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe:
		return c.comparison(e.Op, args, types)
	case plan.OpAnd, plan.OpOr:
		if (isBool(types[0]) || isNull(types[0])) && (isBool(types[1]) || isNull(types[1])) {
			return &logic{e.Op == plan.OpOr, args[0], args[1]}, arrow.FixedWidthTypes.Boolean, nil
		}
	case plan.OpNot:
		if isBool(types[0]) || isNull(types[0]) {
			return &not{args[0]}, arrow.FixedWidthTypes.Boolean, nil
		}
	case plan.OpIsNull:
		n, _ := unsignedOf(args[0], types[0])
		return &isNullNode{n}, arrow.FixedWidthTypes.Boolean, nil
	case plan.OpCoalesce:
		t, s, err := unify(e.Op, args, types)
		return &coalesce{args, s}, t, err
	case plan.OpIf:
		if isBool(types[0]) || isNull(types[0]) {
			t, s, err := unify(e.Op, args[1:], types[1:])
			return &choice{args[0], args[1], args[2], s}, t, err
		}
	case plan.OpCast:
		return castOf(args[0], types[0], e.Type)
	case plan.OpTruncate:
		if isTime(types[0]) && e.Width.Microseconds() > 0 {
			return &truncate{dateToTime(args[0], types[0], timestampUS), e.Width.Microseconds()}, timestampUS, nil
		}
		if isTime(types[0]) {
			return nil, nil, fmt.Errorf("truncate: the width %s is not positive", e.Width)
		}
	case plan.OpExtract:
		if f, err := named(&constText{e.Part}, "part", parts); err != nil {
			return nil, nil, fmt.Errorf("extract: %w, not %q", err, e.Part)
		} else if isTime(types[0]) {
			return &extract{dateToTime(args[0], types[0], timestampUS), f}, arrow.PrimitiveTypes.Int64, nil
		}
	default:
		return nil, nil, fmt.Errorf("unknown operation %q", e.Op)
	}
	return bad()
}

// arithmeticType returns the type of op's result for operands of types a and b, or nil if op does
// not support them.
func arithmeticType(op plan.ExprOp, a, b arrow.DataType) arrow.DataType {
	sum := op == plan.OpAdd || op == plan.OpSub
	switch {
	case isNull(a) && (isNumber(b) || isNull(b)), isNull(b) && isNumber(a):
		if isFloat(a) || isFloat(b) {
			return arrow.PrimitiveTypes.Float64
		}
		return arrow.PrimitiveTypes.Int64
	case isTime(a) && isTime(b) && op == plan.OpSub:
		return differenceOf(a, b)
	case isTime(a) && isInt(b) && sum:
		return later(a, b)
	case isInt(a) && isTime(b) && op == plan.OpAdd:
		return later(b, a)
	case isInt(a) && isInt(b) && (isDuration(a) != isDuration(b) || isDuration(a) && op != plan.OpDiv):
		return durationUS
	case isInt(a) && isInt(b):
		return arrow.PrimitiveTypes.Int64
	case isNumber(a) && isNumber(b):
		return arrow.PrimitiveTypes.Float64
	}
	return nil
}

func (c compiler) comparison(op plan.ExprOp, args []node, dataTypes []arrow.DataType) (node, arrow.DataType, error) {
	t := arrow.FixedWidthTypes.Boolean
	x, a, err := constantTime(args[0], dataTypes[0], dataTypes[1])
	if err != nil {
		return nil, nil, err
	}
	y, b, err := constantTime(args[1], dataTypes[1], dataTypes[0])
	if err != nil {
		return nil, nil, err
	}
	if (isNumber(a) || isDecimal(a)) && (isNumber(b) || isDecimal(b)) {
		x, a = unsignedOf(x, a)
		y, b = unsignedOf(y, b)
	}
	args, dataTypes = []node{x, y}, []arrow.DataType{a, b}
	switch {
	case isNull(a) || isNull(b):
		return &allNull{}, t, nil
	case isInt(a) && isInt(b), isTime(a) && isTime(b):
		return &intCompare{op, dateToTime(args[0], a, b), dateToTime(args[1], b, a)}, t, nil
	case anyDecimal(dataTypes) && (isDecimal(a) || isNumber(a)) && (isDecimal(b) || isNumber(b)):
		return decimalComparison(op, args, dataTypes), t, nil
	case isNumber(a) && isNumber(b):
		return &floatCompare{op, toFloat(args[0]), toFloat(args[1])}, t, nil
	case isText(a) && isText(b):
		return &textCompare{op, args[0], args[1]}, t, nil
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
		return &constBool{l.Bool}, arrow.FixedWidthTypes.Boolean, nil
	case "int64":
		return &constInt{l.Int}, arrow.PrimitiveTypes.Int64, nil
	case "float64":
		return &constFloat{l.Float}, arrow.PrimitiveTypes.Float64, nil
	case "duration":
		return &constInt{l.Int}, durationUS, nil
	case "string":
		return &constText{l.Str}, arrow.BinaryTypes.String, nil
	case "time":
		return &constInt{l.Int}, timestampUS, nil
	}
	return nil, nil, fmt.Errorf("a constant of %s is not supported: use nil, a bool, a number, a string or a time",
		l.Kind)
}

// unify returns the common type of arguments of which each row selects one, and converts the
// arguments to it.
func unify(op plan.ExprOp, args []node, dataTypes []arrow.DataType) (t arrow.DataType, s shape, err error) {
	if anyDecimal(dataTypes) {
		if t = unifyDecimals(args, dataTypes); t != nil {
			dataTypes = []arrow.DataType{t}
		}
	}
	for _, u := range dataTypes {
		switch {
		case isNull(u):
		case t == nil:
			t = u
		case isDuration(t) && isDuration(u):
		case isNumber(t) && isNumber(u) && (isFloat(t) || isFloat(u)):
			t = arrow.PrimitiveTypes.Float64
		case isInt(t) && isInt(u):
			t = arrow.PrimitiveTypes.Int64
		case isTime(t) && isTime(u) && !arrow.TypeEqual(t, u):
			t = timestampUS
		case !arrow.TypeEqual(t, u):
			return nil, 0, fmt.Errorf("%s cannot return %s in one row and %s in another", op, types.Name(t), types.Name(u))
		}
	}
	if t == nil {
		return arrow.Null, ints, nil
	}
	s, ok := shapeOf(t)
	if !ok && !isDuration(t) {
		return nil, 0, doesNotTake(op, []arrow.DataType{t})
	}
	for i, u := range dataTypes {
		switch {
		case isFloat(t):
			args[i] = toFloat(args[i])
		case isTime(t):
			args[i] = dateToTime(args[i], u, t)
		}
	}
	if isInt(t) && !isDuration(t) {
		t = arrow.PrimitiveTypes.Int64
	}
	return t, s, nil
}
