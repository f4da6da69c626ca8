package binder

import (
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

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

// startsAtZero reports whether e is a vector, or a cast of one to an array, which keeps its bounds.
func (b *Binder) startsAtZero(e plan.Expr) bool {
	if e.Op != plan.OpCast || b.typeOrNull(e).ID() != arrow.LIST {
		return b.zeroBased[e.Column] || b.isVector(e)
	}
	list := e.Args[0]
	if list.Op != plan.OpCast || list.Args[0].Func != "string_to_array" { // see vectorAsList
		return false
	}
	text := list.Args[0].Args[0]
	return text.Op == plan.OpCast && b.isVector(text.Args[0])
}

// withSystemArrays rewrites the outermost operation of e if it takes a vector or a name as an
// array.
func (b *Binder) withSystemArrays(at node, e plan.Expr) plan.Expr {
	if e.Op != plan.OpCall && e.Op != plan.OpCast {
		return e
	}
	if e.Func == "subscript" && len(e.Args) == 2 && types.Is(b.typeOrNull(e.Args[0]), types.SystemName) {
		return plan.Cast(plan.Call("substr", e.Args[0], e.Args[1].Add(1), 1), types.SystemChar)
	}
	if !slices.ContainsFunc(e.Args, b.startsAtZero) {
		return e
	}
	onLists := e
	onLists.Args = mapped(e.Args, b.vectorAsList)
	if _, err := b.TypeOf(onLists); err != nil {
		return e
	}
	const one = int32(1)
	a := onLists.Args
	switch e.Func {
	case "subscript":
		return a[0].Index(a[1].Add(one))
	case "slice":
		return a[0].Slice(a[1].Add(one), plan.Call("least", a[2], math.MaxInt32).Add(one))
	case "array_lower", "array_upper", "array_position":
		return onLists.Sub(one)
	case "generate_subscripts":
		subscripts := plan.Call("array_prepend", int32(0), plan.Call(e.Func, a[0], a[1]))
		ascending := subscripts.Slice(one, plan.Call("array_length", a[0], a[1]))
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
