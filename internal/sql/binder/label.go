package binder

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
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

// A column keeps the labels of its enum while the database adds more, because its values stay valid. So a
// function that lists the labels must take them from the catalog instead.

var labelFunctions = []string{"enum_first", "enum_last", "enum_range"}

// withCurrentLabels gives the operands of e the latest labels of their enums, if e lists these, or combines
// several versions of one enum.
func (b *Binder) withCurrentLabels(at node, e plan.Expr) plan.Expr {
	if len(b.Enums()) == 0 && !slices.Contains(labelFunctions, e.Func) {
		return e
	}
	latest := map[string]arrow.DataType{}
	note := func(t arrow.DataType) {
		name := types.ForeignName(t)
		if latest[name] == nil || gainsLabels(latest[name], t) {
			latest[name] = t
		}
	}
	for _, arg := range e.Args {
		if t := b.enumOf(arg); t != nil {
			note(t)
			if slices.Contains(labelFunctions, e.Func) {
				note(b.listedEnum(at, t))
			}
		}
	}
	if len(latest) == 0 {
		return e
	}
	e.Args = mapped(e.Args, func(arg plan.Expr) plan.Expr {
		t := b.enumOf(arg)
		if t == nil || !gainsLabels(t, latest[types.ForeignName(t)]) {
			return arg
		}
		text, to := arrow.DataType(types.String), latest[types.ForeignName(t)]
		if b.typeOrNull(arg).ID() == arrow.LIST {
			text, to = types.ListOf(text), types.ListOf(to)
		}
		return plan.Cast(plan.Cast(arg.As(""), text), to)
	})
	return e
}

// enumOf returns the type of an enum or of the elements of an array of one, and otherwise nil.
func (b *Binder) enumOf(e plan.Expr) arrow.DataType {
	t := b.typeOrNull(e)
	if list, ok := t.(*arrow.ListType); ok {
		t = list.Elem()
	}
	if !types.IsEnum(t) || types.LabelCollation(t) != "" {
		return nil
	}
	return t
}

// listedEnum returns an enum as its database has it now, or t itself if the catalog does not know it.
func (b *Binder) listedEnum(at node, t arrow.DataType) arrow.DataType {
	catalog, ok := b.env.Catalog.(DatabaseCatalog)
	if !ok {
		return t
	}
	schema, name := pgtypes.SplitName(t)
	listed, err := catalog.DatabaseType(&parser.TypeName{Schema: schema, Name: strings.ToLower(name), Written: name})
	b.check(at, sqlstate.Unsupported, err)
	if listed == nil || !types.IsEnum(listed.Type) {
		return t
	}
	return listed.Type
}

// gainsLabels reports whether an enum has all the labels of an earlier one, and more.
func gainsLabels(earlier, now arrow.DataType) bool {
	labels := types.Labels(now)
	if len(labels) <= len(types.Labels(earlier)) {
		return false
	}
	return !slices.ContainsFunc(types.Labels(earlier), func(l types.Label) bool { return !slices.Contains(labels, l) })
}
