// Package parser parses expressions over columns, as they are written in job files:
//
//	delay > 15 and origin != 'ATL'
//	coalesce(delay, 0) * 60.0
//	case when delay > 60 then 'late' when delay > 0 then 'behind' else 'on time' end
//	truncate(date, '1h'), extract('hour', date), cast(code, 'int64'), time('2024-01-01T00:00:00Z')
//	reason is not null and lower(city) like 'new %' and state not in ('NY', 'NJ')
//
// Operators, from the lowest precedence to the highest:
//
//	or
//	and
//	not
//	= != < <= > >=, is [not] null, [not] like, ilike, in, between
//	+ - ||
//	* / %
//	unary -
//	->>
//
// String literals use single or double quotes, which are escaped by doubling. Backquotes delimit
// column names that are not plain identifiers.
//
// The parser is recursive descent with precedence climbing (Pratt, "Top Down Operator Precedence").
// It checks only syntax; package kernel resolves names and types.
package parser

import (
	"slices"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/plan"
)

// Parse parses an expression. Errors include a 1-based byte position.
func Parse(text string) (plan.Expr, error) {
	p := parser{}
	var err error
	if p.tokens, err = scan(text); err != nil {
		return plan.Expr{}, err
	}
	e, err := p.expr(0)
	if err != nil {
		return plan.Expr{}, err
	}
	if t := p.peek(); t.kind != end {
		return plan.Expr{}, t.errorf("expected an operator or the end, not %s", t)
	}
	return e, nil
}

// maxDepth limits the nesting of expressions, so that no input overflows the stack.
const maxDepth = 200

type parser struct {
	tokens []token
	at     int
	depth  int
}

func (p *parser) peek() token { return p.tokens[p.at] }

func (p *parser) next() token {
	t := p.tokens[p.at]
	if t.kind != end {
		p.at++
	}
	return t
}

// take consumes the next token if it is the given symbol or keyword.
func (p *parser) take(text string) bool {
	if t := p.peek(); (t.kind == symbol || t.kind == word) && strings.EqualFold(t.text, text) {
		p.at++
		return true
	}
	return false
}

func (p *parser) expect(text string) error {
	if t := p.peek(); !p.take(text) {
		return t.errorf("expected %q, not %s", text, t)
	}
	return nil
}

// Precedence of operators, from low to high.
const (
	precOr = iota + 1
	precAnd
	precNot
	precCompare
	precSum
	precProduct
	precMember
)

type binary struct {
	prec int
	make func(a plan.Expr, b any) plan.Expr
}

var binaries = map[string]binary{
	"or":  {precOr, plan.Expr.Or},
	"and": {precAnd, plan.Expr.And},
	"=":   {precCompare, plan.Expr.Eq},
	"==":  {precCompare, plan.Expr.Eq},
	"!=":  {precCompare, plan.Expr.Ne},
	"<>":  {precCompare, plan.Expr.Ne},
	"<":   {precCompare, plan.Expr.Lt},
	"<=":  {precCompare, plan.Expr.Le},
	">":   {precCompare, plan.Expr.Gt},
	">=":  {precCompare, plan.Expr.Ge},
	"+":   {precSum, plan.Expr.Add},
	"-":   {precSum, plan.Expr.Sub},
	"*":   {precProduct, plan.Expr.Mul},
	"/":   {precProduct, plan.Expr.Div},
	"%":   {precProduct, plan.Expr.Mod},
	"||":  {precSum, calling("||")},
	"->>": {precMember, calling("json_text")},

	"like":  {precCompare, calling("like")},
	"ilike": {precCompare, calling("ilike")},
}

// calling returns an operator that calls a function.
func calling(name string) func(a plan.Expr, b any) plan.Expr {
	return func(a plan.Expr, b any) plan.Expr { return plan.Call(name, a, b) }
}

