package binder

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// userAggregate binds a call of CREATE AGGREGATE as a fold over array_agg. A change therefore recomputes its
// group, and needs no inverse function.
func (k *block) userAggregate(tree *parser.Call, v invocation) (result plan.Expr) {
	// The fold and the final function see only columns, which stand in for the real arguments.
	collect, given := *tree, v.args
	collect.Name, collect.BuiltIn, collect.Star, collect.Named, collect.Variadic = "array_agg", true, false, nil, false
	if slices.ContainsFunc(given, func(e plan.Expr) bool { return e.Op == "" }) {
		k.unsupported(tree, "a default argument of an aggregate")
	}
	element := plan.Lit(true)
	if len(given) == 1 {
		element = given[0]
	} else if len(given) > 1 {
		element = plan.Expr{Op: plan.OpCall, Func: "row", Args: given}
	}
	collect.Args = []parser.Expr{&bound{tree.Span, element}}
	elementType := k.Type(k.Define("element", element).Name)
	element = plan.Col(k.New("element", elementType))
	v.args = make([]plan.Expr, len(given))
	for i := range given {
		v.args[i] = element
		if len(given) > 1 {
			v.args[i] = element.Field(fmt.Sprint("f", i+1))
		}
	}
	var f fold
	guards := k.guards
	k.guards = nil // the step cannot read their conditions
	k.inBody(v, false, func(body *block, v *invocation) { f = body.foldOf(v, element.Column) })
	k.guards = guards

	// A strict step skips the rows with a null, and starts with the first value if it has no initial state.
	if f.strict && len(given) > 0 {
		collect.Filter = &bound{tree.Span, allPresent(given)}
		if tree.Filter != nil {
			collect.Filter = &parser.Operation{Span: tree.Span, Op: "and", Args: []parser.Expr{tree.Filter, collect.Filter}}
		}
	}
	list := k.expr(&collect)
	if f.strict && v.Aggregate.Initial.Kind == parser.NullLiteral {
		first := list.Index(1)
		if len(given) > 1 {
			first = first.Field("f1")
		}
		f.initial, list = k.cast(tree, first, k.MustTypeOf(f.initial)), list.Slice(2, math.MaxInt32)
	}
	step, err := json.Marshal(f.step)
	k.check(tree, sqlstate.InternalError, err)
	result = plan.Call(plan.Fold, list, f.initial, string(step))
	if v.Aggregate.Final != "" {
		k.inBody(v, false, func(body *block, v *invocation) { result = body.expr(callOf(v, v.Aggregate.Final, result)) })
	}
	return result
}

// fold is a bound transition function.
type fold struct {
	initial, step plan.Expr // as for plan.Fold
	strict        bool
}

// foldOf binds the transition of an aggregate whose arguments are computed from the column element.
func (k *block) foldOf(v *invocation, element string) (f fold) {
	a := v.Aggregate
	t := k.declaredType(a.State)
	if t == nil && (!isPolymorphic(a.State) || len(v.args) == 0) {
		k.fail(a.State, sqlstate.UndefinedObject, "the state cannot have the type %q", a.State.Name)
	} else if t == nil {
		t = k.MustTypeOf(v.args[0])
		if (a.State.Name == "anyarray" || a.State.Name == "anycompatiblearray") && t.ID() != arrow.LIST {
			t = types.ListOf(t)
		}
	}
	state := k.New("state", t)
	call := callOf(v, a.Step, slices.Insert(slices.Clone(v.args), 0, plan.Col(state))...)
	if step := k.resolveCall(call); step != nil {
		f.strict = step.Strict
	} else if a.Step != "array_append" && a.Step != "array_cat" {
		// The catalog does not say which built-in functions are strict.
		k.fail(&v.Name, sqlstate.UndefinedFunction, "SFUNC must be array_append, array_cat or a function in SQL: "+
			"define %q with CREATE FUNCTION", a.Step)
	}
	const what = "an SFUNC with a subquery, the clock, or a call of Python or HTTP"
	f.step = k.withValues(&v.Name, what, k.cast(call, k.expr(call), t),
		map[string]plan.Expr{state: plan.Col(plan.FoldState), element: plan.Col(plan.FoldElement)})
	if f.step.CallsExternal() {
		k.unsupported(&v.Name, what)
	}
	f.initial = k.cast(a.Initial, k.expr(a.Initial), t)
	return f
}

func callOf(v *invocation, name string, args ...plan.Expr) *parser.Call {
	c := &parser.Call{Span: v.Name.Span, Name: name}
	for _, arg := range args {
		c.Args = append(c.Args, &bound{c.Span, arg})
	}
	return c
}
