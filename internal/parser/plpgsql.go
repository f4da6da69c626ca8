package parser

import "fmt"

// Block is BEGIN ... END in PL/pgSQL. It has neither loops nor SQL statements, so the binder can translate
// the outermost block of a function to one expression.
type Block struct {
	Span
	Variables []Variable
	Steps     []Step
	// Handler runs instead of the remaining steps if one of them fails. It is nil if there is no EXCEPTION
	// clause.
	Handler *Block
}

// Variable is a declaration in a Block.
type Variable struct {
	Name    Ident
	Type    *TypeName
	Initial Expr // may be nil
}

// Step is a statement of PL/pgSQL: a *Block, *Assign, *Branch, *Return or *Discard.
type Step interface{ Pos() *Span }

// Assign sets a variable or a parameter.
type Assign struct {
	Span
	Target Ident
	Value  Expr
}

// Branch is IF. An ELSIF is another Branch in Else.
type Branch struct {
	Span
	Condition  Expr
	Then, Else []Step
}

// Return ends a function.
type Return struct {
	Span
	Value Expr
}

// Discard computes values only to see whether that fails. It stands for PERFORM, NULL and RAISE NOTICE.
type Discard struct {
	Span
	Values []Expr
}

// isSingleReturn reports whether a body in PL/pgSQL is BEGIN RETURN ...; END, which is like one in SQL.
func (p *parser) isSingleReturn() bool {
	if !p.sees("begin", "return") {
		return false
	}
	i := 2
	for p.peek(i).key != ";" && p.peek(i).kind != end {
		i++
	}
	return p.peek(i+1).key == "end"
}

// refuseInBlock fails for a feature of PL/pgSQL.
func (p *parser) refuseInBlock(feature string) {
	p.unsupported(feature + " is not supported in PL/pgSQL")
}

func (p *parser) block() *Block {
	b, start := &Block{}, p.peek(0).Start
	for p.take("declare") {
		for !p.sees("begin") && !p.sees("declare") {
			b.Variables = append(b.Variables, p.variable())
		}
	}
	if p.sees("<<") || p.sees("#") {
		p.refuseInBlock("a label or an option")
	}
	p.expect("begin")
	b.Steps = p.steps()
	at := p.peek(0).Span
	if p.take("exception") {
		// Another condition would catch only some of the errors of a cast.
		const others = "a handler other than a single WHEN OTHERS"
		if !p.take("when", "others", "then") && !p.take("when", "data_exception", "then") {
			p.refuseInBlock(others)
		}
		b.Handler = &Block{Span: at, Steps: p.steps()}
		if p.sees("when") {
			p.refuseInBlock(others)
		}
	}
	p.expect("end")
	b.Span = p.spanFrom(start)
	return b
}

func (p *parser) variable() Variable {
	v := Variable{Name: p.ident()}
	p.take("constant")
	if p.sees("alias") || p.sees("cursor") || p.sees("record") {
		p.refuseInBlock("a variable of the kind " + p.peek(0).key)
	}
	v.Type = p.typeName()
	if p.sees("%") || p.sees("not") || p.sees("collate") {
		p.refuseInBlock("a declaration with %TYPE, %ROWTYPE, NOT NULL or COLLATE")
	}
	if p.takeAny(":=", "=", "default") != "" {
		v.Initial = p.expr()
	}
	p.expect(";")
	return v
}

// steps parses statements up to the keyword that ends their list.
func (p *parser) steps() (all []Step) {
	defer p.descend()()
	for !endsSteps[p.peek(0).key] && p.peek(0).kind != end {
		all = append(all, p.step())
		if p.sees("from") || p.sees("where") { // PL/pgSQL takes any expression as the start of a query.
			p.refuseInBlock("a query among several statements")
		}
		p.expect(";")
	}
	return all
}

var (
	endsSteps    = wordSet("end else elsif elseif exception when")
	beginsLoop   = wordSet("loop while for foreach")
	noticeLevels = wordSet("debug log info notice warning")
)

func (p *parser) step() Step {
	first := p.peek(0)
	switch next := p.peek(1).key; {
	case next == ":=" || next == "=":
		target := p.ident()
		p.next()
		value := p.expr()
		return &Assign{p.spanFrom(first.Start), target, value}
	case p.sees("begin") || p.sees("declare") || p.sees("<<"):
		return p.block()
	case p.take("if"):
		branch := p.branch(first.Start)
		p.expect("end", "if")
		return branch
	case p.sees("return") && next != "next" && next != "query" && next != ";":
		p.next()
		value := p.expr()
		return &Return{p.spanFrom(first.Start), value}
	case p.take("null"):
		return &Discard{Span: first.Span}
	case p.take("perform"):
		values := separated(p, p.expr)
		return &Discard{p.spanFrom(first.Start), values}
	case p.sees("raise") && noticeLevels[next]:
		return p.notice()
	case beginsLoop[first.key]:
		p.refuseInBlock("a loop")
	case next == "." || next == "[":
		p.refuseInBlock("an assignment to a field or an element")
	case first.key == "raise":
		p.refuseInBlock("raising an exception")
	case first.key == "return":
		p.refuseInBlock("RETURN without a single value")
	}
	p.refuseInBlock(fmt.Sprintf("the statement %s", first))
	return nil
}

// branch parses what follows IF or ELSIF, up to END IF.
func (p *parser) branch(start int) *Branch {
	defer p.descend()()
	b := &Branch{Condition: p.expr()}
	p.expect("then")
	b.Then = p.steps()
	next := p.peek(0).Start
	if p.takeAny("elsif", "elseif") != "" {
		b.Else = []Step{p.branch(next)}
	} else if p.take("else") {
		b.Else = p.steps()
	}
	b.Span = p.spanFrom(start)
	return b
}

// notice parses RAISE with a level below EXCEPTION. Nobody receives the message.
func (p *parser) notice() *Discard {
	d, start := &Discard{}, p.next().Start
	p.next()
	p.stringToken()
	for p.take(",") {
		value := p.expr()
		if _, isVariable := value.(*Name); !isVariable { // That cannot fail, and may be SQLERRM.
			d.Values = append(d.Values, value)
		}
	}
	if p.sees("using") {
		p.refuseInBlock("the USING clause")
	}
	d.Span = p.spanFrom(start)
	return d
}
