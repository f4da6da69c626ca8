package binder

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
)

// asInCall is like as, but also converts to the type that a polymorphic one stands for in a call.
func (k *block) asInCall(v *invocation, e plan.Expr, name *parser.TypeName) plan.Expr {
	if name == nil || !isPolymorphic(name) || isUntyped(e) {
		return k.as(e, name)
	}
	from, to := k.MustTypeOf(e), k.elementTypeIn(v, name)
	switch {
	case to == nil, types.IsText(to) && types.Contains(from, types.IsText): // A cast to varchar(n) would truncate.
		return e
	case to.ID() == arrow.DECIMAL128: // The precision of an argument is not part of its type.
		to = types.Numeric
	}
	if strings.HasSuffix(name.Name, "array") && !strings.HasSuffix(name.Name, "nonarray") {
		to = arrow.ListOf(to)
	}
	if pgcatalog.TypeName(from) == pgcatalog.TypeName(to) {
		return e
	}
	return k.cast(v.at, e, to)
}

// elementTypeIn returns the common type of the arguments in the family of a polymorphic type, which is that of
// anyelement or of anycompatible. It returns nil if they do not determine one.
func (k *block) elementTypeIn(v *invocation, name *parser.TypeName) arrow.DataType {
	isCompatible := func(t *parser.TypeName) bool { return strings.HasPrefix(t.Name, "anycompatible") }
	isIndirect := func(t *parser.TypeName) bool { return t.Name == "record" || t.Name == "anyrange" }
	var samples []plan.Expr
	for i, p := range v.Parameters {
		arg := v.args[i]
		if !isPolymorphic(p.Type) || isIndirect(p.Type) || isCompatible(p.Type) != isCompatible(name) ||
			arg.Op == "" || isUntyped(arg) {
			continue
		}
		t := k.MustTypeOf(arg)
		if t.ID() == arrow.LIST && (p.Type.Name == "anyarray" || p.Type.Name == "anycompatiblearray") {
			t = vector.ElementType(t)
		}
		samples = append(samples, plan.Cast(nil, t))
	}
	if samples == nil || isIndirect(name) {
		return nil
	}
	t, _ := k.TypeOf(plan.Expr{Op: plan.OpCoalesce, Args: samples}) // Without a common type, the body reports it.
	return t
}
