package parser

import (
	"slices"
	"strconv"
	"strings"
)

// ParseExpr returns the syntax tree of an expression. Errors have the type *Error.
func ParseExpr(source string) (Expr, error) { return parseAll(source, (*parser).expr) }

// Precedence of operators, from low to high.
const (
	precOr = iota + 1
	precAnd
	precNot
	precIs
	precCompare
	precMembership
	precOther
	precSum
	precProduct
	precPower
	precZone
	precSign
)

var infixPrecedence = func() map[string]int {
	all := map[string]int{}
	for prec, operators := range map[int]string{
		precOr:         "or",
		precAnd:        "and",
		precIs:         "is isnull notnull",
		precCompare:    "= == != <> < <= > >=",
		precMembership: "not between in like ilike similar overlaps",
		precOther:      "|| -> ->> #> #>> #- ? ?| ?& @? @@ @> <@ && ~ ~* !~ !~* ~~ ~~* !~~ !~~* ^@ & | # << >> <<= >>= -|- &< &>",
		precSum:        "+ -",
		precProduct:    "* / %",
		precPower:      "^",
	} {
		for op := range strings.FieldsSeq(operators) {
			all[op] = prec
		}
	}
	return all
}()

var prefixPrecedence = map[string]int{
	"not": precNot, "-": precSign, "+": precSign, "~": precOther, "@": precOther, "|/": precOther, "||/": precOther,
}

func (p *parser) expr() Expr { return p.above(0) }

func (p *parser) operation(start int, op string, args ...Expr) *Operation {
	return &Operation{Span: p.spanFrom(start), Op: op, Args: args}
}

// above parses an expression whose operators bind tighter than minPrec.
func (p *parser) above(minPrec int) (left Expr) {
	defer p.descend()()
	first := p.peek(0)
	if prec := prefixPrecedence[first.key]; prec > 0 {
		left = p.operation(first.Start, p.next().key, p.above(prec))
	} else {
		left = p.postfix(p.primary())
	}
	for {
		left = p.unwrapOperator(left)
		isQualified := p.seesQualifiedOperator()
		switch prec := infixPrecedence[p.peek(0).key]; {
		case precZone > minPrec && p.take("at", "time", "zone"):
			left = p.operation(first.Start, "timezone", p.above(precZone), left)
		case prec <= minPrec:
			return left
		case p.sees("overlaps") && fieldsOf(left) == nil, p.sees("similar") && p.peek(1).key != "to":
			return left // an alias, or the syntax of substring
		case p.take("overlaps"):
			right := p.primary()
			if len(fieldsOf(left)) != 2 || len(fieldsOf(right)) != 2 {
				failAt(p.source, first.Start, "OVERLAPS takes two pairs, as in (a, b) overlaps (c, d)")
			}
			left = p.operation(first.Start, "overlaps", slices.Concat(fieldsOf(left), fieldsOf(right))...)
		case prec == precIs:
			left = p.test(left)
		case prec == precMembership:
			left = p.membership(left)
		default:
			op := p.next().key
			if s := p.quantifiedSubquery(left, op); s != nil {
				left = s
				continue
			}
			o := p.binary(left, op, prec)
			o.BuiltIn = isQualified
			if prec == precCompare && o.Quantifier == "" && infixPrecedence[p.peek(0).key] == precCompare {
				p.fail("comparisons do not chain: write a < b and b < c")
			}
			left = o
		}
	}
}

// quantifiedSubquery parses ANY (query) or ALL (query) after op. It returns nil if neither follows.
func (p *parser) quantifiedSubquery(left Expr, op string) *Subquery {
	kind, ok := map[string]SubqueryKind{"any": AnySubquery, "some": AnySubquery, "all": AllSubquery}[p.peek(0).key]
	if !ok || p.peek(1).key != "(" || !p.seesQuery(2) {
		return nil
	}
	p.at += 2
	q := p.subquery()
	return &Subquery{p.spanFrom(left.Pos().Start), kind, q, left, op}
}

// binary parses the right operand of op, which may be ANY (array) or ALL (array).
func (p *parser) binary(left Expr, op string, prec int) *Operation {
	quantifier := p.takeAny("any (", "some (", "all (")
	if quantifier == "" {
		return p.operation(left.Pos().Start, op, left, p.above(prec))
	}
	array := p.expr()
	p.expect(")")
	o := p.operation(left.Pos().Start, op, left, array)
	o.Quantifier = "any"
	if quantifier == "all (" {
		o.Quantifier = "all"
	}
	return o
}

var dualQuantifier = map[string]string{"any": "all", "all": "any"}

func (p *parser) negatedIf(not bool, o *Operation) Expr {
	if !not {
		return o
	}
	// NOT LIKE ANY negates each comparison, so moving the negation outside swaps the quantifier.
	o.Quantifier = dualQuantifier[o.Quantifier]
	return p.operation(o.Start, "not", o)
}

func (p *parser) negatedSubqueryIf(not bool, s *Subquery) Expr {
	if !not {
		return s
	}
	return p.operation(s.Start, "not", s)
}

