package parser

// ParseAggregate parses an expression over aggregates. It is like ParseExpr, but if the whole
// expression is a call, it also accepts a bare WHERE in place of FILTER:
//
//	count(distinct shop) where cents > 100
func ParseAggregate(source string) (Expr, error) {
	return parseAll(source, func(p *parser) Expr {
		tree := p.expr()
		if c, ok := tree.(*Call); ok && c.Filter == nil && p.take("where") {
			c.Filter = p.expr()
		}
		return tree
	})
}
