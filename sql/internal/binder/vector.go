package binder

import (
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// The catalog of Postgres has three types that act as arrays whose first subscript is 0:
// int2vector, oidvector and name. Lists start at 1, so this file shifts the subscripts.

func (b *Binder) isVector(e plan.Expr) bool { return types.VectorElement(b.typeOrNull(e)) != nil }

// vectorAsList converts an int2vector or an oidvector to a list, and leaves any other value.
func (b *Binder) vectorAsList(e plan.Expr) plan.Expr {
	element := types.VectorElement(b.typeOrNull(e))
	if element == nil {
		return e
	}
	return plan.Cast(plan.Call("string_to_array", plan.Cast(e, types.String), " "), types.ListOf(element))
}

// lowerBound is what the binder knows about the first subscript of an array.
type lowerBound int

const (
	fromOne lowerBound = iota
	fromZero
	fromEither // it may differ between rows
)

func (b *Binder) mayStartAtZero(e plan.Expr) bool { return b.boundOf(e) != fromOne }

// boundOf returns fromZero for a vector, and for a cast of one to an array, which keeps its bounds.
func (b *Binder) boundOf(e plan.Expr) lowerBound {
	t := b.typeOrNull(e)
	switch {
	case types.VectorElement(t) != nil:
		return fromZero
	case b.vectorCasts == nil, t.ID() != arrow.LIST, e.Func == "slice":
		return fromOne
	case e.Op == plan.OpCast && b.isVectorAsList(e.Args[0]):
		return fromZero
	case e.Op == plan.OpCast:
		return b.boundOf(e.Args[0])
	case e.Op == plan.OpCol:
		bound, traced := b.lowerBounds[e.Column]
		// Unions and aggregates do not record where their columns come from, so the type decides.
		if !traced && slices.ContainsFunc(b.vectorCasts, func(c arrow.DataType) bool { return mayBecome(c, t) }) {
			return fromEither
		}
		return bound
	case slices.ContainsFunc(e.Args, b.mayStartAtZero):
		return fromEither
	}
	return fromOne
}

// mayBecome reports whether a union may convert an array of one type to the other.
func mayBecome(from, to arrow.DataType) bool {
	return types.Contains(from, types.IsText) == types.Contains(to, types.IsText)
}

// isVectorAsList reports whether e is the result of vectorAsList for a vector.
func (b *Binder) isVectorAsList(e plan.Expr) bool {
	if e.Op != plan.OpCast || e.Args[0].Func != "string_to_array" {
		return false
	}
	text := e.Args[0].Args[0]
	return text.Op == plan.OpCast && b.isVector(text.Args[0])
}

// subscriptShift returns what must be added to a subscript of an array to get that of its list.
func (b *Binder) subscriptShift(at node, e plan.Expr) plan.Expr {
	a := e.Args
	switch {
	case b.boundOf(e) == fromOne:
		return plan.Lit(int32(0))
	case b.boundOf(e) == fromZero:
		return plan.Lit(int32(1))
	case e.Op == plan.OpIf:
		return plan.If(a[0], b.subscriptShift(at, a[1]), b.subscriptShift(at, a[2]))
	case e.Op == plan.OpCoalesce:
		e.Args = mapped(a, func(x plan.Expr) plan.Expr { return plan.If(x.IsNull(), nil, b.subscriptShift(at, x)) })
		return e
	}
	b.fail(at, sqlstate.Unsupported, "this array may come from a vector, whose subscripts start at 0: "+
		"convert the vector with array(select unnest(...)), which starts at 1")
	return e
}

// withSystemArrays rewrites the outermost operation of e if it takes a vector or a name as an
// array.
func (b *Binder) withSystemArrays(at node, e plan.Expr) plan.Expr {
	b.refuseVisibleBounds(at, e)
	if e.Op != plan.OpCall && e.Op != plan.OpCast {
		return e
	}
	if e.Func == "subscript" && len(e.Args) == 2 && types.Is(b.typeOrNull(e.Args[0]), types.SystemName) {
		return plan.Cast(plan.Call("substr", e.Args[0], e.Args[1].Add(1), 1), types.SystemChar)
	}
	if !slices.ContainsFunc(e.Args, b.mayStartAtZero) {
		return e
	}
	onLists := e
	onLists.Args = mapped(e.Args, b.vectorAsList)
	if _, err := b.TypeOf(onLists); err != nil {
		return e
	}
	if t := b.typeOrNull(onLists); e.Op == plan.OpCast && t.ID() == arrow.LIST {
		b.vectorCasts = append(b.vectorCasts, t)
	}
	shift := func() plan.Expr { return b.subscriptShift(at, e.Args[0]) }
	a := onLists.Args
	switch e.Func {
	case "subscript":
		return a[0].Index(a[1].Add(shift()))
	case "slice":
		return a[0].Slice(a[1].Add(shift()), plan.Call("least", a[2], math.MaxInt32).Add(shift()))
	case "array_lower", "array_upper", "array_position":
		return onLists.Sub(shift())
	case "generate_subscripts":
		subscripts := plan.Call("array_prepend", int32(0), plan.Call(e.Func, a[0], a[1]))
		ascending := subscripts.Slice(plan.Lit(2).Sub(shift()), plan.Call("array_length", a[0], a[1]).Add(1).Sub(shift()))
		if len(a) == 2 {
			return ascending
		}
		b.unsupported(at, "reversing the subscripts of a vector")
	case "array_dims", "array_positions", "array_append", "array_prepend", "array_cat", "array_remove", "array_replace":
		b.unsupported(at, e.Func+" of a vector")
	}
	if e.Func == "||" && b.typeOrNull(onLists).ID() == arrow.LIST { // the result would have to start at 0
		b.unsupported(at, "concatenating a vector")
	}
	if _, err := b.TypeOf(e); err == nil { // such as a cast to text
		return e
	}
	return onLists
}

// refuseVisibleBounds fails if e compares or prints an array that may start at 0. In Postgres, the
// bounds are part of its value.
func (b *Binder) refuseVisibleBounds(at node, e plan.Expr) {
	fromVector := func(a plan.Expr) bool { return !b.isVector(a) && b.mayStartAtZero(a) }
	if b.vectorCasts == nil || !slices.ContainsFunc(e.Args, fromVector) {
		return
	}
	sameBounds := !slices.ContainsFunc(e.Args, func(a plan.Expr) bool { return b.boundOf(a) != fromZero })
	comparisons := []plan.ExprOp{plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe, "is distinct from", "in"}
	compares := slices.Contains(comparisons, e.Operation()) && !sameBounds
	prints := e.Op == plan.OpCast && types.IsText(b.typeOrNull(e))
	if compares || prints {
		b.fail(at, sqlstate.Unsupported, "an array that is cast from a vector cannot be compared or cast to text: "+
			"convert the vector with array(select unnest(...))")
	}
}
