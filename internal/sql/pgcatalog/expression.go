package pgcatalog

import (
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// call is a call of a system function, whose arguments have the types of its signature.
type call struct {
	*Catalog
	args      []plan.Expr
	signature row // of pg_proc
}

// arg returns an optional argument, or its default.
func (c call) arg(i int, absent any) plan.Expr {
	if i < len(c.args) {
		return c.args[i]
	}
	return plan.Lit(absent)
}

// mapping is a function of constants, in their text forms.
type mapping map[string]string

// add keeps the first value of a key, and ignores nil.
func (m mapping) add(key, value any) {
	if _, exists := m[textOf(key)]; !exists && value != nil {
		m[textOf(key)] = textOf(value)
	}
}

// at returns the value of a key, or null. The parts of a key have a space between them.
func (m mapping) at(key plan.Expr, more ...any) plan.Expr {
	key = asText(key)
	for _, part := range more {
		key = join(key, " ", plan.Cast(part, types.String))
	}
	return kernel.Lookup(m, key)
}

// mappingOf maps one column of rows to another.
func mappingOf(rows []row, key, value string) mapping {
	m := mapping{}
	for _, r := range rows {
		m.add(r[key], r[value])
	}
	return m
}

func asText(e plan.Expr) plan.Expr { return plan.Cast(e, types.String) }
func asOID(e plan.Expr) plan.Expr  { return plan.Cast(e, types.OID) }

// join concatenates strings. The result is null if any of them is.
func join(first any, more ...any) plan.Expr {
	e := plan.Cast(first, types.String)
	for _, next := range more {
		e = plan.Call("||", e, next)
	}
	return e
}

// orFail returns a string, and fails the row if that is null and the message is not.
func orFail(value plan.Expr, state sqlstate.Code, message plan.Expr) plan.Expr {
	return plan.Coalesce(value, asText(plan.Call("assert", false, message, string(state))))
}

// expand returns an expression in SQL, in which a, b and so on stand for the arguments.
func expand(source string, args ...plan.Expr) plan.Expr {
	tree, err := parser.ParseExpr(source)
	if err != nil {
		panic(err) // the source is a constant
	}
	l := parser.Lowering{Source: source, Intercept: func(tree parser.Expr) (plan.Expr, bool, error) {
		if name, ok := tree.(*parser.Name); ok {
			return args[name.Parts[0].Name[0]-'a'], true, nil
		}
		return plan.Expr{}, false, nil
	}}
	e, err := l.Lower(tree)
	if err != nil {
		panic(err)
	}
	return e
}
