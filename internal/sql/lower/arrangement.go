package lower

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// Arrange adds the operators of an arrangement, and returns its changes, for any number of shared joins. rows has its
// table, or else the result of its join. complete is algebra.Table.Complete, and may be nil.
func Arrange(a *plan.Arrangement, rows Stream, complete func(columns []string) []plan.Spec) Stream {
	rows = rows.Then(plan.CarrySpec{Columns: lenientColumns(a)})
	if complete != nil {
		rows = rows.Then(complete(slices.Sorted(maps.Keys(a.Strict)))...)
	}
	selected := filter(rows, a.Filter).extend(a.Computed...).Select(storedColumns(a)...)
	return selected.keyBy(a.Key...).Then(named(a.Name, plan.ArrangeSpec{}))
}

// lenientColumns returns the columns in which a bad value fails only the consumers that use it.
func lenientColumns(a *plan.Arrangement) []string {
	isStrict := func(name string) bool { return a.Strict[name].ID != "" }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a.Columns)), isStrict)
}

// storedColumns puts the key first, because next to the key of a segment, a copy of it compresses well.
func storedColumns(a *plan.Arrangement) []plan.Expr {
	isKey := func(name string) bool { return slices.Contains(a.Key, name) }
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(a.Columns)), isKey)
	return algebra.Refs(slices.Concat([]string{plan.CarriedColumn}, a.Key, others))
}

// JoinArranged adds a shared join of two results of Arrange. It has no state.
func (t Target) JoinArranged(j *plan.SharedJoin, inputs [2]Stream) Stream {
	return t.Add(named(j.Name(), plan.SharedJoinSpec{How: j.Kind, Names: plan.SideNames, Select: j.Outputs()}), inputs[:]...)
}
