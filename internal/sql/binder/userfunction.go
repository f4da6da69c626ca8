package binder

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
)

// userCall binds a call unless it means a built-in function.
func (k *block) userCall(c *parser.Call) (e plan.Expr, ok bool) {
	v := k.resolveCall(c)
	switch {
	case v == nil:
		return e, false
	case v.Aggregate != nil:
		return k.userAggregate(c, *v), true
	case c.Star || c.Distinct || c.OrderBy != nil || c.WithinGroup != nil || c.Filter != nil || c.Over != nil:
		k.fail(c, sqlstate.WrongObjectType, "%s is called like an aggregate, but is a function", c.Name)
	case v.ReturnsSet:
		list := &bound{c.Span, k.invoke(*v)}
		return k.setCall(&parser.Call{Span: c.Span, Name: "unnest", Args: []parser.Expr{list}}), true
	}
	return k.invoke(*v), true
}

// resolveCall chooses the overload that needs the cheapest implicit casts. It returns nil if the call
// is left to a built-in function.
func (k *block) resolveCall(c *parser.Call) (best *invocation) {
	overloads := k.overloadsOf(c.Name, c.Written)
	if overloads == nil || c.BuiltIn {
		return nil
	}
	if k.processFunctionNamed(c.Name) != nil {
		k.fail(c, sqlstate.WrongObjectType, "%s is a process function, which belongs in FROM, as in FROM %[1]s(TABLE "+
			"events PARTITION BY id)", c.Name)
	}
	if overloads[0].Aggregate != nil {
		defer k.enter(clause{name: "another aggregate", aggregates: c.Over != nil})()
	}
	args := k.exprs(c.Args)
	least, isTied := noCast, false
	var exact []*invocation
	for _, f := range overloads {
		v := &invocation{Function: f, at: c, args: k.arrange(f, c, args)}
		cost := k.costOf(v)
		if cost < least {
			best, least, isTied = v, cost, false
		} else if cost == least {
			isTied = true
		}
		if len(overloads) > 1 && cost < noCast && k.matchesExactly(v, c) {
			exact = append(exact, v)
		}
	}
	if isTied && len(exact) == 1 {
		best, isTied = exact[0], false
	}
	_, isAggregate := aggfunc.Lookup(c.Name)
	_, err := k.TypeOf(plan.Expr{Op: plan.OpCall, Func: c.Name, Args: args})
	_, isUnknown := errors.AsType[*kernel.UnknownFunctionError](err)
	hasBuiltIn := isAggregate || !isUnknown || k.returnsSet(c.Name)
	switch {
	case best == nil && hasBuiltIn && (overloads[0].Catalog == nil || k.mayIgnoreOverloads(c, args)):
		return nil
	case best == nil:
		var given []string
		for _, arg := range args {
			given = append(given, types.SQLName(k.MustTypeOf(arg)))
		}
		k.fail(c, sqlstate.UndefinedFunction, "there is no function %s(%s): did you mean %s?", c.Name,
			strings.Join(given, ", "), overloads[0].Signature())
	case best.Catalog != nil:
		if k.yieldsToBuiltIn(best, c, args) {
			return nil
		}
	case err == nil && (prefersBuiltIn(c.Name, args, least) || slices.ContainsFunc(k.inlining, best.is)):
		// For example, round(float8, int) is often defined in terms of the built-in round(numeric, int).
		return nil
	case err == nil && best.repeatsBuiltIn(): // Postgres would decide by the schemas, which Sabot ignores
		k.fail(c, sqlstate.AmbiguousFunction, "%s is also a built-in function: rename yours, or write pg_catalog.%s",
			best.Signature(), c.Name)
	}
	switch {
	case isTied:
		k.fail(c, sqlstate.AmbiguousFunction, "several functions %q take these arguments: cast them", c.Name)
	case best.Problem != nil:
		k.refuse(best.Origin, c, best.Problem)
	case best.Catalog == nil:
		k.check(c, sqlstate.InsufficientPrivilege, k.env.Catalog.(FunctionCatalog).UseFunction(best.Function))
	}
	return best
}

