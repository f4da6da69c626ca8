package aggfunc

import (
	"encoding/json"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// The table kinds of a group aggregation, as stored in the manifest.
const (
	GroupsTable   = "groups"          // the accumulators of each group
	RankedTable   = "ranked values"   // the multiset of one aggregate
	DistinctTable = "distinct values" // the valueSet of one column, or the spellings of one aggregate
)

// WindowValuesTable is the table kind of the values that an aggregate has moved out of its windows; see
// ExternalValues.
const WindowValuesTable = "window values"

// IsValueTable reports whether a table holds the values of some aggregates, beside their accumulators.
func IsValueTable(t *pb.Table) bool {
	return t.Kind == RankedTable || t.Kind == DistinctTable || t.Kind == WindowValuesTable
}

// RowsColumn names the state column that counts a group's rows.
const RowsColumn = "rows"

// Columns returns the manifest description of Schema.
func (g *List) Columns() []*pb.Column {
	out := operator.ColumnsOf(g.Schema)
	for k, a := range g.aggs {
		for i, f := range a.accumulators() {
			c := out[g.offsets[k]+i]
			if !optional(f.Name) {
				c.Aggregate, c.Shape = g.describe(k), g.specs[k].Shape
			}
		}
	}
	return out
}

// describe returns the description of aggregate k, from which Reader and Incompatibility work.
func (g *List) describe(k int) *pb.Aggregate {
	a := g.specs[k]
	typeOf := func(column string) string {
		if f, ok := g.in.FieldsByName(column); ok {
			return types.ArrowName(f[0].Type)
		}
		return ""
	}
	d := &pb.Aggregate{
		Function: string(a.Func),
		Column:   a.Column,
		Type:     typeOf(a.Column),
		By:       a.By,
		ByType:   typeOf(a.By),
		Distinct: a.Distinct,
	}
	if a.Filter != nil {
		text, err := json.Marshal(a.Filter)
		if err != nil { // unreachable: expressions consist of strings, numbers and lists
			panic(fmt.Sprintf("encode the condition of aggregate %q: %v", a.Name, err))
		}
		d.Condition = string(text)
	}
	for _, o := range a.OrderBy {
		t := types.MapLeaves(g.in.Field(g.in.FieldIndices(o.Column)[0]).Type, withoutLabels)
		d.Condition += fmt.Sprintf(" order by %q %s %t %t", o.Column, types.ArrowName(t), o.Descending, o.NullsFirst)
	}
	if functions[a.Func].orderedSet && multisetOf(g.aggs[k]) != nil { // the accumulators hold the result
		d.Condition += fmt.Sprint(" at ", a.Quantile)
	}
	return d
}

// withoutLabels lets an enum gain labels, which does not change the order of stored values.
func withoutLabels(t arrow.DataType) arrow.DataType {
	if types.IsEnum(t) {
		return types.Enum(types.ForeignName(t))
	}
	return t
}

// ValueTable is a table of per-group values that an aggregation must create for its List.
type ValueTable struct {
	Kind, Part, Label string // see operator.TableOf
	Schema            segment.Schema
	Aggregates        []*pb.Aggregate // identifies each of the leading columns
	// Open creates the table and passes it to the aggregates. It must be called before the first
	// update.
	Open func(*objstate.Keys, objstate.Spec)
}

// Describe returns the manifest entry of the table, given its operator and the table of the accumulators.
func (v ValueTable) Describe(n *operator.Node, accumulators *pb.Table) *pb.Table {
	t := operator.TableOf(n, v.Kind, v.Part, v.Label)
	t.Evolution, t.Needs = pb.Evolution_AGGREGATES, accumulators.Name
	t.Columns = operator.ColumnsOf(v.Schema)
	for i, a := range v.Aggregates {
		t.Columns[i].Aggregate = a
	}
	return t
}

// ValueTables returns the value tables. Their names follow from those of the accumulators.
func (g *List) ValueTables() (out []ValueTable) {
	for k, a := range g.aggs {
		if s, ok := a.(*distinctSpellings); ok {
			out = append(out, ValueTable{
				Kind:       DistinctTable,
				Part:       g.valuesPart(k),
				Label:      fmt.Sprintf("values of %s", g.specs[k].Name),
				Schema:     spellingsSchema(),
				Aggregates: []*pb.Aggregate{g.describe(k)},
				Open:       func(k *objstate.Keys, spec objstate.Spec) { s.values.open(g.Store, k, k.Entries(spec), 1) },
			})
		}
		if m := multisetOf(a); m != nil {
			out = append(out, ValueTable{
				Kind:       RankedTable,
				Part:       g.valuesPart(k),
				Label:      fmt.Sprintf("values of %s", g.specs[k].Name),
				Schema:     countSchema(),
				Aggregates: []*pb.Aggregate{g.describe(k)},
				Open:       func(k *objstate.Keys, spec objstate.Spec) { m.table = k.Ordered(spec) },
			})
		}
	}
	perColumn := map[int]int{}
	for _, d := range g.distinct {
		t := ValueTable{
			Kind:   DistinctTable,
			Part:   "distinct." + d.name,
			Label:  "distinct values of " + g.specs[d.user].Column,
			Schema: d.set.schema(len(d.filters)),
			Open:   func(k *objstate.Keys, spec objstate.Spec) { d.open(g.Store, k, spec) },
		}
		t.Aggregates = []*pb.Aggregate{g.describe(d.user)}
		// A column has several tables if it has many filters, or if an edit has added an aggregate.
		perColumn[d.col]++
		if n := perColumn[d.col]; n > 1 {
			t.Label = fmt.Sprintf("%s (%d)", t.Label, n)
		}
		out = append(out, t)
	}
	return out
}

// multisetOf returns the multiset of an aggregate, or nil if it has none.
func multisetOf(a aggregate) *multiset {
	switch a := a.(type) {
	case *distinctInGroup:
		return multisetOf(a.aggregate)
	case *ranked:
		return a.values
	case *groupPercentile:
		return &a.values
	case *groupMode:
		return &a.values
	}
	return nil
}

// Delete deletes the distinct values of a group without rows. Its other values are gone already.
func (g *List) Delete(slot uint32) {
	for _, d := range g.distinct {
		for x := range d.table.Of(slot) {
			d.table.Delete(x)
		}
	}
}

// Flush writes buffered changes to the value tables. It must be called with barrier set before each
// snapshot or spill. An earlier call without barrier shortens the checkpoint stall.
func (g *List) Flush(barrier bool) {
	for _, d := range g.distinct {
		d.set.flush(barrier)
	}
}
