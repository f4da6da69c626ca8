package binder

import (
	"strings"

	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

// SystemCatalog is a Catalog that has the functions of pg_catalog.
type SystemCatalog interface {
	// SystemFunction returns nil if there is no such function.
	SystemFunction(name string) func(args []plan.Expr) (plan.Expr, error)
}

func (b *Binder) systemFunction(name string) func([]plan.Expr) (plan.Expr, error) {
	if c, ok := b.env.Catalog.(SystemCatalog); ok {
		return c.SystemFunction(name)
	}
	return nil
}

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
	k.check(tree, parser.UndefinedFunction, err)
	return e, true
}

// sessionValue binds current_user and the like.
func (b *Binder) sessionValue(n *parser.Name) (e plan.Expr, ok bool) {
	name := strings.ToLower(n.Parts[0].Name)
	switch f := b.systemFunction(name); name {
	case "current_user", "session_user", "current_role", "user", "current_schema", "current_catalog":
		if f != nil && len(n.Parts) == 1 && !n.Parts[0].Quoted {
			e, err := f(nil)
			return e, err == nil
		}
	}
	return e, false
}