func (f *Function) repeatsBuiltIn() bool {
	var parameters []arrow.DataType
	for _, p := range f.Parameters {
		t, err := p.Type.Type()
		if err != nil { // it is polymorphic
			return false
		}
		parameters = append(parameters, t)
	}
	return pgcatalog.HasSignature(f.Name.Normalized(), parameters)
}

// prefersBuiltIn decides between a built-in function and a user's that both accept the arguments.
// The cost is that of the user's.
func prefersBuiltIn(name string, args []plan.Expr, cost int) bool {
	hasTypedArgument := slices.ContainsFunc(args, func(e plan.Expr) bool { return !isUntyped(e) })
	isExact := cost == 0 || (cost < wideningCost && hasTypedArgument)
	// A schema that was written for Postgres may use the name of one of Sabot's own functions.
	return !isExact && pgcatalog.InPostgres(name)
}

// Signature returns the name with the types of the parameters, which identify an overload.
func (f *Function) Signature() string {
	var names []string
	for _, p := range f.Parameters {
		name := p.Type.Name
		if t, err := p.Type.Type(); err == nil {
			name = types.SQLName(t)
		}
		names = append(names, name)
	}
	return fmt.Sprintf("%s(%s)", f.Name.Name, strings.Join(names, ", "))
}

// arrange returns the arguments of a call by parameter, or nil if they do not fit.
func (k *block) arrange(f *Function, c *parser.Call, positional []plan.Expr) []plan.Expr {
	if last := len(f.Parameters) - 1; f.Variadic && !c.Variadic && len(positional) > last {
		rest := plan.Expr{Op: plan.OpCall, Func: "array", Args: positional[last:]}
		k.typeOf(c, rest)
		positional = append(positional[:last:last], rest)
	}
	args := make([]plan.Expr, len(f.Parameters))
	if copy(args, positional) < len(positional) {
		return nil
	}
	for _, arg := range c.Named {
		i := f.parameterNamed(arg.Alias.Normalized())
		if i < 0 || args[i].Op != "" {
			return nil
		}
		args[i] = k.expr(arg.Expr)
	}
	return args
}

// The costs of passing an argument. As in Postgres, the number of exact matches counts most, and then
// the number of preferred types.
const (
	unpreferredCost = 1
	wideningCost    = 1 << 10
	noCast          = 1 << 30
)

func (k *block) costOf(v *invocation) (cost int) {
	if v.args == nil {
		return noCast
	}
	if v.Origin.ID != "" { // The type of a parameter may be a domain that cannot be used.
		defer k.blame(v.Origin, v.at, k.source)
	}
	defer k.inCatalogOf(v.Function)()
	for i, arg := range v.args {
		to := k.declaredType(v.Parameters[i].Type)
		switch {
		case arg.Op == "" && v.Parameters[i].Default == nil:
			return noCast
		case arg.Op == "": // a default is free
		case to == nil:
			cost += wideningCost + 2*unpreferredCost
		case isUntyped(arg) && !types.IsText(to):
			cost += unpreferredCost
		case !isUntyped(arg):
			cost += castCost(k.MustTypeOf(arg), to)
		}
	}
	return min(cost, noCast)
}

// castCost returns the cost of an implicit cast.
func castCost(from, to arrow.DataType) int {
	family, rank := implicitOrder(from)
	toFamily, toRank := implicitOrder(to)
	switch {
	case arrow.TypeEqual(from, to), from.ID() == arrow.NULL:
		return 0
	case from.ID() == arrow.LIST && to.ID() == arrow.LIST:
		return castCost(vector.ElementType(from), vector.ElementType(to))
	case family == nil || family != toFamily:
		isStructured := types.IsNested(from) && (from.ID() == to.ID() || types.IsJSON(to)) // as read from JSON files
		if isStructured {
			return 2 * wideningCost
		}
		return noCast
	case rank == toRank:
		return 0
	case rank < toRank && arrow.TypeEqual(to, family):
		return wideningCost
	case rank < toRank:
		return wideningCost + unpreferredCost*(toRank-rank)
	case family == types.String, family == types.JSON, types.IsInteger(from), from.ID() == arrow.FLOAT64 && !types.IsInteger(to):
		// Unlike in Postgres, a number may be narrowed, because columns of files are inferred as bigint or
		// double precision. A value that does not fit fails its row.
		return 4 * wideningCost
	}
	return noCast
}

