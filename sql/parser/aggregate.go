package parser

import (
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/plan"
)

// Aggregate is a call of an aggregate function.
type Aggregate struct {
	Name     string // in lower case
	Distinct bool
	Args     []string    // columns
	Computed []plan.Expr // the expressions among Args, named by their source text
	Numbers  []float64   // constant arguments after the columns
	Where    *plan.Expr  // nil: all rows
}

// ParseAggregate parses an aggregate, such as
//
//	count(distinct shop) where cents > 100
//	quantile(ms, 0.99) filter (where status = 200)
func ParseAggregate(text string) (a Aggregate, err error) {
	p := parser{}
	if p.tokens, err = scan(text); err != nil {
		return a, err
	}
	name := p.next()
	if name.kind != word {
		return a, name.errorf("expected a function, not %s", name)
	}
	a.Name = strings.ToLower(name.text)
	if err := p.expect("("); err != nil {
		return a, err
	}
	if err := p.arguments(&a, text); err != nil {
		return a, err
	}
	// The standard FILTER clause and the bare WHERE share condition, which consumes the keyword, so
	// the second branch only peeks.
	if p.take("filter") {
		if err := p.expect("("); err != nil {
			return a, err
		}
		if err := p.condition(&a); err != nil {
			return a, err
		}
		if err := p.expect(")"); err != nil {
			return a, err
		}
	} else if t := p.peek(); t.kind == word && strings.EqualFold(t.text, "where") {
		if err := p.condition(&a); err != nil {
			return a, err
		}
	}
	// Without this check, sum(a) + 1 would silently be parsed as sum(a).
	if t := p.peek(); t.kind != end {
		return a, t.errorf(`expected "where" or the end, not %s; to compute with the result, add another operator`, t)
	}
	return a, nil
}

// arguments parses an aggregate's arguments and closing parenthesis. The text is the whole input.
func (p *parser) arguments(a *Aggregate, text string) error {
	if p.take("*") {
		return p.expect(")")
	}
	// "distinct" is a keyword only if an operand follows. Otherwise it is a column name.
	if t := p.tokens[min(p.at+1, len(p.tokens)-1)]; t.kind != symbol && t.kind != end || t.text == "(" {
		a.Distinct = p.take("distinct")
	}
	for more := false; !p.take(")"); more = true {
		if more {
			if err := p.expect(","); err != nil {
				return err
			}
		}
		t := p.peek()
		if len(a.Args) > 0 && t.kind == number {
			v, err := strconv.ParseFloat(p.next().text, 64)
			if err != nil {
				return t.errorf("%s is not a valid number", t.text)
			}
			a.Numbers = append(a.Numbers, v)
			continue
		}
		if len(a.Numbers) > 0 {
			return t.errorf("expected a number, not %s", t)
		}
		if after := p.tokens[min(p.at+1, len(p.tokens)-1)]; t.kind == word && (after.text == "," || after.text == ")") {
			a.Args = append(a.Args, p.next().text) // a column, even if named true or null
			continue
		}
		e, err := p.expr(0)
		if err != nil {
			return err
		}
		if e.Op == plan.OpCol {
			a.Args = append(a.Args, e.Column)
			continue
		}
		e = e.As(strings.TrimSpace(text[t.at:p.peek().at]))
		a.Args, a.Computed = append(a.Args, e.Name), append(a.Computed, e)
	}
	return nil
}

// condition parses the condition of an aggregate, which begins with "where".
func (p *parser) condition(a *Aggregate) error {
	if err := p.expect("where"); err != nil {
		return err
	}
	e, err := p.expr(0)
	a.Where = &e
	return err
}
