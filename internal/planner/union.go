package planner

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/plan"
)

// alignUnion returns the inputs of a union in one stage, and with common types.
func (b *Builder) alignUnion(union *plan.Node, inputs []*typedNode) (_ []*typedNode, err error) {
	// The user has not written the KeyBy that normalizes a captured table, and so cannot match it.
	isCaptured := func(in *typedNode) bool { return in.captured }
	if slices.ContainsFunc(inputs, isCaptured) && !inputs[0].partitions() {
		for i, in := range inputs {
			anyColumn := plan.KeyBySpec{Columns: in.Out.Names()[:1]}
			if inputs[i], err = b.addStep(union, fmt.Sprint(".key", i+1), anyColumn, in); err != nil {
				return nil, err
			}
		}
	}
	for i, casts := range castsToCommonTypes(inputs) {
		if casts == nil {
			continue
		}
		convert := func(rows *typedNode, consumer *plan.Node) (*typedNode, error) {
			return b.addStep(consumer, ".types", plan.AddColumns(casts...), rows)
		}
		if inputs[i], err = b.beforeShuffle(inputs[i], union, convert); err != nil {
			return nil, err
		}
	}
	return inputs, nil
}

// castsToCommonTypes returns the casts that each input of a union needs, as in SQL. It considers only numbers
// and timestamps, whose exact types a job rarely states.
func castsToCommonTypes(inputs []*typedNode) [][]plan.Expr {
	casts := make([][]plan.Expr, len(inputs))
	for _, name := range inputs[0].Out.Names() {
		var all []arrow.DataType
		for _, in := range inputs {
			if f, err := in.Out.Field(name); err == nil {
				all = append(all, f.Type)
			}
		}
		if len(all) < len(inputs) { // the union reports the column
			continue
		}
		common := commonType(all)
		for i, t := range all {
			if common != nil && !arrow.TypeEqual(t, common) {
				cast := plan.Cast(plan.Col(name), common).As(name)
				cast.KeepsTime = t.ID() == arrow.TIMESTAMP
				casts[i] = append(casts[i], cast)
			}
		}
	}
	return casts
}

// commonType returns the type to which exact numbers, or timestamps, convert without loss. It returns
// nil for other types.
func commonType(all []arrow.DataType) arrow.DataType {
	var nulls []any
	for _, t := range all {
		if !types.IsExact(t) && t.ID() != arrow.TIMESTAMP {
			return nil
		}
		nulls = append(nulls, plan.Cast(nil, t))
	}
	differs := func(t arrow.DataType) bool { return !arrow.TypeEqual(t, all[0]) }
	if !slices.ContainsFunc(all, differs) {
		return all[0]
	}
	common, _ := kernel.NewChecker(nil, nil).TypeOf(plan.Coalesce(nulls...)) // the union reports a mismatch
	return common
}
