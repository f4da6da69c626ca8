package parser

import (
	"strconv"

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
func ParseAggregate(source string) (Aggregate, error) { return parseAll(source, (*parser).aggregate) }

func (p *parser) aggregate() Aggregate {
	c, ok := p.expr().(*Call)
	if !ok || c.OrderBy != nil || c.WithinGroup != nil || c.Over != nil {
		failAt(p.source, 0, "expected a function, such as sum(a); to compute with the result, add another operator")
	}
	if c.Filter == nil && p.take("where") {
		c.Filter = p.expr()
	}
	a, l := Aggregate{Name: c.Name, Distinct: c.Distinct}, Lowering{Source: p.source}
	for _, arg := range c.Args {
		e := l.lower(arg).As(arg.Pos().In(p.source))
		switch v, err := strconv.ParseFloat(e.Name, 64); {
		case len(a.Args) > 0 && e.Op == plan.OpLit && err == nil:
			a.Numbers = append(a.Numbers, v)
		case len(a.Numbers) > 0:
			failAt(p.source, arg.Pos().Start, "expected a number")
		case e.Op == plan.OpCol:
			a.Args = append(a.Args, e.Column)
		default:
			a.Args, a.Computed = append(a.Args, e.Name), append(a.Computed, e)
		}
	}
	if c.Filter != nil {
		where := l.lower(c.Filter)
		a.Where = &where
	}
	return a
}
