package binder

import (
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"slices"
)

// lower implements expr.
func (k *block) lower(tree parser.Expr) plan.Expr {
	var parts []bound // operands come before their operators
	l := parser.Lowering{
		Source: k.source,
		Intercept: func(tree parser.Expr) (plan.Expr, bool, error) {
			e, ok := k.replaced[tree] // the lowering repeats some operands
			if !ok {
				k.noteBranches(tree)
				if e, ok = k.replace(tree); ok {
					k.replaced[tree] = e
				}
			}
			if ok {
				algebra.CheckSize(e)
				k.checkRivals(tree, e)
			}
			return e, ok, nil
		},
		Finish: func(tree parser.Expr, e plan.Expr) plan.Expr {
			if f, ok := tree.(*parser.Field); ok && types.IsJSON(k.typeOrNull(e.Args[0])) {
				k.checkFieldOfJSON(f)
			}
			e = k.guarded(k.finish(tree, k.withFlagOperands(tree, k.inferOperands(tree, e))))
			k.checkRivals(tree, e)
			algebra.CheckSize(e)
			k.Spend(len(e.Args))
			parts = append(parts, bound{*tree.Pos(), e})
			return e
		},
	}
	e, err := l.Lower(tree)
	k.check(tree, sqlstate.SyntaxError, err)
	if _, err := k.TypeOf(e); err != nil {
		for _, part := range parts { // blame the innermost part
			k.typeOf(&part, part.expr)
		}
		k.typeOf(tree, e)
	}
	k.checkConstants(tree, e, k.unevaluated)
	return e
}

// replace binds the nodes that have no meaning outside a query.
func (k *block) replace(tree parser.Expr) (e plan.Expr, ok bool) {
	if e, ok := k.system(tree); ok {
		return e, true
	}
	switch n := tree.(type) {
	case *bound:
		return n.expr, true
	case *parser.Name:
		e, _ = k.resolve(k.scope, n)
		for _, c := range e.Columns() {
			k.mention(c, n)
		}
		return e, true
	case *parser.Parameter:
		v := k.scope.enclosingFunction()
		if v != nil && n.Number >= 1 && n.Number <= len(v.args) {
			return v.args[n.Number-1], true
		}
		if v != nil || n.Number < 1 || n.Number > len(k.env.Parameters) {
			k.fail(n, sqlstate.UndefinedParameter, "there is no parameter $%d", n.Number)
		}
		return k.parameter(n, k.env.Parameters[n.Number-1]), true
	case *parser.Star:
		if name, ok := n.Of.(*parser.Name); ok {
			return k.expr(k.withoutSchema(name)), true
		}
		k.fail(n, sqlstate.SyntaxError, "* can only be an item of the select list")
	case *parser.Cast:
		if t := k.withSourceTypes(n.Type); t != nil {
			return k.expr(&parser.Cast{Span: n.Span, Of: n.Of, Type: t, Try: n.Try}), true
		}
	case *parser.Subquery:
		return k.subquery(n), true
	case *parser.Block:
		return k.procedure(n), true
	case *parser.Operation:
		if expanded := k.expandRows(n); expanded != nil {
			return k.expr(expanded), true
		}
		return k.rowComparison(n)
	case *parser.Call:
		if k.patternCall != nil {
			if e, ok := k.patternCall(n); ok {
				return e, true
			}
		}
		if e, ok := k.userCall(n); ok {
			return e, true
		}
		return k.call(n)
	}
	return e, false
}