// test parses the forms of IS. For a row, IS NOT NULL is not the negation of IS NULL, so it is an
// operator of its own.
func (p *parser) test(left Expr) Expr {
	start := left.Pos().Start
	if p.takeAny("is null", "isnull") != "" {
		return p.operation(start, "is null", left)
	}
	if p.takeAny("is not null", "notnull") != "" {
		return p.operation(start, "is not null", left)
	}
	p.expect("is")
	not, args := p.take("not"), []Expr{left}
	if p.sees("normalized") || p.peek(1).key == "normalized" {
		form := p.peek(0)
		if p.takeAny("nfc", "nfd", "nfkc", "nfkd") != "" {
			args = append(args, &Literal{form.Span, StringLiteral, form.key})
		}
		if p.take("normalized") {
			return p.negatedIf(not, p.operation(start, "is_normalized", args...))
		}
	}
	what := p.takeAny("true", "false", "unknown", "distinct from")
	switch what {
	case "":
		p.expected(`"null", "true", "false", "unknown" or "distinct from"`)
	case "distinct from":
		args = append(args, p.above(precIs))
	}
	return p.negatedIf(not, p.operation(start, "is "+what, args...))
}

// membership parses IN, BETWEEN and the pattern matches, each with an optional NOT.
func (p *parser) membership(left Expr) Expr {
	not, args := p.take("not"), []Expr{left}
	op := p.takeAny("in", "between symmetric", "between asymmetric", "between", "like", "ilike", "similar to")
	switch op {
	case "":
		p.expected(`"like", "similar to", "in" or "between"`)
	case "in":
		p.expect("(")
		if p.seesQuery(0) {
			q := p.subquery()
			return p.negatedSubqueryIf(not, &Subquery{p.spanFrom(left.Pos().Start), AnySubquery, q, left, "="})
		}
		args = append(args, separated(p, p.expr)...)
		p.expect(")")
	case "like", "ilike", "similar to":
		if s := p.quantifiedSubquery(left, op); s != nil {
			if not {
				s.Kind = AnySubquery + AllSubquery - s.Kind
			}
			return p.negatedSubqueryIf(not, s)
		}
		o := p.binary(left, op, precMembership)
		if o.Quantifier == "" && p.take("escape") {
			o = p.operation(o.Start, op, left, o.Args[1], p.above(precMembership))
		}
		return p.negatedIf(not, o)
	default:
		args = append(args, p.above(precNot))
		p.expect("and")
		args = append(args, p.above(precMembership))
	}
	return p.negatedIf(not, p.operation(left.Pos().Start, strings.TrimSuffix(op, " asymmetric"), args...))
}

// postfix parses the casts, fields, subscripts and slices after e.
func (p *parser) postfix(e Expr) Expr {
	for start := e.Pos().Start; ; *e.Pos() = p.spanFrom(start) {
		switch {
		case p.take("::"):
			e = &Cast{Of: e, Type: p.typeName()}
		case p.take("collate"):
			e = p.operation(start, "collate", e, p.collation())
		case p.statements && p.take(".", "*"):
			e = &Star{Of: e}
		case p.take("."):
			e = &Field{Of: e, Name: p.identifier()}
		case p.take("["):
			o := &Operation{Op: "subscript", Args: []Expr{e, p.exprUnless(":")}}
			if p.take(":") {
				o.Op, o.Args = "slice", append(o.Args, p.exprUnless("]"))
			}
			p.expect("]")
			if p.statements && o.Op == "slice" && p.sees("[") {
				p.unsupported("a multidimensional slice is not supported: write (a[1:2])[1]")
			}
			e = o
		default:
			return e
		}
	}
}

// exprUnless parses an optional expression. It returns nil if the given token comes next.
func (p *parser) exprUnless(key string) Expr {
	if p.sees(key) {
		return nil
	}
	return p.expr()
}

// primary parses an operand without operators.
func (p *parser) primary() (e Expr) {
	isFinal := p.semantics() == "final"
	t := p.peek(0)
	switch {
	case t.kind == number:
		e = &Literal{Kind: NumberLiteral, Text: p.next().text}
	case t.kind == text:
		e = &Literal{Kind: StringLiteral, Text: p.next().text}
	case t.kind == parameter && p.statements:
		n, _ := strconv.Atoi(p.next().text[1:]) // the binder checks the range
		e = &Parameter{Number: n}
	case t.key == "(" && p.seesQuery(1):
		p.next()
		e = &Subquery{Query: p.subquery()}
	case p.sees("exists") && p.seesQuery(2) && p.take("exists", "("):
		e = &Subquery{Kind: ExistsSubquery, Query: p.subquery()}
	case p.sees("array") && p.seesQuery(2) && p.take("array", "("):
		e = &Subquery{Kind: ArraySubquery, Query: p.subquery()}
	case p.take("("):
		items := separated(p, p.expr)
		p.expect(")")
		e = items[0]
		if len(items) > 1 {
			e = &Operation{Op: "row", Args: items}
		}
	case p.take("["), p.take("array", "["):
		e = p.constructor("array", "]")
	case p.take("row", "("):
		e = p.constructor("row", ")")
	case p.take("{"):
		e = p.pairs("named_struct", p.label)
	case p.take("map", "{"):
		e = p.pairs("map", p.expr)
	case p.statements && p.takeFunctionSchema(), t.kind == quoted && p.peek(1).key == "(":
		e = p.call()
	case t.kind == quoted, t.kind == word && p.peek(1).key == ".":
		e = p.name()
	case t.kind != word, t.key == "and", t.key == "or", t.key == "is", p.statements && clauseWords[t.key]:
		p.expected("a value")
	default:
		e = p.keywordOrName()
	}
	if c, ok := e.(*Call); ok && isFinal {
		c.Final = true
	}
	*e.Pos() = p.spanFrom(t.Start)
	return e
}

