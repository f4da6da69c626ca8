package operators

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// The kinds of table that an aggregation without windows has.
const (
	groupsTable = "groups"          // one row for each key, with the accumulators
	rankedTable = "ranked values"   // the values among which one aggregate selects
	seenTable   = "distinct values" // the values of a column, for aggregates with distinct
)

// rowsColumn is the column of state with the number of a key's rows.
const rowsColumn = "rows"

// accumulatorColumns describes the accumulators of aggregates, which lie side by side in a table.
func accumulatorColumns(aggs []plan.Agg, in *arrow.Schema, of aggregated) ([]*pb.Column, error) {
	g, err := newAggregates(aggs, in, of)
	if err != nil {
		return nil, err
	}
	return g.describe(in), nil
}

// describe returns the descriptions of all accumulators.
func (g *aggregates) describe(in *arrow.Schema) []*pb.Column {
	out, col := columnsOf(g.schema), 0
	for k, a := range g.all {
		of := g.description(k, in)
		for _, f := range a.accumulators() {
			if f.Name != exactColumn { // state is compatible with or without it
				out[col].Aggregate, out[col].Shape = of, g.specs[k].Shape
			}
			col++
		}
	}
	return out
}

// description describes aggregate k. State is only kept if it is the same.
func (g *aggregates) description(k int, in *arrow.Schema) *pb.Aggregate {
	a := g.specs[k]
	typeOf := func(column string) string {
		if f, ok := in.FieldsByName(column); ok {
			return f[0].Type.String()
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
	return d
}

// valueTable is a table with values of each key that some running aggregates need besides their
// accumulators.
type valueTable struct {
	kind, part, label string
	schema            segment.Schema
	of                []int // by column: an aggregate that describes it
	open              func(*objstate.Entries)
}

// valueTables returns the tables with values. Aggregates that are dropped from the end of the list leave
// those of the others as they were.
func (g *aggregates) valueTables() (out []valueTable) {
	for k, a := range g.all {
		if r, ok := a.(*ranked); ok && r.keepAll {
			out = append(out, valueTable{
				kind:   rankedTable,
				part:   fmt.Sprintf("%d.values", k),
				label:  fmt.Sprintf("values of %s", g.specs[k].Name),
				schema: segment.Schema{{Name: rowsColumn, Type: int64Type}},
				of:     []int{k},
				open:   func(e *objstate.Entries) { r.values = e },
			})
		}
	}
	for i, d := range g.values {
		t := valueTable{
			kind:   seenTable,
			part:   "distinct." + d.column,
			label:  "distinct values of " + d.column,
			schema: d.schema(),
			open:   d.open,
		}
		for k, c := range t.schema {
			if c.Name != changesColumn {
				t.of = append(t.of, d.of[k][0])
			}
		}
		if n := len(slices.DeleteFunc(slices.Clone(g.values[:i]), func(o *distinctValues) bool { return o.col != d.col })); n > 0 {
			t.part, t.label = fmt.Sprintf("%s.%d", t.part, n+1), fmt.Sprintf("%s (%d)", t.label, n+1)
		}
		out = append(out, t)
	}
	return out
}

// updateDistinct updates the aggregates with distinct.
func (g *aggregates) updateDistinct(cols []objstate.Column, rows []int32, slots []uint32) error {
	for _, d := range g.values {
		if err := d.update(g, cols, rows, slots); err != nil {
			return err
		}
	}
	return nil
}

// flushSome is called when a barrier is about to come, so that flush has less to do.
func (g *aggregates) flushSome() {
	for _, d := range g.values {
		if d.sets != nil {
			d.sets.save()
		}
	}
}

// flush is called before a barrier.
func (g *aggregates) flush() {
	for _, d := range g.values {
		if d.sets != nil {
			d.sets.flush()
		}
	}
}
