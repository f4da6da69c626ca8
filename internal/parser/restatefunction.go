package parser

import (
	"fmt"
	"slices"
	"strings"
)

// Postgres must not run a user's function with the privileges of the job, so Restate replaces each call with the
// function's body, which passes the same checks as the query.

// Inlined is a function with a body in SQL.
type Inlined struct {
	*CreateFunction
	Source string
	Names  Names // of its body
}

// invocation restates the body of a function for one call.
type invocation struct {
	*restater
	*CreateFunction
	args []string // by parameter, with their casts
}

func (p *restater) invoke(f *Inlined, positional []Expr, named []SelectItem, isVariadic bool) *invocation {
	v := &invocation{CreateFunction: f.CreateFunction, args: make([]string, len(f.Parameters))}
	v.restater = &restater{restatement: p.restatement, tokens: tokensOf(f), names: f.Names}
	given := p.texts(positional)
	if last := len(f.Parameters) - 1; f.Variadic && !isVariadic && len(given) > last {
		given = append(given[:last:last], "array["+strings.Join(given[last:], ", ")+"]")
	}
	copy(v.args, given)
	for i, parameter := range f.Parameters {
		for _, arg := range named {
			if arg.Alias.Normalized() == parameter.Name {
				v.args[i] = p.text(arg.Expr)
			}
		}
		if v.args[i] == "" && parameter.Default != nil {
			v.addEdits(parameter.Default)
			v.args[i] = v.text(parameter.Default)
		}
		v.args[i] = "(" + v.args[i] + ")" + v.castTo(parameter.Type)
	}
	return v
}

// tokensOf returns the tokens of a function. If its body is a string, the tokens inside replace that.
func tokensOf(f *Inlined) []token {
	tokens := scan(f.Source)
	for i, t := range tokens {
		if t.kind == text && t.Start < f.Query.Start && f.Query.Start < t.End {
			body := (&parser{source: f.Source, meter: &meter{}}).inside(t).tokens
			return slices.Replace(tokens, i, i+1, body[:len(body)-1]...)
		}
	}
	return tokens
}

func (p *restater) texts(all []Expr) (texts []string) {
	for _, e := range all {
		texts = append(texts, p.text(e))
	}
	return texts
}

// castTo returns a cast such as ::int. It returns "" for a polymorphic type, a domain or the row of a table,
// which leave a value as it is.
func (p *restater) castTo(t *TypeName) string {
	if t == nil {
		return ""
	}
	if t.Name == "array" && len(t.Children) == 1 {
		if element := p.castTo(t.Children[0]); element != "" {
			return element + "[]"
		}
		return ""
	}
	if t.Defined != nil && !t.Defined.IsDomain() && t.Schema != "" {
		return "::" + p.userType(t)
	}
	if _, err := t.Type(); err != nil || t.Schema != "" || t.Children != nil {
		return ""
	}
	return "::" + t.Name // It is the name of a built-in type.
}

// parameterOf returns the index of the parameter that a node denotes if no column hides it, or -1.
func (v *invocation) parameterOf(node Statement) int {
	if n, ok := node.(*Parameter); ok && n.Number <= len(v.args) {
		return n.Number - 1
	}
	n, ok := node.(*Name)
	if !ok || len(n.Parts) > 2 || (len(n.Parts) == 2 && !strings.EqualFold(n.Parts[0].Name, v.Name.Name)) {
		return -1
	}
	name := Ident{Identifier: n.Parts[len(n.Parts)-1]}.Normalized()
	return slices.IndexFunc(v.Parameters, func(p FunctionParameter) bool { return p.Name == name })
}

// expression returns the body if that is a single expression without scopes of its own, or else nil.
func (v *invocation) expression() Expr {
	s, ok := v.Query.Body.(*Select)
	if !ok || len(s.Items) != 1 || s.From != nil || s.Where != nil || len(NodesOf[*Query](v.Query)) > 1 {
		return nil
	}
	if _, isBlock := s.Items[0].Expr.(*Block); isBlock {
		return nil
	}
	for _, n := range NodesOf[*Name](s) {
		if len(n.Parts) > 1 && v.parameterOf(n) < 0 { // It selects a field of a parameter.
			return nil
		}
	}
	return s.Items[0].Expr
}

// isCalled returns the condition under which Postgres runs the body, given the values of the parameters.
func (v *invocation) isCalled(values []string) string {
	if !v.Strict || len(values) == 0 {
		return "true"
	}
	return "num_nulls(" + strings.Join(values, ", ") + ") = 0"
}

