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
		table := &TableRef{Only: p.take("only"), Name: p.qualifiedName(), MayHaveAlias: true}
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
	written := p.functionName()
	f := &TableFunction{Name: strings.ToLower(written.Name), Written: written}
	p.expect("(")
	takesTable := p.sees("table")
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
				f.Named = append(f.Named, SelectItem{p.primary(), name})
				takesTable = true
			}
		}
	})
	if takesTable || isBuiltInOverTable(f) {
		convertTableArguments(f)
	}
	return f
}

// isBuiltInOverTable reports whether a call reads a table even without the word TABLE.
func isBuiltInOverTable(f *TableFunction) bool {
	switch f.Name {
	case "tumble", "hop", "cumulate", "session", "gap_fill":
		return true
	case "changes": // with other arguments, it may be a function of the user
		if len(f.Args) == 1 {
			_, isName := f.Args[0].(*Name)
			return isName
		}
	}
	return false
}

// convertTableArguments replaces the arguments that denote relations, which have been parsed as
// expressions. A table or a file thus has the same node type wherever a statement names it.
func convertTableArguments(f *TableFunction) {
	if len(f.Args) > 0 {
		f.Args[0] = asFrom(f.Args[0])
	}
	for i, a := range f.Named {
		switch a.Alias.Normalized() {
		case "data":
			f.Named[i].Expr = asFrom(a.Expr)
		case "late":
			if name, ok := a.Expr.(*Name); ok && len(name.Parts) == 1 {
				f.Named[i].Expr = &SinkRef{Ident{Span: name.Span, Identifier: name.Parts[0]}}
			}
		}
	}
}

// asFrom returns the item of FROM that an expression denotes. It returns any other expression
// unchanged, and the binder then reports it.
func asFrom(e Expr) From {
	switch e := e.(type) {
	case *Name:
		table := &TableRef{Span: e.Span}
		for _, part := range e.Parts {
			table.Name = append(table.Name, Ident{Span: e.Span, Identifier: part})
		}
		return table
	case *Literal:
		if e.Kind == StringLiteral {
			return &FileRef{Span: e.Span, URL: e.Text}
		}
	case *Subquery:
		return &DerivedTable{Span: e.Span, Query: e.Query}
	case *Call:
		f := &TableFunction{Span: e.Span, Name: e.Name, Written: e.Written, Args: e.Args, Named: e.Named}
		if isBuiltInOverTable(f) {
			convertTableArguments(f)
		}
		return f
	}
	return e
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
