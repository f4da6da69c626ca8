package planner

import (
	"errors"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

func TestAddDerivesTheTypeOfEachNode(t *testing.T) {
	described := 0
	b := NewBuilder(func(*plan.Node) (*arrow.Schema, error) {
		described++
		return events, nil
	})
	defer b.Enter(Scope{Prefix: "totals", Label: "totals", At: "shop.sql:1:1"})()
	add := func(spec plan.Spec, inputs ...*plan.Node) *plan.Node {
		t.Helper()
		n, err := b.Add(spec, inputs...)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	source := add(plan.Named{Name: "events", Spec: plan.SourceSpec{}, Impl: place("here")})
	keyed := add(plan.KeyBySpec{Columns: []string{"USER"}}, source)
	totals := add(plan.AggregateSpec{Aggs: []plan.Agg{{Func: plan.CountAgg, Name: "n"}}}, keyed)
	if got := b.TypeOf(totals); got.String() != "user utf8, n int64" || !got.Changelog || !got.IsUnique([]string{"user"}) {
		t.Errorf("the aggregation has the columns %s and the traits %+v", got, got.Traits)
	}
	if b.IsShuffled(source) || !b.IsShuffled(totals) {
		t.Error("only the rows after the KeyBy have been shuffled")
	}

	_, err := b.Add(plan.FilterSpec{Condition: plan.Col("paid")}, totals)
	if mistake, ok := errors.AsType[*NodeError](err); !ok || mistake.At != "shop.sql:1:1" || base.KindOf(err) != base.Invalid {
		t.Errorf("got the error %v, want an invalid column at the location of the scope", err)
	}

	add(plan.ProjectSpec{Columns: []plan.Expr{plan.Col("n").As("unused")}}, totals)
	add(plan.Named{Name: "view", Spec: plan.ViewSpec{Name: "totals"}}, add(plan.KeyBySpec{}, totals))
	g, err := b.Graph("shop")
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, n := range g.Plan.Nodes {
		names = append(names, n.Name)
	}
	if want := []string{"events", "totals.step-1", "totals.step-2", "totals.step-5", "view"}; !slices.Equal(names, want) {
		t.Errorf("the plan has the nodes %q, want %q", names, want)
	}
	if got := g.Plan.Node("events").Columns; described != 1 || !slices.Equal(got, []plan.Column{{Name: "user", Type: "utf8"}}) {
		t.Errorf("after %d descriptions, the source stores the columns %v, want one and only those in use", described, got)
	}
}

// The nested field that one consumer of a KeyBy sorts by must not appear in the rows of the other.
func TestTemporaryColumnsReachOnlyTheirOperator(t *testing.T) {
	j := sabot.NewJob("j")
	keyed := j.Source("rows", place("here")).KeyBy("id").Stream().KeyBy("id") // The first KeyBy is never shared.
	keyed.Top("best", 1, sabot.Desc("stats.score")).View("best")
	keyed.Stream().Sink("all", destination("there"))
	p, err := j.Plan()
	if err != nil {
		t.Fatal(err)
	}
	stats := arrow.Field{Name: "stats", Type: types.StructOf(arrow.Field{Name: "score", Type: types.Int64})}
	schema := arrow.NewSchema([]arrow.Field{{Name: "id", Type: types.Int64}, stats}, nil)
	g, err := Bind(p, map[string]*arrow.Schema{"rows": schema})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"best.view", "all"} {
		if got := g.Nodes[g.Plan.Node(name).ID].In[0].Names(); !slices.Equal(got, []string{"id", "stats"}) {
			t.Errorf("%s gets the columns %q", name, got)
		}
	}
}
