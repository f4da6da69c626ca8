package planner_test

import (
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// A trim keeps its columns and their fields alive, and withholds those that only others read.
func TestTrimFixesStoredColumns(t *testing.T) {
	field := func(name string, t arrow.DataType) arrow.Field {
		return arrow.Field{Name: name, Type: t, Nullable: true}
	}
	a, b, c := field("a", types.Int64), field("b", types.Int64), field("c", types.Int64)
	schema := arrow.NewSchema([]arrow.Field{a, b, c, field("s", types.StructOf(a, b, c)), field("unused", types.Int64)}, nil)
	builder := planner.NewBuilder(func(*plan.Node) (*arrow.Schema, error) { return schema, nil })
	add := func(name string, spec plan.Spec, inputs ...*plan.Node) *plan.Node {
		n, err := builder.Add(plan.Named{Name: name, Spec: spec}, inputs...)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	view := func(name string, in *plan.Node, columns ...plan.Expr) {
		rows := add(name+".select", plan.ProjectSpec{Columns: columns}, in)
		add(name, plan.ViewSpec{Name: name}, add(name+".key", plan.KeyBySpec{}, rows))
	}
	source := add("in", plan.SourceSpec{})
	narrow := types.StructOf(field("b", types.Int32))
	trim := add("trim", plan.TrimSpec{Columns: []plan.Column{{Name: "s", Type: types.ArrowName(narrow)},
		{Name: "b", Type: "int32"}, {Name: "a", Type: "int64"}}}, add("key", plan.KeyBySpec{Columns: []string{"a"}}, source))
	view("v", add("top", plan.TopSpec{N: 2, By: []plan.Order{{Column: "a"}}}, trim), plan.Col("a").As("a"))
	view("w", source, plan.Col("c").As("c"), plan.Col("s.c").As("d"))
	g, err := builder.Graph("job")
	if err != nil {
		t.Fatal(err)
	}
	for name, fields := range map[string][]arrow.Field{
		"in":  {a, b, c, field("s", types.StructOf(b, c))},
		"top": {field("s", types.StructOf(b)), b, a},
	} {
		if got, want := g.Plan.Node(name).Columns, planner.PlanColumns(arrow.NewSchema(fields, nil)); !slices.Equal(got, want) {
			t.Errorf("%s has the columns %v, want %v", name, got, want)
		}
	}
	if !g.Plan.Node("top").Changelog || g.Plan.Node("trim").Changelog {
		t.Error("the plan does not record which nodes emit changelogs")
	}
}
