package lower

import (
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// Arrange adds the operators of an arrangement of the job, for any number of delta joins. rows has its table.
// complete is algebra.Table.Complete, and may be nil.
func Arrange(a *plan.Arrangement, rows Stream, complete func(columns []string) []plan.Spec) Stream {
	if a.IsTable {
		return rows
	}
	rows = rows.Then(plan.CarrySpec{Columns: lenientColumns(a)})
	if complete != nil {
		rows = rows.Then(complete(slices.Sorted(maps.Keys(a.Strict)))...)
	}
	return store(filter(rows, a.Filter).extend(a.Computed...), a, named(a.Name, plan.ArrangeSpec{IsShared: true}))
}

// store arranges rows that have plan.CarriedColumn. It puts the key first, because next to the key of a segment, a
// copy of it compresses well.
func store(rows Stream, a *plan.Arrangement, arrange plan.Spec) Stream {
	isKey := func(name string) bool { return slices.Contains(a.Key, name) }
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(a.Columns)), isKey)
	columns := algebra.Refs(slices.Concat([]string{plan.CarriedColumn}, a.Key, others))
	return rows.Select(columns...).keyBy(a.Key...).Then(arrange)
}

// lenientColumns returns the columns in which a bad value fails only the consumers that use it.
func lenientColumns(a *plan.Arrangement) []string {
	isStrict := func(name string) bool { return a.Strict[name].ID != "" }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a.Columns)), isStrict)
}

// deltaJoin lowers a join with indexes of the statement's own. Each index is an input of n, in the order of
// plan.DeltaJoin.Arrangements.
func (l *lowering) deltaJoin(n *algebra.Node, d demand) Stream {
	name, indexes := l.name("join"), map[*plan.Arrangement]Stream{}
	// The indexes of an input part after their carry, where no edit can give them the rows of different operators.
	carried := map[*algebra.Node]Stream{}
	for i, a := range n.Delta.Arrangements() {
		if a.Table != "" {
			indexes[a] = l.Of(l.Inputs[n.Inputs[i].Table.ID])
			continue
		}
		rows, ok := carried[n.Inputs[i]]
		if !ok {
			rows = l.input(n, i, d).Then(plan.CarrySpec{})
			carried[n.Inputs[i]] = rows
		}
		indexes[a] = store(rows, a, named(fmt.Sprint(name, ".index-", i), plan.ArrangeSpec{}))
	}
	return l.JoinIndexes(n.Delta, name, indexes).Select(l.atLeastOne(n.Exprs)...)
}

// JoinIndexes adds the operators of a delta join, whose names begin with a prefix. indexes has the result of
// Arrange for each of its arrangements. The columns of the result are named as by plan.JoinedName.
func (t Target) JoinIndexes(j *plan.DeltaJoin, prefix string, indexes map[*plan.Arrangement]Stream) Stream {
	b := joinBuilder{Target: t, join: j, prefix: prefix, indexes: indexes}
	for i, in := range j.Inputs {
		b.imports = append(b.imports, b.importOf(in.Index, in.Columns, fmt.Sprint("import-", i)))
	}
	facts := j.Inputs[0]
	rows := b.read(plan.KindFacts, "facts", 0, facts.Columns, b.imports[0].keyBy(facts.Index.Key...), b.affectedKeys(0)...)
	// If an edit adds the join, it begins with the facts that are stored.
	rows = filter(rows.Then(named(prefix+".backfill", plan.BackfillSpec{})), joinedFilter(0, facts))
	for i, in := range j.Inputs[1:] {
		position := i + 1
		var columns []string
		if in.EmitsColumns() {
			columns = in.Columns
		}
		rows = b.read(plan.KindDeltaJoin, fmt.Sprint("lookup-", position), position, columns,
			b.imports[position].keyBy(in.Index.Key...), rows.keyBy(joinedNames(in.Parent, in.References)...))
		rows = filter(rows, joinedFilter(position, in))
	}
	return rows.Then(named(prefix, plan.JoinedSpec{}))
}

// joinBuilder is one call of JoinIndexes.
type joinBuilder struct {
	Target
	join    *plan.DeltaJoin
	prefix  string
	indexes map[*plan.Arrangement]Stream
	imports []Stream // by input of the join
}

// importOf adds an import of the key of an arrangement, and of some of its other columns.
func (b joinBuilder) importOf(a *plan.Arrangement, columns []string, name string) Stream {
	columns = slices.Concat(columns, a.Key)
	spec := plan.ImportSpec{}
	if a.IsTable { // no operator of the arrangement checks its strict columns
		columns, spec.Lenient = slices.AppendSeq(columns, maps.Keys(a.Strict)), lenientColumns(a)
	}
	spec.Columns = algebra.Refs(slices.Compact(slices.Sorted(slices.Values(columns))))
	return b.indexes[a].Then(named(b.prefix+"."+name, spec))
}

// read adds an operator that reads some columns of the index of an input.
func (b joinBuilder) read(kind plan.NodeKind, name string, position int, columns []string, index Stream,
	others ...Stream) Stream {
	spec := plan.IndexReadSpec{Kind: kind}
	spec.Position, spec.How = position, b.join.Inputs[position].Kind
	for _, column := range columns {
		spec.Columns = append(spec.Columns, plan.Col(column).As(plan.JoinedName(position, column)))
	}
	return b.Add(named(b.prefix+"."+name, spec), append([]Stream{index}, others...)...)
}

// affectedKeys returns the keys of an input's index whose rows refer to a changed key, directly or not.
func (b joinBuilder) affectedKeys(parent int) (keys []Stream) {
	parentKey := b.join.Inputs[parent].Index.Key
	for position, in := range b.join.Inputs {
		if position == 0 || in.Parent != parent {
			continue
		}
		columns := slices.Compact(slices.Sorted(slices.Values(slices.Concat(in.Columns, in.Index.Key))))
		changed := b.read(plan.KindChangedKeys, fmt.Sprint("changes-", position), position, columns,
			b.imports[position].keyBy(in.Index.Key...))
		own := append([]Stream{changed.keyBy(joinedNames(position, in.Index.Key)...)}, b.affectedKeys(position)...)
		if in.Referrers == nil {
			keys = append(keys, own...)
			continue
		}
		name := fmt.Sprint("referrers-", position)
		index := b.importOf(in.Referrers, parentKey, name+".import").keyBy(in.Referrers.Key...)
		referrers := b.read(plan.KindReferrers, name, parent, parentKey, index, own...)
		keys = append(keys, referrers.keyBy(joinedNames(parent, parentKey)...))
	}
	return keys
}

func joinedNames(input int, columns []string) (names []string) {
	for _, column := range columns {
		names = append(names, plan.JoinedName(input, column))
	}
	return names
}

// joinedFilter returns the filter of an input in terms of the result of the join. A row with invalid values passes
// it, so that the statement can count the row as a failure.
func joinedFilter(position int, in plan.JoinInput) []plan.Expr {
	if len(in.Filter) == 0 {
		return nil
	}
	definitions := map[string]plan.Expr{}
	for _, column := range in.Columns {
		definitions[column] = plan.Col(plan.JoinedName(position, column))
	}
	isInvalid := plan.Col(plan.CarriedColumn).IsNull().Not()
	return []plan.Expr{algebra.And(algebra.Substitute(in.Filter, definitions)).Or(isInvalid)}
}