// expandRows writes the rows of tables in o as their columns: in a row constructor, and in a test for
// null, which Postgres applies to the fields. It returns nil if there are none.
func (k *block) expandRows(o *parser.Operation) *parser.Operation {
	var args []parser.Expr
	expanded := false
	for _, arg := range o.Args {
		inner, _ := arg.(*parser.Operation)
		_, isStar := arg.(*parser.Star)
		if inner != nil && inner.Op == "row" {
			if inner = k.expandRows(inner); inner != nil {
				arg, expanded = inner, true
			}
		} else if isStar && o.Op == "row" {
			args, expanded = append(args, k.fieldsOf(arg)...), true
			continue
		} else if fields := k.comparedFields(o, arg); fields != nil {
			// Such rows compare by position, and unlike in a row constructor, their nulls are equal.
			arg, expanded = &bound{*arg.Pos(), plan.Expr{Op: plan.OpCall, Func: "row", Args: k.exprs(fields)}}, true
		} else if o.Op == "is null" || o.Op == "is not null" {
			if fields := k.fieldsOf(arg); fields != nil {
				arg, expanded = &parser.Operation{Span: *arg.Pos(), Op: "row", Args: fields}, true
			}
		}
		args = append(args, arg)
	}
	if !expanded {
		return nil
	}
	return &parser.Operation{Span: o.Span, Op: o.Op, Quantifier: o.Quantifier, Args: args, BuiltIn: o.BuiltIn}
}

// comparedFields is like fieldsOf for an operand of a comparison, and returns nil for other operations.
func (k *block) comparedFields(o *parser.Operation, operand parser.Expr) []parser.Expr {
	if !slices.Contains([]string{"=", "<>", "!=", "<", "<=", ">", ">=", "is distinct from"}, o.Op) || o.Quantifier != "" {
		return nil
	}
	return k.fieldsOf(operand)
}

// fieldsOf returns the columns that a star or the name of a table stands for, and otherwise nil.
func (k *block) fieldsOf(tree parser.Expr) (fields []parser.Expr) {
	star, ok := tree.(*parser.Star)
	if name, isName := tree.(*parser.Name); isName && k.tableNamed(name) != nil && k.expr(name).Op != plan.OpCol &&
		len(name.Parts) == 1 {
		star, ok = &parser.Star{Span: name.Span, Of: name}, true
	}
	if !ok {
		return nil
	}
	for _, it := range k.expand(star) {
		fields = append(fields, &bound{star.Span, it.expr})
	}
	return fields
}

// call binds a function call unless it is a scalar function of package kernel.
func (k *block) call(c *parser.Call) (e plan.Expr, ok bool) {
	f, isAggregate := aggfunc.Lookup(c.Name)
	switch {
	case c.Named != nil:
		positional := *c
		positional.Args, positional.Named = k.positional(c, c.Name, c.Args, c.Named), nil
		return k.expr(&positional), true
	case c.Variadic:
		return e, false
	case c.Over != nil:
		return k.windowCall(c), true
	case f.IsWindow() && c.WithinGroup != nil:
		return k.hypotheticalRank(c, f.Func), true
	case f.IsWindow():
		k.fail(c, sqlstate.WrongObjectType, "the window function %s needs an OVER clause", c.Name)
	case isAggregate:
		return k.aggregateCall(c), true
	case c.Star || c.Distinct || c.OrderBy != nil || c.WithinGroup != nil || c.Filter != nil, aggfunc.Replacement(c.Name) != "":
		k.unknownAggregate(c)
	case c.Name == "proctime" && len(c.Args) == 0:
		return k.procTime(), true
	case c.Name == "pg_typeof" && len(c.Args) == 1:
		return k.typeNameOf(c.Args[0]), true
	case c.Name == "current_setting" && len(c.Args) > 0:
		return k.zoneSetting(c), true
	case c.Name == parser.ForeignOperator:
		return k.foreignOperand(c), true
	case c.Name == "grouping":
		return k.groupingCall(c), true
	case c.Name == "regexp_matches" && !k.clause.sets: // in a condition, it is the kernel's predicate
		return e, false
	case k.returnsSet(c.Name):
		return k.setCall(c), true
	case len(c.Args) == 0 && (c.Name == "now" || c.Name == "transaction_timestamp" || c.Name == "statement_timestamp"):
		return k.now(), true
	case len(c.Args) == 1 && clockTypes[c.Name] != nil:
		return plan.Call("round", k.cast(c, k.now(), clockTypes[c.Name]), k.expr(c.Args[0])), true
	}
	if e, ok := k.flinkTimeCall(c); ok {
		return e, true
	}
	return k.windowBound(c)
}