// implicitOrder returns the preferred type of the family of t, or nil, and the rank of t in it. A value is
// implicitly cast to any higher rank.
func implicitOrder(t arrow.DataType) (family arrow.DataType, rank int) {
	switch {
	case types.IsInteger(t):
		return types.Float64, t.(arrow.FixedWidthDataType).Bytes()
	case types.IsExact(t):
		return types.Float64, 9
	case types.IsNumeric(t):
		return types.Float64, 9 + t.(arrow.FixedWidthDataType).Bytes()
	case t.ID() == arrow.DATE32:
		return types.TimestampTZ, 0
	case types.IsLocalTimestamp(t):
		return types.TimestampTZ, 1
	case t.ID() == arrow.TIMESTAMP:
		return types.TimestampTZ, 2
	case t.ID() == arrow.STRING:
		return types.String, 1
	case types.IsText(t):
		return types.String, 0
	case types.IsJSONB(t):
		return types.JSON, 1
	case types.IsJSON(t):
		return types.JSON, 0
	}
	return nil, 0
}

// declaredType returns nil for a polymorphic type such as anyelement, and for the row type of a table.
func (b *Binder) declaredType(name *parser.TypeName) arrow.DataType {
	if name == nil || isPolymorphic(name) {
		return nil
	}
	t, _ := cmp.Or(b.withSourceTypes(name), name).Type() // as reports an unknown name
	return t
}

func isPolymorphic(t *parser.TypeName) bool {
	return t.Defined == nil && slices.Contains([]string{"anyelement", "anyarray", "anynonarray", "anyenum", "anyrange",
		"anycompatible", "anycompatiblearray", "anycompatiblenonarray", "record"}, t.Name)
}

// as converts an argument or a result to its declared type.
func (k *block) as(e plan.Expr, name *parser.TypeName) plan.Expr {
	from, to := k.MustTypeOf(e), k.declaredType(name)
	switch {
	case to == nil && (name == nil || isPolymorphic(name) || from.ID() == arrow.STRUCT):
		return e
	case k.withSourceTypes(name) != nil: // It may be a domain with constraints.
	case arrow.TypeEqual(from, to) && e.Op != plan.OpLit && name.Defined == nil:
		return e
	case to != nil && isUntyped(e) && name.Defined == nil:
		return k.inZone(name, plan.Cast(k.infer(e, to), to))
	}
	return k.expr(&parser.Cast{Span: name.Span, Of: &bound{name.Span, e}, Type: name})
}

// callExternal binds the call of a function that is not written in SQL.
func (k *block) callExternal(v *invocation) plan.Expr {
	if !v.Immutable && !slices.Contains(k.volatile, v.Function) {
		k.volatile = append(k.volatile, v.Function)
	}
	row := plan.Call("row")
	for i, field := range v.Arguments.Fields() {
		arg := plan.Lit(true) // a function without parameters has a placeholder
		if i < len(v.args) {
			arg = v.args[i]
		}
		row.Args = append(row.Args, k.cast(&v.Name, arg, field.Type))
	}
	return k.guarded(plan.CallExternal(v.External.ID, v.Result, row))
}

// IsBuiltIn reports whether a name has a meaning in a call without any user-defined function.
func IsBuiltIn(name string) bool {
	// Special forms such as coalesce are in no catalog, so bind some calls, and see whether the name is unknown.
	var args []parser.Expr
	for range 2 {
		b := New(Env{}, "")
		call := &parser.Call{Name: name, Args: args}
		_, _ = b.Query(&parser.Query{Body: &parser.Select{Items: []parser.SelectItem{{Expr: call}}}})
		if !b.sawUnknownFunction {
			return true
		}
		args = append(args, &parser.Literal{})
	}
	return false
}
