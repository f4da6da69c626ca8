package binder

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// positional returns all arguments of a call in order, with the defaults of those that it omits.
func (b *Binder) positional(at node, function string, args []parser.Expr, named []parser.SelectItem) []parser.Expr {
	parameters := kernel.TraitsOf(function).Parameters
	if parameters == nil {
		b.unsupported(named[0].Expr, "a named argument of "+function)
	}
	all := make([]parser.Expr, max(len(args), len(parameters)))
	copy(all, args)
	for _, arg := range named {
		name := arg.Alias.Normalized()
		i := slices.IndexFunc(parameters, func(p kernel.Parameter) bool { return p.Name == name })
		if i < 0 {
			b.fail(&arg.Alias, sqlstate.UndefinedFunction, "%s has no parameter %q", function, name)
		}
		if all[i] != nil {
			b.fail(&arg.Alias, sqlstate.UndefinedFunction, "the argument %q is given twice", name)
		}
		all[i] = arg.Expr
	}
	for i, p := range parameters {
		if all[i] != nil {
			continue
		}
		if p.Default == nil {
			b.fail(at, sqlstate.UndefinedFunction, "%s needs the argument %q", function, p.Name)
		}
		all[i] = &bound{*at.Pos(), plan.Lit(p.Default)}
	}
	return all
}
