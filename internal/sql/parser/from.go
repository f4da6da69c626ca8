package parser

import "strings"

// from parses an item of FROM with its joins.
func (p *parser) from() From {
	defer p.descend()()
	left := p.fromOperand()
	for n := 0; p.seesJoin(); n++ {
		p.limitChain(n)
		left = p.join(left)
	}
	return left
}

var joinWords = wordSet("join inner left right full cross natural asof")

func (p *parser) seesJoin() bool { return joinWords[p.peek(0).key] }

func (p *parser) join(left From) From {
	j := &Join{Kind: "inner", Left: left, Natural: p.take("natural"), AsOf: p.take("asof")}
	kind := p.takeAny("cross", "inner", "left outer", "left", "right outer", "right", "full outer", "full")
	if kind != "" && kind != "cross" {
		j.Kind = strings.TrimSuffix(kind, " outer")
	}
	p.expect("join")
	if kind == "cross" || j.Natural {
		j.Right = p.fromOperand()
	} else {
		j.Right = p.from() // a JOIN b JOIN c ON x ON y nests to the right
		if p.take("using") {
			if j.Using = p.columnList(); j.Using == nil {
				p.expected(`"("`)
			}
			if p.take("as") {
				j.UsingAlias = p.ident()
			}
		} else if j.On = p.clause("on"); j.On == nil {
			p.expected(`"on" or "using"`)
		}
	}
	j.Span = p.spanFrom(left.Pos().Start)
	return j
}

func (p *parser) fromOperand() (f From) {
	first, lateral := p.peek(0), p.take("lateral")
	switch t := p.peek(0); {
	case t.key == "(" && p.seesQuery(1):
		p.next()
		f = &DerivedTable{Query: p.subquery(), Lateral: lateral, Alias: p.alias()}
	case p.take("("):
		f = p.from()
		p.expect(")")
		if j, ok := f.(*Join); ok {
			j.Alias = p.alias()
		}
	case t.kind == text:
		f = &FileRef{URL: p.next().text, Alias: p.alias()}
	case p.take("table", "("):
		call := p.tableFunction()
		p.expect(")")
		call.Alias, f = p.alias(), call
	case p.take("rows", "from", "("):
		f = p.rowsFrom()
	case reservedWords[t.key] && t.key != "order" && t.key != "group":
		p.expected("a table")
	case t.kind == word && p.peek(1).key == "(", p.takeFunctionSchema():
		call := p.tableFunction()
		call.Ordinality = p.take("with", "ordinality")
		p.functionAlias(call)
		f = call
	default:
		p.take("only")
		table := &TableRef{Name: p.qualifiedName()}
		if p.take("for", "system_time", "as", "of") {
			table.AsOf = p.expr()
		}
		table.Alias, f = p.alias(), table
	}
	p.refuse("tablesample", "TABLESAMPLE")
	*f.Pos() = p.spanFrom(first.Start)
	if p.take("match_recognize") {
		return p.matchRecognize(f)
	}
	return f
}

// rowsFrom parses the rest of ROWS FROM (. A single function means the same without it.
func (p *parser) rowsFrom() From {
	functions := separated(p, func() *TableFunction {
		start := p.peek(0).Start
		p.take("pg_catalog", ".")
		call := p.tableFunction()
		call.Span = p.spanFrom(start)
		p.refuse("as", "a list of columns inside ROWS FROM")
		return call
	})
	p.expect(")")
	ordinality, alias := p.take("with", "ordinality"), p.alias()
	if len(functions) > 1 {
		return &RowsFrom{Functions: functions, Ordinality: ordinality, Alias: alias}
	}
	functions[0].Ordinality, functions[0].Alias = ordinality, alias
	return functions[0]
}

func (p *parser) alias() (a Alias) {
	if a.Name = p.aliasName(); a.Name.Name != "" {
		a.Columns = p.columnList()
	}
	return a
}

// functionAlias parses an alias, whose columns may have types. In that case, it needs no name.
func (p *parser) functionAlias(f *TableFunction) {
	if p.sees("as", "(") {
		p.next()
	} else if f.Alias.Name = p.aliasName(); f.Alias.Name.Name == "" {
		return
	}
	if after := p.peek(2).key; !p.sees("(") || after == "," || after == ")" {
		f.Alias.Columns = p.columnList()
		return
	}
	start := p.next().Start
	f.Row = &TypeName{Name: "struct"}
	p.until(")", func() {
		f.Row.Fields = append(f.Row.Fields, p.ident().Normalized())
		f.Row.Children = append(f.Row.Children, p.typeName())
	})
	f.Row.Span = p.spanFrom(start)
}

func (p *parser) tableFunction() *TableFunction {
	f := &TableFunction{Name: strings.ToLower(p.identifier().Name)}
	p.expect("(")
	f.TakesTable = p.sees("table")
	p.until(")", func() {
		if p.peek(1).key == "=>" {
			name := p.ident()
			p.next()
			f.Named = append(f.Named, SelectItem{p.tableArgument(), name})
			return
		}
		f.Args = append(f.Args, p.tableArgument())
		for _, clause := range []string{"partition", "order"} {
			name := Ident{Span: p.peek(0).Span}
			name.Name = clause
			if p.take(clause, "by") {
				f.Named, f.TakesTable = append(f.Named, SelectItem{p.primary(), name}), true
			}
		}
	})
	return f
}

func (p *parser) tableArgument() Expr {
	if p.take("descriptor", "(") {
		column := p.expr()
		p.expect(")")
		return column
	}
	p.take("table")
	return p.expr()
}
