package binder

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/pgtypes"
	"github.com/sabot-stream/sabot/sql/parser"
)

// system binds a call of a system function, or a cast to a type such as regclass, which is the function
// with the name of the type.
func (k *block) system(tree parser.Expr) (e plan.Expr, ok bool) {
	var name string
	var args []parser.Expr
	switch n := tree.(type) {
	case *parser.Call:
		name, args = n.Name, n.Args
	case *parser.Cast:
		// 't'::regclass is an OID, and applying the function again gives the name.
		if inner, ok := n.Of.(*parser.Cast); ok && n.Type.Name == "text" && strings.HasPrefix(inner.Type.Name, "reg") {
			if l, ok := inner.Of.(*parser.Literal); ok && l.Kind == parser.StringLiteral {
				name, args = inner.Type.Name, []parser.Expr{inner}
			}
		} else if strings.HasPrefix(n.Type.Name, "reg") {
			name, args = n.Type.Name, []parser.Expr{n.Of}
		}
	}
	f := k.systemFunction(name)
	if f == nil {
		return e, false
	}
	e, err := f(k.exprs(args))
	k.check(tree, sqlstate.UndefinedFunction, err)
	return e, true
}

// typeNameOf binds pg_typeof, whose result is a text.
func (k *block) typeNameOf(arg parser.Expr) plan.Expr {
	e := k.expr(arg)
	element, isArray := pgtypes.Of(k.typeOf(arg, e))
	name := element.SQLName
	_, isLiteral := arg.(*parser.Literal)
	switch {
	case isLiteral && isUntyped(e):
		name = "unknown"
	case types.Contains(k.typeOf(arg, e), func(t arrow.DataType) bool { return t.ID() == arrow.STRUCT }):
		name = "record"
	}
	if isArray {
		name += "[]"
	}
	return plan.Cast(name, types.String)
}
