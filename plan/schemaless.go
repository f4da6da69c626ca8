package plan

import (
	"slices"
	"strings"
)

// jsonReaders are the functions that look up members of their first argument at run time.
var jsonReaders = []string{"->", "->>", "#>", "#>>", "?", "?|", "?&", "json_text"}

// Schemaless returns the lowercase names of the columns and fields that the plan reads only with
// JSON operators such as ->>. It runs before types are known, so it goes by name alone.
func (p *Plan) Schemaless() []string {
	var untyped, typed []string
	parts := func(column string) []string { return strings.Split(strings.ToLower(column), ".") }
	var walk func(e Expr, operand bool)
	walk = func(e Expr, operand bool) {
		names := parts(e.Column)
		if e.Func == "field" && len(e.Args) > 1 {
			names = parts(e.Args[1].Lit.Str)
		}
		if last := len(names) - 1; operand && names[last] != "" {
			untyped, names = append(untyped, names[last]), names[:last]
		}
		typed = append(typed, names...)
		for i, arg := range e.Args {
			walk(arg, i == 0 && slices.Contains(jsonReaders, e.Func))
		}
	}
	for _, n := range p.Nodes {
		_, refs := n.Editable()
		for _, e := range refs.Exprs {
			passed := n.Unnest == nil && e.Op == OpCol && (e.Name == "" || e.Name == e.Column)
			if !passed || strings.Contains(e.Column, ".") {
				walk(*e, false)
			}
		}
		for _, column := range refs.Columns {
			walk(Col(*column), false)
		}
		for _, o := range refs.Orders {
			if walk(Col(o.Column), false); o.Expr != nil {
				walk(*o.Expr, false)
			}
		}
	}
	return slices.DeleteFunc(untyped, func(name string) bool { return slices.Contains(typed, name) })
}
