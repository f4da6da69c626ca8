package sabot_test

import (
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/sabottest"
)

// A sink with a key gets the changes of each key, but only if the result changes.
func TestSinkWithKey(t *testing.T) {
	type sale struct {
		Shop  string
		Cents int64
	}
	job := sabot.NewJob("shops")
	sales := job.Source("sales", sabottest.Source[sale]())
	table := &postgres.Sink{Table: "shops", Key: []string{"shop"}}
	sales.Sink("rows", table)
	sales.KeyBy("shop").Aggregate("totals", sabot.Sum("cents")).Filter(sabot.Col("shop").Ne("x")).Sink("totals-out", table)
	p, err := job.Plan()
	if err != nil {
		t.Fatal(err)
	}
	schema := arrow.NewSchema([]arrow.Field{{Name: "shop", Type: types.String}, {Name: "cents", Type: types.Int64}}, nil)
	graph, err := planner.Bind(p, map[string]*arrow.Schema{"sales": schema})
	if err != nil {
		t.Fatal(err)
	}
	p = graph.Plan
	var changes []string
	for _, n := range p.Nodes {
		if n.Kind == plan.KindChanges {
			changes = append(changes, n.Changes.Key...)
			if n.Changes.Op != connectors.OpColumn || !slices.Equal(p.Node("totals-out").Inputs, []int{n.ID}) {
				t.Errorf("the changes %+v are not those of the second sink", n.Changes)
			}
		}
	}
	if !slices.Equal(changes, table.Key) {
		t.Errorf("the changes have the keys %q", changes)
	}
}