// keywordOrName parses an operand that begins with a word.
func (p *parser) keywordOrName() Expr {
	switch {
	case p.take("null"):
		return &Literal{Kind: NullLiteral}
	case p.sees("true"), p.sees("false"):
		return &Literal{Kind: BoolLiteral, Text: p.next().key}
	case p.seesCase():
		return p.caseExpr()
	case p.sees("select") && p.peek(1).startsOperand():
		p.fail("an expression cannot contain a subquery: use a join")
	case p.seesTypedLiteral():
		return p.typedLiteral()
	case p.peek(1).key == "(":
		return p.call()
	}
	return p.name()
}

func (p *parser) name() Expr {
	n := &Name{}
	for more := true; more; more = !p.sees(".", "*") && p.take(".") {
		n.Parts = append(n.Parts, p.identifier())
	}
	return n
}

func (p *parser) constructor(op, closing string) Expr {
	o := &Operation{Op: op}
	p.until(closing, func() { o.Args = append(o.Args, p.expr()) })
	return o
}

// pairs parses {key: value, ...} after its opening brace, into alternating keys and values.
func (p *parser) pairs(op string, key func() Expr) Expr {
	o := &Operation{Op: op}
	p.until("}", func() {
		k := key()
		p.expect(":")
		o.Args = append(o.Args, k, p.expr())
	})
	return o
}

// label parses a name or a string as a string literal.
func (p *parser) label() Expr {
	t := p.peek(0)
	if t.kind == text {
		return &Literal{t.Span, StringLiteral, p.next().text}
	}
	return &Literal{t.Span, StringLiteral, p.identifier().Name}
}

// startsOperand reports whether the token can begin an expression, but cannot continue one. It
// distinguishes a keyword before the token from a column with the same name.
func (t token) startsOperand() bool {
	if t.kind == symbol {
		return t.key == "(" || t.key == "{"
	}
	return t.kind != end && infixPrecedence[t.key] == 0
}

// seesCase reports whether a CASE expression follows, rather than a column named case.
func (p *parser) seesCase() bool {
	if !p.sees("case") {
		return false
	}
	next := p.peek(1)
	if prefixPrecedence[next.key] > 0 || slices.Contains([]string{"asc", "desc", "as", "end"}, next.key) {
		ahead := 1
		for p.peek(ahead).key != "when" && p.peek(ahead).kind != end {
			ahead++
		}
		return p.peek(ahead).key == "when"
	}
	return next.startsOperand()
}

func (p *parser) caseExpr() Expr {
	p.expect("case")
	c := &Case{Operand: p.exprUnless("when")}
	p.expect("when")
	for more := true; more; more = p.take("when") {
		c.When = append(c.When, p.expr())
		p.expect("then")
		c.Then = append(c.Then, p.expr())
	}
	if p.take("else") {
		c.Else = p.expr()
	}
	p.expect("end")
	return c
}

// collation parses the name after COLLATE.
func (p *parser) collation() *Literal {
	p.take("pg_catalog", ".")
	if k := p.peek(0).kind; k != quoted && k != word {
		p.expected("the name of a collation")
	}
	name := p.next()
	return &Literal{name.Span, StringLiteral, name.text}
}

// ForeignOperator names the call that wraps the left operand of an operator outside of pg_catalog. Its
// Written has the operator. No function can have this name, because it is not in lower case.
const ForeignOperator = "OPERATOR"

// unwrapOperator replaces the tokens OPERATOR(schema.op), if they come next, by op. It returns the
// left operand.
func (p *parser) unwrapOperator(left Expr) Expr {
	if !p.statements || !p.sees("operator", "(") || p.peek(3).key != "." || p.peek(5).key != ")" {
		return left
	}
	if p.peek(2).key != "pg_catalog" {
		name := FunctionName{Schema: p.peek(2).text, Name: p.peek(4).text}
		left = &Call{Span: *left.Pos(), Name: ForeignOperator, Written: name, Args: []Expr{left}, BuiltIn: true}
	}
	p.at += 5
	p.tokens[p.at] = p.tokens[p.at-1]
	return left
}

// seesQualifiedOperator reports whether the next token stems from unwrapOperator. The dot of its schema
// then precedes the token's original.
func (p *parser) seesQualifiedOperator() bool {
	return p.at >= 2 && p.tokens[p.at-2].key == "." && p.tokens[p.at-1].Span == p.peek(0).Span
}
