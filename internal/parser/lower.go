package parser

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Parse parses a scalar expression and lowers it. Errors have the type *Error.
func Parse(source string) (plan.Expr, error) {
	tree, err := ParseExpr(source)
	if err != nil {
		return plan.Expr{}, err
	}
	return (&Lowering{Source: source}).Lower(tree)
}

// Lowering translates the syntax trees of one source text to plan expressions.
type Lowering struct {
	Source string
	// Intercept may replace a node before its operands are lowered, for example an aggregate by its
	// result column. It may see a node more than once, and may be nil.
	Intercept func(Expr) (e plan.Expr, replaced bool, err error)
	// Finish may rewrite the result of a node that has not been intercepted. It may be nil.
	Finish func(Expr, plan.Expr) plan.Expr

	height, size int
}

// The parser's depth limit does not bound the result: a + b + ... grows in height without
// recursion, and forms such as CASE x WHEN repeat an operand, which can grow exponentially.
const (
	maxHeight = 2000
	maxSize   = 200_000
)

// Lower translates a tree. Errors have the type *Error.
func (l *Lowering) Lower(tree Expr) (e plan.Expr, err error) {
	defer Catch(&err)
	return l.lower(tree), nil
}

// check fails at a node if err is not nil, unless err already has a position.
func (l *Lowering) check(at Expr, err error) {
	if located := (*Error)(nil); errors.As(err, &located) {
		panic(located)
	} else if err != nil {
		panic(&Error{l.Source, at.Pos().Start, err.Error(), sqlstate.Of(err, sqlstate.SyntaxError)})
	}
}

func (l *Lowering) lower(tree Expr) plan.Expr {
	l.height, l.size = l.height+1, l.size+1
	defer func() { l.height-- }()
	if l.height > maxHeight || l.size > maxSize {
		l.check(tree, errors.New("the expression is too large: compute parts of it in separate columns"))
	}
	if l.Intercept != nil {
		e, replaced, err := l.Intercept(tree)
		l.check(tree, err)
		if replaced {
			return e
		}
	}
	if l.Finish != nil {
		return l.Finish(tree, l.node(tree))
	}
	return l.node(tree)
}

func (l *Lowering) node(tree Expr) plan.Expr {
	switch n := tree.(type) {
	case *Literal:
		return l.literal(n)
	case *Name:
		return plan.ColumnPath(n.Parts...)
	case *Field:
		return n.Name.FieldOf(l.lower(n.Of))
	case *Cast:
		return l.cast(n)
	case *Case:
		return l.conditional(n)
	case *Call:
		return l.call(n)
	case *TableRef, *FileRef, *SinkRef, *DerivedTable, *TableFunction: // as in unnest(TABLE t)
		l.check(n, errors.New("expected a value here, not a table"))
	}
	return l.operation(tree.(*Operation))
}

func (l *Lowering) lowerAll(trees []Expr) (out []plan.Expr) {
	for _, tree := range trees {
		out = append(out, l.lower(tree))
	}
	return out
}

func (l *Lowering) literal(n *Literal) plan.Expr {
	switch n.Kind {
	case NullLiteral:
		return plan.Lit(nil)
	case BoolLiteral:
		return plan.Lit(n.Text == "true")
	case StringLiteral:
		return plan.Lit(n.Text)
	}
	if e, ok := integer(n.Text); ok {
		return e
	}
	if _, ok := numeric.Parse(n.Text); !ok {
		l.check(n, sqlstate.OutOfRange.Errorf("the number is out of range"))
	}
	return plan.Decimal(n.Text)
}

// integer returns a constant of type int32, or else int64, if it fits.
func integer(digits string) (e plan.Expr, ok bool) {
	i, err := strconv.ParseInt(digits, 10, 64)
	if i == int64(int32(i)) {
		return plan.Lit(int32(i)), err == nil
	}
	return plan.Lit(i), err == nil
}

// conditional lowers the first branch of a CASE, with the other branches as its alternative.
func (l *Lowering) conditional(c *Case) plan.Expr {
	cond, otherwise := c.When[0], c.Else
	if c.Operand != nil {
		cond = derived(cond, "=", c.Operand, cond)
	}
	if len(c.When) > 1 {
		otherwise = &Case{c.Span, c.Operand, c.When[1:], c.Then[1:], c.Else}
	}
	return plan.If(l.lower(cond), l.lower(c.Then[0]), l.lowerOr(otherwise, nil))
}

// lowerOr lowers an optional tree, or returns a constant in its place.
func (l *Lowering) lowerOr(tree Expr, absent any) plan.Expr {
	if tree == nil {
		return plan.Lit(absent)
	}
	return l.lower(tree)
}

// castFunctions lists the types whose names Postgres also accepts as functions, as in date(t).
var castFunctions = wordSet("bool int2 int4 int8 float4 float8 text date timestamptz json jsonb uuid inet cidr citext")

