package parser

import (
	"fmt"
	"slices"
	"strings"
)

// Postgres must not run a stranger's function with the privileges of the job, so Restate replaces each call with the
// function's body, which passes the same checks as the query. For the exceptions, see restatecall.go.

// UserFunction is an aggregate, or a function with a body in SQL or PL/pgSQL.
type UserFunction struct {
	*CreateFunction
	Source string
	Names  Names   // of its body
	Stored *Stored // nil if Postgres must not call it
}

// invocation restates a function for one call.
type invocation struct {
	*restater
	*UserFunction
	args []string // by parameter, with their casts
}

func (p *restater) invoke(f *UserFunction, positional []Expr, named []SelectItem, isVariadic bool) *invocation {
	v := &invocation{UserFunction: f, args: make([]string, len(f.Parameters))}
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
func tokensOf(f *UserFunction) []token {
	tokens := scan(f.Source)
	for i, t := range tokens {
		if f.Query != nil && t.kind == text && t.Start < f.Query.Start && f.Query.Start < t.End {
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

// parameters returns the SQL for the values of the parameters, with the collation of the call.
func (v *invocation) parameters() []string {
	if len(v.textsAmong(v.args)) <= 1 {
		return v.args
	}
	var values []string
	for i, p := range v.Parameters {
		values = append(values, v.collated(v.args[i], p.Type, v.args))
	}
	return values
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

// expression returns the body if it means the same in any query, or else nil.
func (v *invocation) expression() Expr {
	s, ok := v.Query.Body.(*Select)
	if !ok || len(s.Items) != 1 || len(NodesOf[*Query](v.Query)) > 1 {
		return nil
	}
	if s.From != nil || s.Where != nil || s.Having != nil || v.Query.Limit != nil || v.Query.Offset != nil {
		return nil
	}
	if _, isBlock := s.Items[0].Expr.(*Block); isBlock || hasCollate(s) {
		return nil
	}
	for _, n := range NodesOf[*Name](s) {
		if len(n.Parts) > 1 && v.parameterOf(n) < 0 { // It selects a field of a parameter.
			return nil
		}
	}
	for _, c := range NodesOf[*Call](s) {
		if c.Over != nil || v.names.IsAggregate(c) || v.names.ReturnsSet(c) { // It would act on the caller's rows.
			return nil
		}
	}
	return s.Items[0].Expr
}

func hasCollate(e Expr) bool {
	return slices.ContainsFunc(NodesOf[*Operation](e), func(o *Operation) bool { return o.Op == "collate" })
}

// isCalled returns the condition under which Postgres runs the body, given the values of the parameters.
func (v *invocation) isCalled(values []string) string {
	if !v.Strict || len(values) == 0 {
		return "true"
	}
	return "num_nulls(" + strings.Join(values, ", ") + ") = 0"
}

// inlineCall returns the SQL for a call. With needsName, the call gives a column its name.
func (p *restater) inlineCall(f *UserFunction, c *Call, needsName bool) string {
	v := p.invoke(f, c.Args, c.Named, c.Variadic)
	if obstacle := v.obstacle(); obstacle != "" {
		return p.storedCall(v, c, obstacle)
	}
	name, cast, body := QuoteName(c.Written.Name), v.castTo(f.Returns), v.expression()
	needsQuery := body == nil || cast == "" || f.ReturnsSet
	// Neither CASE nor a subquery can pass on a set, and a subquery has only one row to count or to rank.
	for _, inner := range callsAmongArguments(c) {
		if p.names.ReturnsSet(inner) || (needsQuery && (inner.Over != nil || inner.Star)) {
			return p.storedCall(v, c, "is given the result of "+inner.Name)
		}
	}
	switch {
	case !needsQuery:
		values := v.parameters()
		_ = Walk(body, func(node Statement, _ int) error { // The visitor never fails.
			if i := v.parameterOf(node); i >= 0 {
				v.replace(*node.Pos(), func() string { return "(" + values[i] + ")" })
			}
			return nil
		})
		v.addEdits(body)
		// A CASE has the name of its ELSE.
		return fmt.Sprintf("case %s when %s then (%s)%s else (select null%[4]s as %s) end",
			v.collationOf(f.Returns, v.args), v.isCalled(v.args), v.text(body), cast, name)
	case len(f.Columns) > 1:
		return p.fail("it uses the row of the function %s as a value", c.Name)
	case f.ReturnsSet && f.Returns != nil && (isArray(baseOf(f.Returns)) || f.Returns.Name == "anyarray"):
		return p.storedCall(v, c, "returns a set of arrays") // unnest would return their elements.
	case f.ReturnsSet && needsName:
		return "unnest(array(" + v.query(name) + ")) as " + name
	case f.ReturnsSet:
		return "unnest(array(" + v.query(name) + "))"
	case hasCollate(c): // The result overrides other collations, as the argument does.
		return v.collated("("+v.query(name)+")", f.Returns, v.args)
	}
	return "(" + v.query(name) + ")"
}

// callsAmongArguments returns the calls in the arguments of c, apart from those in subqueries.
func callsAmongArguments(c *Call) []*Call {
	calls := NodesOf[*Call](c)[1:]
	for _, q := range NodesOf[*Query](c) {
		calls = slices.DeleteFunc(calls, func(c *Call) bool { return q.Start <= c.Start && c.End <= q.End })
	}
	return calls
}

func (p *restater) inlineTable(f *UserFunction, call *TableFunction) string {
	alias := QuoteName(call.Written.Name)
	if call.Alias.Name.Name != "" {
		alias = QuoteName(call.Alias.Name.Normalized())
	}
	var sql string
	v := p.invoke(f, call.Args, call.Named, false)
	switch obstacle := v.obstacle(); {
	case obstacle == "" && f.ReturnsSet:
		sql = v.query(alias)
	case obstacle == "": // Without a result, it returns a row of nulls.
		sql = "select t.* from (select) one left join (" + v.query(alias) + ") t on true"
	case f.Columns == nil:
		sql = "select " + v.call(obstacle, "", "") + " as " + alias
	default:
		sql = "select * from " + v.call(obstacle, "", "")
	}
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
// body's own tables hides a parameter. Unlike SELECT, VALUES fails for an argument such as sum(1), which would
// otherwise aggregate the wrong rows.
func (v *invocation) query(name string) string {
	table := QuoteName(v.Name.Name)
	var names, values []string
	for i, parameter := range v.Parameters {
		column := QuoteName(parameter.Name)
		if parameter.Name == "" {
			column = fmt.Sprintf(`"$%d"`, i+1)
		}
		names, values = append(names, column), append(values, table+"."+column)
	}
	parameters := "(select) " + table
	if names != nil {
		parameters = fmt.Sprintf("(values (%s)) %s (%s)", strings.Join(v.parameters(), ", "), table,
			strings.Join(names, ", "))
	}
	output := func(column string, t *TypeName) string {
		value := uncollated(`"sabot body".`+column+v.castTo(t), t)
		if len(v.Columns) > 1 { // The fields of a row do not get the collation of the call.
			return value
		}
		return v.collated(value, t, values)
	}
	body := v.body(values)
	var outputs, columns []string
	for i, c := range v.Columns {
		columns = append(columns, fmt.Sprint("c", i))
		outputs = append(outputs, output(columns[i], c.Type)+" as "+QuoteName(c.Name))
	}
	if len(v.Columns) == 0 {
		columns, outputs = []string{"c0"}, []string{output("c0", v.Returns) + " as " + name}
	}
	list, alias := strings.Join(outputs, ", "), "("+strings.Join(columns, ", ")+")"
	if len(v.Columns) == 0 && v.ReturnsSet && v.castTo(v.Returns) == "" { // These are the rows of a table.
		list, alias = `"sabot body".*`, ""
	}
	sql := fmt.Sprintf(`select %s from %s, lateral (%s) "sabot body" %s where %s`, list, parameters, body, alias,
		v.isCalled(values))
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
