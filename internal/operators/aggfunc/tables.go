package aggfunc

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/plan"
)

// The kinds of table that an aggregation without windows has.
const (
	GroupsTable   = "groups"          // one row for each key, with the accumulators
	RankedTable   = "ranked values"   // the values among which one aggregate selects
	DistinctTable = "distinct values" // the values of a column, for aggregates with distinct
)

// RowsColumn is the column of state with the number of a key's rows.
const RowsColumn = "rows"

// AccumulatorColumns describes the accumulators of aggregates, which lie side by side in a table.
func AccumulatorColumns(aggs []plan.Agg, in *arrow.Schema, of Context) ([]*pb.Column, error) {
	g, err := NewList(aggs, in, of)
	if err != nil {
		return nil, err
	}
	return g.Describe(in), nil
}

// Describe returns the descriptions of all accumulators.
func (g *List) Describe(in *arrow.Schema) []*pb.Column {
	out, col := operator.ColumnsOf(g.Schema), 0
	for k, a := range g.All {
		of := g.Description(k, in)
		for _, f := range a.accumulators() {
			if f.Name != exactColumn { // state is compatible with or without it
				out[col].Aggregate, out[col].Shape = of, g.Specs[k].Shape
			}
			col++
		}
	}
	return out
}

// Description describes aggregate k. State is only kept if it is the same.
func (g *List) Description(k int, in *arrow.Schema) *pb.Aggregate {
	a := g.Specs[k]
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
	Kind, Part, Label string
	Schema            segment.Schema
	Of                []int // by column: an aggregate that describes it
	Open              func(*objstate.Entries)
}

// ValueTables returns the tables with values. Aggregates that are dropped from the end of the list leave
// those of the others as they were.
func (g *List) ValueTables() (out []valueTable) {
	for k, a := range g.All {
		if r, ok := a.(*ranked); ok && r.keepAll {
			out = append(out, valueTable{
				Kind:   RankedTable,
				Part:   fmt.Sprintf("%d.values", k),
				Label:  fmt.Sprintf("values of %s", g.Specs[k].Name),
				Schema: segment.Schema{{Name: RowsColumn, Type: types.Int64}},
				Of:     []int{k},
				Open:   func(e *objstate.Entries) { r.values = e },
			})
		}
	}
	for i, d := range g.Values {
		t := valueTable{
			Kind:   DistinctTable,
			Part:   "distinct." + d.column,
			Label:  "distinct values of " + d.column,
			Schema: d.schema(),
			Open:   d.open,
		}
		for k, c := range t.Schema {
			if c.Name != changesColumn {
				t.Of = append(t.Of, d.of[k][0])
			}
		}
		if n := len(slices.DeleteFunc(slices.Clone(g.Values[:i]), func(o *distinctValues) bool { return o.col != d.col })); n > 0 {
			t.Part, t.Label = fmt.Sprintf("%s.%d", t.Part, n+1), fmt.Sprintf("%s (%d)", t.Label, n+1)
		}
		out = append(out, t)
	}
	return out
}

// updateDistinct updates the aggregates with distinct.
func (g *List) updateDistinct(cols []objstate.Column, rows []int32, slots []uint32) error {
	for _, d := range g.Values {
		if err := d.Update(g, cols, rows, slots); err != nil {
			return err
		}
	}
	return nil
}

// FlushSome is called when a barrier is about to come, so that flush has less to do.
func (g *List) FlushSome() {
	for _, d := range g.Values {
		if d.Sets != nil {
			d.Sets.save()
		}
	}
}

// Flush is called before a barrier.
func (g *List) Flush() {
	for _, d := range g.Values {
		if d.Sets != nil {
			d.Sets.flush()
		}
	}
}
