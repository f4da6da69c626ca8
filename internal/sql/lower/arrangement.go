package lower

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// Arranged holds the operators of an arrangement.
type Arranged struct {
	Rows Stream // its changes, for any number of shared joins

	carry, selection *plan.Node // the nodes that list its columns
}

// Arrange adds the operators of an arrangement. rows has its table, or else the result of its join. complete is
// algebra.Table.Complete, and may be nil.
func Arrange(a *plan.Arrangement, rows Stream, complete func(columns []string) []plan.Spec) Arranged {
	carried := rows.Then(plan.CarrySpec{Columns: lenientColumns(a)})
	rows = carried
	if complete != nil {
		rows = rows.Then(complete(slices.Sorted(maps.Keys(a.Strict)))...)
	}
	selected := filter(rows, a.Filter).extend(a.Computed...).Select(storedColumns(a)...)
	return Arranged{selected.keyBy(a.Key...).Then(named(a.Name, plan.ArrangeSpec{})), carried.node, selected.node}
}

// Narrow makes the operators store only the columns of a narrower definition. Their types are then out of date, so
// the builder must have finished.
func (arranged Arranged) Narrow(a *plan.Arrangement) {
	arranged.carry.Carry = lenientColumns(a)
	arranged.selection.Project = storedColumns(a)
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