// expr parses operators that bind tighter than minPrec, by precedence climbing.
func (p *parser) expr(minPrec int) (plan.Expr, error) {
	if p.depth++; p.depth > maxDepth {
		return plan.Expr{}, p.peek().errorf("the expression nests deeper than %d", maxDepth)
	}
	defer func() { p.depth-- }()
	left, err := p.prefix()
	if err != nil {
		return left, err
	}
	for {
		t := p.peek()
		if t.kind != symbol && t.kind != word {
			return left, nil
		}
		// IS NULL, IN and BETWEEN have the precedence of comparisons, but their own syntax.
		if strings.EqualFold(t.text, "is") && t.kind == word && precCompare > minPrec {
			p.next()
			not := p.take("not")
			if err := p.expect("null"); err != nil {
				return left, err
			}
			if left = left.IsNull(); not {
				left = left.Not()
			}
			continue
		}
		if precCompare > minPrec {
			more, err := p.membership(&left)
			if err != nil {
				return left, err
			}
			if more {
				continue
			}
		}
		op, ok := binaries[strings.ToLower(t.text)]
		if !ok || op.prec <= minPrec {
			return left, nil
		}
		p.next()
		right, err := p.expr(op.prec)
		if err != nil {
			return left, err
		}
		// a < b < c would compare a bool with c, which is never intended.
		if op.prec == precCompare {
			if more := binaries[strings.ToLower(p.peek().text)]; p.peek().kind == symbol && more.prec == precCompare {
				return left, p.peek().errorf("comparisons do not chain: write a < b and b < c")
			}
		}
		left = op.make(left, right)
	}
}

// membership applies an optional IN, BETWEEN or NOT LIKE suffix, possibly negated, to value.
func (p *parser) membership(value *plan.Expr) (found bool, err error) {
	not := p.take("not")
	args := []any{*value}
	var e plan.Expr
	switch t := p.peek(); {
	case p.take("in"):
		if err := p.expect("("); err != nil {
			return false, err
		}
		for more := true; more; more = p.take(",") {
			if e, err = p.expr(0); err != nil {
				return false, err
			}
			args = append(args, e)
		}
		*value, err = plan.Call("in", args...), p.expect(")")
	case p.take("between"):
		// The bounds are parsed at comparison precedence, or the AND would be taken for a
		// conjunction.
		if e, err = p.expr(precCompare); err != nil {
			return false, err
		}
		if err = p.expect("and"); err != nil {
			return false, err
		}
		args = append(args, e)
		if e, err = p.expr(precCompare); err != nil {
			return false, err
		}
		*value = plan.Call("between", append(args, e)...)
	// A plain LIKE is an ordinary binary operator. Only its negation needs handling here.
	case not && (p.take("like") || p.take("ilike")):
		e, err = p.expr(precCompare)
		*value = plan.Call(strings.ToLower(t.text), *value, e)
	case not:
		return false, t.errorf(`expected "like", "in" or "between" after "not", not %s`, t)
	default:
		return false, nil
	}
	if not {
		*value = value.Not()
	}
	return true, err
}

// prefix parses the start of an expression: a value, a unary operator, or a call.
func (p *parser) prefix() (plan.Expr, error) {
	t := p.next()
	switch t.kind {
	case number:
		return t.number()
	case text:
		return plan.Lit(t.text), nil
	case quoted:
		return plan.Col(t.text), nil
	case symbol:
		switch t.text {
		case "-":
			e, err := p.expr(precProduct)
			return e.Neg(), err
		case "(":
			e, err := p.expr(0)
			if err != nil {
				return e, err
			}
			return e, p.expect(")")
		}
	case word:
		switch strings.ToLower(t.text) {
		case "true":
			return plan.Lit(true), nil
		case "false":
			return plan.Lit(false), nil
		case "null":
			return plan.Lit(nil), nil
		case "not":
			// NOT binds more loosely than a comparison, so NOT a = b negates the whole comparison.
			e, err := p.expr(precNot)
			return e.Not(), err
		case "and", "or", "is":
			return plan.Expr{}, t.errorf("expected a value, not %s", t)
		}
		// CASE and INTERVAL are not reserved, so the next token decides whether they are columns.
		switch s := p.peek(); {
		case s.kind == symbol && s.text == "(":
			return p.call(t)
		case strings.EqualFold(t.text, "case") && s.startsOperand():
			return p.caseExpr()
		case strings.EqualFold(t.text, "interval") && (s.kind == text || s.kind == number):
			return p.interval()
		}
		return plan.Col(t.text), nil
	}
	return plan.Expr{}, t.errorf("expected a value, not %s", t)
}