func (l *Lowering) call(c *Call) plan.Expr {
	if c.Star || c.Distinct || c.OrderBy != nil || c.WithinGroup != nil || c.Filter != nil || c.Over != nil {
		failAt(l.Source, c.Start, "%s is called like an aggregate, but this expression sees one row at a time: "+
			"compute it under aggregate", c.Name)
	}
	if c.Named != nil {
		l.check(c.Named[0].Expr, errors.New("only SQL passes arguments by name: list them in order"))
	}
	if c.Variadic {
		args := append([]plan.Expr{plan.Lit(c.Name)}, l.lowerAll(c.Args)...)
		return plan.Expr{Op: plan.OpCall, Func: "variadic", Args: args}
	}
	if castFunctions[c.Name] && len(c.Args) == 1 {
		return l.lower(&Cast{Span: c.Span, Of: c.Args[0], Type: &TypeName{Span: c.Span, Name: c.Name}})
	}
	e, err := function(c.Name, l.lowerAll(c.Args))
	l.check(c, err)
	return e
}

// Operators that none of these tables lists call the function with their own name.
var (
	synonyms = map[string]string{
		"==": "=", "<>": "!=", "^": "power", "^@": "starts_with", "~~": "like", "~~*": "ilike",
		"@": "abs", "|/": "sqrt", "||/": "cbrt",
	}
	negations  = map[string]string{"!~": "~", "!~*": "~*", "!~~": "like", "!~~*": "ilike", "is not null": "is null"}
	primitives = map[string]plan.ExprOp{
		"or": plan.OpOr, "and": plan.OpAnd, "not": plan.OpNot, "is null": plan.OpIsNull,
		"=": plan.OpEq, "!=": plan.OpNe, "<": plan.OpLt, "<=": plan.OpLe, ">": plan.OpGt, ">=": plan.OpGe,
		"+": plan.OpAdd, "-": plan.OpSub, "*": plan.OpMul, "/": plan.OpDiv, "%": plan.OpMod,
	}
)

// derived returns an operation that stands for a part of another node.
func derived(from Expr, op string, args ...Expr) Expr {
	return &Operation{Span: *from.Pos(), Op: op, Args: args}
}

func (l *Lowering) operation(o *Operation) plan.Expr {
	op, a := cmp.Or(synonyms[o.Op], o.Op), o.Args
	if expanded := l.expandRows(o, op); expanded != nil {
		return l.lower(expanded)
	}
	switch {
	case negations[op] != "":
		positive := &Operation{Span: o.Span, Op: negations[op], Quantifier: dualQuantifier[o.Quantifier], Args: a, BuiltIn: true}
		return l.lower(positive).Not()
	case o.Quantifier != "":
		return plan.Call(o.Quantifier, op, l.lower(a[0]), l.lower(a[1]))
	case op == "slice":
		return plan.Call(op, l.lower(a[0]), l.lowerOr(a[1], int32(1)), l.lowerOr(a[2], int64(math.MaxInt64)))
	case op == "between symmetric":
		return l.lower(derived(o, "or", derived(o, "between", a...), derived(o, "between", a[0], a[2], a[1])))
	case op == "is true", op == "is false":
		return plan.Coalesce(l.lower(a[0]).Eq(op == "is true"), false)
	case op == "is unknown":
		return l.lower(a[0]).Not().IsNull() // the negation requires a boolean
	case op == "-" && len(a) == 1:
		// The sign belongs to a literal, because -2147483648 is an int32.
		if n, ok := a[0].(*Literal); ok && n.Kind == NumberLiteral {
			if e, ok := integer("-" + n.Text); ok {
				return e
			}
		}
		return l.lower(a[0]).Neg()
	case op == "+" && len(a) == 1:
		return plan.Call("positive", l.lower(a[0]))
	case op == "~" && len(a) == 1:
		return plan.Call("bit_not", l.lower(a[0]))
	case primitives[op] != "":
		return plan.Expr{Op: primitives[op], Args: l.lowerAll(a)}
	}
	return plan.Expr{Op: plan.OpCall, Func: op, Args: l.lowerAll(a)}
}

// rowConnectives combine the results of an operator that applies to rows field by field.
var rowConnectives = map[string]string{
	"=": "and", "!=": "or", "is distinct from": "or", "is null": "and", "is not null": "and",
	"<": "or", "<=": "or", ">": "or", ">=": "or",
}

// expandRows rewrites a comparison of row constructors in terms of their fields, because a null
// field makes it unknown, unlike a comparison of struct values. It returns nil for other operations.
func (l *Lowering) expandRows(o *Operation, op string) Expr {
	a := o.Args
	switch {
	case o.Quantifier != "" || slices.ContainsFunc(a, func(e Expr) bool { return fieldsOf(e) == nil }):
		return nil
	case op == "between":
		return derived(o, "and", derived(o, ">=", a[0], a[1]), derived(o, "<=", a[0], a[2]))
	case op == "in":
		match := derived(o, "=", a[0], a[1])
		for _, row := range a[2:] {
			match = derived(o, "or", match, derived(o, "=", a[0], row))
		}
		return match
	case rowConnectives[op] == "":
		return nil
	}
	var heads, tails []Expr
	for _, row := range a {
		fields := fieldsOf(row)
		if len(fields) != len(fieldsOf(a[0])) {
			l.check(row, errors.New("the rows have different numbers of fields"))
		}
		heads, tails = append(heads, fields[0]), append(tails, derived(row, "row", fields[1:]...))
	}
	first, rest := derived(o, op, heads...), derived(o, op, tails...)
	if len(fieldsOf(a[0])) == 1 {
		return first
	}
	if op[0] == '<' || op[0] == '>' {
		first, rest = derived(o, op[:1], heads...), derived(o, "and", derived(o, "=", heads...), rest)
	}
	return derived(o, rowConnectives[op], first, rest)
}
