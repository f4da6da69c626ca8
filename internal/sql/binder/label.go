package binder

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// MySQL sorts the column of an enum by the places of its labels, but treats the labels as text everywhere else. So
// e > 'b' and max(e) follow the alphabet, and e = 'A' may match the label a.

func (b *Binder) isLabel(e plan.Expr) bool { return types.LabelCollation(b.typeOrNull(e)) != "" }

// asText casts an enum of MySQL to text with its collation, and returns any other expression unchanged.
func (b *Binder) asText(e plan.Expr) plan.Expr {
	if b.isLabel(e) {
		return plan.Cast(e.As(""), types.String)
	}
	return e
}

// withLabelsAsText casts the enums of MySQL among the operands of e, if e orders them, returns one, or does not
// accept them. A test for equality with a label needs no cast.
func (b *Binder) withLabelsAsText(e plan.Expr) plan.Expr {
	// A cast to a number stays refused, because MySQL would return the place of the label.
	if len(b.Enums()) == 0 || e.Op == plan.OpCast || !slices.ContainsFunc(e.Args, b.isLabel) {
		return e
	}
	if _, err := b.TypeOf(e); err == nil && !b.isLabel(e) && b.Checker().OrderedOperands(e) == nil {
		return e
	}
	converted := e
	converted.Args = mapped(e.Args, b.asText)
	return converted
}