// inlineCall returns the SQL for a call. With needsName, the call gives a column its name.
func (p *restater) inlineCall(f *Inlined, c *Call, needsName bool) string {
	v := p.invoke(f, c.Args, c.Named, c.Variadic)
	name, cast := QuoteName(c.Written.Name), v.castTo(f.Returns)
	if body := v.expression(); body != nil && cast != "" && !f.ReturnsSet {
		_ = Walk(body, func(node Statement, _ int) error { // The visitor never fails.
			if i := v.parameterOf(node); i >= 0 {
				v.replace(*node.Pos(), func() string { return "(" + v.args[i] + ")" })
			}
			return nil
		})
		v.addEdits(body)
		// A CASE has the name of its ELSE.
		return fmt.Sprintf("case when %s then (%s)%s else (select null%[3]s as %s) end", v.isCalled(v.args), v.text(body),
			cast, name)
	}
	for _, inner := range NodesOf[*Call](c) {
		if inner.Over != nil || inner.Star { // In a subquery, it would see only the row of that subquery.
			return p.fail("it passes %s to the function %s, which has a query", inner.Name, c.Name)
		}
	}
	switch {
	case len(f.Columns) > 1:
		return p.fail("it uses the row of the function %s as a value", c.Name)
	case f.ReturnsSet && needsName:
		return "unnest(array(" + v.query(name) + ")) as " + name
	case f.ReturnsSet:
		return "unnest(array(" + v.query(name) + "))"
	}
	return "(" + v.query(name) + ")"
}

func (p *restater) inlineTable(f *Inlined, call *TableFunction) string {
	alias := QuoteName(call.Written.Name)
	if call.Alias.Name.Name != "" {
		alias = QuoteName(call.Alias.Name.Normalized())
	}
	sql := p.invoke(f, call.Args, call.Named, false).query(alias)
	if call.Ordinality {
		sql = "select *, row_number() over () as ordinality from (" + sql + ") t"
	}
	var columns []string
	for _, c := range call.Alias.Columns {
		columns = append(columns, QuoteName(c.Normalized()))
	}
	if columns != nil {
		alias += " (" + strings.Join(columns, ", ") + ")"
	}
	if i := p.tokenAt(call.Start); p.tokens[i].key == "lateral" || p.tokens[i-1].key != "lateral" {
		return "lateral (" + sql + ") as " + alias
	}
	return "(" + sql + ") as " + alias
}

// query returns a query with the function's rows. name is that of a single column.
//
// The parameters are the columns of a table with the function's name. So, as in Postgres, a column of the
// body's own tables hides a parameter.
func (v *invocation) query(name string) string {
	table := QuoteName(v.Name.Name)
	var items, values []string
	for i, parameter := range v.Parameters {
		column := QuoteName(parameter.Name)
		if parameter.Name == "" {
			column = fmt.Sprintf(`"$%d"`, i+1)
		}
		items, values = append(items, v.args[i]+" as "+column), append(values, table+"."+column)
	}
	body := v.body(values)
	var outputs, columns []string
	for i, c := range v.Columns {
		columns = append(columns, fmt.Sprint("c", i))
		outputs = append(outputs, fmt.Sprintf(`"sabot body".c%d%s as %s`, i, v.castTo(c.Type), QuoteName(c.Name)))
	}
	if len(v.Columns) == 0 {
		columns, outputs = []string{"c0"}, []string{`"sabot body".c0` + v.castTo(v.Returns) + " as " + name}
	}
	list, alias := strings.Join(outputs, ", "), "("+strings.Join(columns, ", ")+")"
	if len(v.Columns) == 0 && v.ReturnsSet && v.castTo(v.Returns) == "" { // These are the rows of a table.
		list, alias = `"sabot body".*`, ""
	}
	sql := fmt.Sprintf(`select %s from (select %s) %s, lateral (%s) "sabot body" %s where %s`, list,
		strings.Join(items, ", "), table, body, alias, v.isCalled(values))
	if v.ReturnsSet {
		return sql
	}
	if s, ok := v.Query.Body.(*Select); ok && s.From == nil {
		return sql + " limit 1"
	}
	// The function returns the first of its rows, which may be any of them.
	v.Ties = "the function " + v.Name.Name
	if v.reading < TiesFirst {
		return sql + " limit 1"
	}
	return fmt.Sprintf(`with "sabot rows" as (%s limit 2) select * from "sabot rows"
		where (select count(*) from "sabot rows") = 1`, sql)
}

// body returns the function's query, given the SQL for the values of the parameters.
func (v *invocation) body(values []string) string {
	var returned Expr // the operand of RETURN
	if s, ok := v.Query.Body.(*Select); ok && len(s.Items) == 1 && s.Items[0].Expr.Pos().Start == s.Start {
		returned = s.Items[0].Expr
	}
	if b, ok := returned.(*Block); ok {
		return "select " + v.blockSQL(b, values)
	}
	for _, n := range NodesOf[*Parameter](v.Query) {
		if i := v.parameterOf(n); i >= 0 {
			v.replace(n.Span, func() string { return "(" + values[i] + ")" })
		}
	}
	if returned != nil {
		v.addEdits(returned)
		return "select " + v.text(returned)
	}
	v.addEdits(v.Query)
	return v.text(v.Query)
}
