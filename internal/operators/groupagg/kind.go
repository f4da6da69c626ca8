package groupagg

import (
	"errors"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Kind is the operator kind for aggregation without windows.
type Kind struct{}

// Bind implements operator.Kind. The output columns are the key and the aggregates.
func (Kind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	rows := in[0]
	fields, reads, err := aggfunc.ResultFields(n.Aggregate.Aggs, rows)
	err = errors.Join(err, rows.Firings.CheckDoubleCounting(append(reads, rows.Key...)))
	fields = append(rows.KeyFields(), fields...)
	out := operator.RowType{Columns: arrow.NewSchema(fields, nil), Reads: [][]string{append(reads, rows.Key...)}}
	out.Unique, out.UpsertKey = [][]string{rows.Key}, rows.Key
	out.Partitioning = operator.PartitionedBy(rows.Key)
	// Without aggregates, a result changes only if its group loses all rows.
	out.Changelog = !n.Bounded && (rows.Changelog || len(n.Aggregate.Aggs) > 0)
	if err := errors.Join(err, aggfunc.CheckUniqueNames(fields)); err != nil {
		return out, err
	}
	if n.KeysReturn {
		out.Forgets = n.Clause()
	}
	if n.KeysReturn && !out.Changelog {
		out.Unique = nil
	}
	if !n.Aggregate.Global && !rows.OneKey {
		kept := plan.Retention{Rows: "one result for each key", Bound: rows.Size()}
		_, kept.HasDeadline = rows.EventTime.DeadlineOf(rows.Key...)
		out.KeepByKey(n, rows, kept)
		return out, nil
	}
	out.Extent, out.Keeps = plan.BoundedByEnd, []plan.Retention{{Rows: "one result", Bound: plan.BoundedByEnd}}
	aggs, err := groupAggregates(&operator.Node{Spec: n, In: in})
	if err == nil && (aggs.Grows() || len(aggs.ValueTables()) > 0) {
		out.Keeps[0] = plan.Retention{Rows: "the values of its aggregates", Bound: rows.Size()}
	}
	return out, nil // Tables reports the error
}

// Tables implements operator.Kind.
func (Kind) Tables(n *operator.Node) ([]*pb.Table, error) {
	g, err := groupAggregates(n)
	if err != nil {
		return nil, err
	}
	t := operator.TableOf(n, aggfunc.GroupsTable, "", "groups")
	t.Evolution = pb.Evolution_AGGREGATES
	t.Columns = append(g.Columns(), operator.ColumnsOf(groupColumns())...)
	all := []*pb.Table{t}
	for _, v := range g.ValueTables() {
		all = append(all, v.Describe(n, t))
	}
	if len(all) > 1 { // the value tables depend on the kind of input, even if the accumulators do not
		t.Terms = []*pb.Term{{Name: "input", Value: "append-only"}}
		if n.In[0].Changelog {
			t.Terms[0].Value = "changelog"
		}
	}
	return all, nil
}

func groupAggregates(n *operator.Node) (*aggfunc.List, error) {
	in := n.In[0]
	ctx := aggfunc.Context{Changelog: in.Changelog, Timed: in.Timed, Bounded: n.Spec.Bounded}
	return aggfunc.NewList(n.Spec.Aggregate.Aggs, in.Columns, ctx)
}

// Open implements operator.Kind.
func (Kind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	return newHashAggregate(n, lane)
}

// View implements operator.Kind.
func (Kind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	s, err := operator.NewStoredTable(t)
	if err != nil {
		return nil, err
	}
	switch {
	case n.Aggregate == nil:
	case t.Kind == aggfunc.GroupsTable:
		return viewGroups(s, n.Aggregate.Aggs)
	case t.Kind == aggfunc.RankedTable || t.Kind == aggfunc.DistinctTable:
		return aggfunc.ViewValues(s)
	}
	return nil, operator.UnknownTable(n, t)
}

// Features implements operator.Optimizable.
func (Kind) Features(n *operator.Node) operator.Features {
	return aggfunc.Features(n.Spec.Aggregate.Aggs, n.In[0].Columns)
}

// CanScan implements operator.Scannable.
func (Kind) CanScan(n *plan.Node) bool { return !n.Bounded }

// UsesEventTime implements operator.TimeDependent.
func (Kind) UsesEventTime(n *operator.Node) bool {
	aggs, err := groupAggregates(n)
	return err != nil || aggs.UsesEventTime()
}

// Positions implements operator.Positional.
func (Kind) Positions(n *operator.Node) (uses, forwards bool) {
	return aggfunc.UsesPositions(n.Spec.Aggregate.Aggs, n.In[0]), false
}