// startsOperand reports whether an expression can begin with the token. It distinguishes the
// keyword case from a column with this name, which is followed by an operator.
func (t token) startsOperand() bool {
	switch t.kind {
	case end, symbol:
		return false
	case word:
		_, operator := binaries[strings.ToLower(t.text)]
		return !operator && !slices.Contains([]string{"is", "in", "not", "between"}, strings.ToLower(t.text))
	}
	return true
}

// caseExpr parses a simple or searched CASE after its keyword.
func (p *parser) caseExpr() (plan.Expr, error) {
	if p.depth++; p.depth > maxDepth {
		return plan.Expr{}, p.peek().errorf("the expression nests deeper than %d", maxDepth)
	}
	defer func() { p.depth-- }()
	var of *plan.Expr
	if !p.take("when") {
		e, err := p.expr(0)
		if err != nil {
			return e, err
		}
		if err := p.expect("when"); err != nil {
			return e, err
		}
		of = &e
	}
	return p.branch(of)
}

// branch parses from WHEN through END into nested conditionals.
func (p *parser) branch(of *plan.Expr) (plan.Expr, error) {
	cond, err := p.expr(0)
	if err != nil {
		return cond, err
	}
	if of != nil {
		cond = of.Eq(cond)
	}
	if err := p.expect("then"); err != nil {
		return cond, err
	}
	then, err := p.expr(0)
	if err != nil {
		return then, err
	}
	otherwise := plan.Lit(nil)
	switch {
	case p.take("when"):
		if p.depth++; p.depth > maxDepth {
			return then, p.peek().errorf("a case has more than %d branches", maxDepth)
		}
		defer func() { p.depth-- }()
		otherwise, err = p.branch(of)
		return plan.If(cond, then, otherwise), err
	case p.take("else"):
		if otherwise, err = p.expr(0); err != nil {
			return otherwise, err
		}
	}
	return plan.If(cond, then, otherwise), p.expect("end")
}

// number returns a literal of type int64, or float64 if it has a decimal point or an exponent.
func (t token) number() (plan.Expr, error) {
	if !strings.ContainsAny(t.text, ".eE") {
		n, err := strconv.ParseInt(t.text, 10, 64)
		if err != nil {
			return plan.Expr{}, t.errorf("%s does not fit into int64", t.text)
		}
		return plan.Lit(n), nil
	}
	f, err := strconv.ParseFloat(t.text, 64)
	if err != nil {
		return plan.Expr{}, t.errorf("%s is not a valid float64", t.text)
	}
	return plan.Lit(f), nil
}

// call parses the arguments of a function.
func (p *parser) call(name token) (plan.Expr, error) {
	p.next() // the opening parenthesis
	var args []plan.Expr
	for !p.take(")") {
		if len(args) > 0 {
			if strings.EqualFold(name.text, "extract") && p.take("from") {
				return plan.Expr{}, name.errorf("write the part in quotes, as in extract('hour', t)")
			}
			if err := p.expect(","); err != nil {
				return plan.Expr{}, err
			}
		}
		a, err := p.expr(0)
		if err != nil {
			return a, err
		}
		args = append(args, a)
		if len(args) == 1 && strings.EqualFold(name.text, "cast") && p.take("as") {
			args = append(args, plan.Lit(p.typeName()))
		}
	}
	e, err := function(strings.ToLower(name.text), args)
	if err != nil {
		return e, name.errorf("%v", err)
	}
	return e, nil
}

// typeName parses the type in CAST(a AS type), including a decimal's precision and scale.
func (p *parser) typeName() string {
	name := p.next().text
	if !p.take("(") {
		return name
	}
	var digits []string
	for p.peek().kind == number {
		digits = append(digits, p.next().text)
		p.take(",")
	}
	p.take(")") // the caller reports a missing parenthesis
	return name + "(" + strings.Join(digits, ", ") + ")"
}
