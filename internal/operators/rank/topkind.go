package rank

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// TopKind is the operator.Kind for top-N and deduplication.
type TopKind struct{}

// Bind implements Kind.
func (TopKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	spec, rows := n.Top, in[0]
	out := operator.RowType{Columns: rows.Columns, Passes: true}
	out.Traits = operator.Traits{Partitioning: operator.PartitionedBy(rows.Key), Unique: rows.Unique}
	// The key and sort columns must survive column pruning even if nothing downstream reads them.
	reads := slices.Clone(rows.Key)
	var errs []error
	for _, o := range spec.By {
		f, err := rows.Field(o.Column)
		if err == nil {
			err = operator.CheckOrderable(f)
		}
		errs, reads = append(errs, err), append(reads, o.Column)
	}
	// All results get the same row of an id, so its validity must not depend on the columns in use.
	for _, f := range rows.Columns.Fields() {
		if spec.OfIDs && batch.Supported(f.Type) {
			reads = append(reads, f.Name)
		}
	}
	out.Reads = [][]string{reads}
	// Derive the unique keys of the output, which sinks and joins rely on.
	if spec.Rank != "" {
		if _, taken := rows.Columns.FieldsByName(spec.Rank); taken {
			errs = append(errs, fmt.Errorf("column %q already exists: choose another name for the rank", spec.Rank))
		}
		rank := arrow.Field{Name: spec.Rank, Type: types.Int64}
		out.Columns = arrow.NewSchema(append(rows.Columns.Fields(), rank), nil)
		if !spec.Ties {
			out.Unique = append(slices.Clone(out.Unique), append(slices.Clone(rows.Key), spec.Rank))
		}
	}
	if spec.N == 1 && !spec.Ties && spec.Within == 0 && !spec.OfIDs {
		out.Unique = append(slices.Clone(out.Unique), rows.Key)
	}
	// Only the strategies that wait for the watermark produce append-only, timed output.
	switch chosen := strategyOf(spec, rows); {
	case chosen == keepFirstStrategy || chosen == windowStrategy:
		out.Timed, out.TimeKeys = rows.Timed, rows.TimeKeys
		out.Time, out.ProcTime, out.EventTime = rows.Time, rows.ProcTime, rows.EventTime
	default:
		out.Changelog = true
	}
	bindRetention(n, rows, &out)
	if strategyOf(spec, rows) != keepFirstStrategy {
		errs = append(errs, rows.Firings.CheckDoubleCounting(reads))
	}
	ordersByTime := spec.Latest || (spec.By == nil && strategyOf(spec, rows) != keepFirstStrategy)
	if !rows.Timed && ordersByTime {
		errs = append(errs, errors.New("the first or latest row depends on the event time, but the input has none: "+
			operator.EventTimeHint+", or choose the order with Asc or Desc in a Top"))
	}
	if spec.Within > 0 {
		if err := rows.AppendOnly(); err != nil {
			errs = append(errs, err)
		}
		if !rows.Timed {
			errs = append(errs, errors.New("a time limit needs an event time: "+operator.EventTimeHint))
		}
	}
	return out, errors.Join(errs...)
}

// bindRetention describes the state of a node, and the effect of its TTL on the output.
func bindRetention(n *plan.Node, in operator.RowType, out *operator.RowType) {
	spec, chosen := n.Top, strategyOf(n.Top, in)
	kept := in.Retention(fmt.Sprintf("the first %d rows of each key", spec.N))
	switch {
	case chosen == windowStrategy || spec.Within > 0:
		kept.Rows, kept.Bound = "rows until the watermark has passed them", plan.BoundedByTime
		out.Keeps = []plan.Retention{kept}
		return
	case chosen == keepFirstStrategy:
		kept.Rows, kept.Note = "each key that it has seen", ""
	case in.Changelog:
		kept.Rows = "all rows, because input rows may be retracted"
	case spec.Dense:
		kept.Rows = fmt.Sprintf("the rows with the first %d values of each key", spec.N)
	case spec.N == 1 && !spec.Ties:
		kept.Rows = "one row for each key"
	}
	if in.OneKey && !spec.Ties {
		out.Extent = plan.BoundedByEnd
		if !in.Changelog {
			kept.Bound = plan.BoundedByEnd
		}
	}
	out.KeepByKey(n, in, kept)
	if !n.KeysReturn || spec.OfIDs {
		return
	}
	out.Forgets = n.Clause()
	if spec.N == 1 && !spec.Ties {
		out.UpsertKey = in.Key
	}
	if !out.Changelog {
		out.Unique = in.Unique
	}
}

// Tables implements Kind.
func (TopKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	spec, chosen := n.Spec.Top, strategyOf(n.Spec.Top, n.In[0])
	if chosen == keepFirstStrategy {
		return firstTables(n), nil
	}
	t := operator.TableOf(n, string(chosen), "", "rows")
	var before []arrow.Field
	switch chosen {
	case topOneStrategy:
		before = []arrow.Field{operator.TimeColumn}
	case keepLastStrategy:
		before = []arrow.Field{operator.RunColumn, operator.TimeColumn}
	default:
		before = rowstore.SortedColumns()
		t.Terms = []*pb.Term{SortedOrder(spec, n.In[0]).Term()}
	}
	t.Columns = tableColumns(n, before...)
	if n.In[0].Changelog {
		t.Terms = append(t.Terms, &pb.Term{Name: "input", Value: "changelog"}) // all rows are stored, for any N
		return []*pb.Table{t}, nil
	}
	// Rows outside the result were discarded, so the state is valid only for the same order and
	// limit.
	order := ""
	for _, o := range spec.By {
		order += o.Column
		if o.Descending {
			order += " desc"
		}
		if o.NullsFirst {
			order += " nulls first"
		}
		order += ", "
	}
	order += "time"
	if spec.Latest {
		order += " desc"
	}
	ties := fmt.Sprint(spec.Ties)
	if spec.Dense {
		ties = "dense"
	}
	t.Terms = append(t.Terms, []*pb.Term{
		{Name: "order", Value: order},
		{Name: "rows", Value: fmt.Sprint(spec.N)},
		{Name: "ties", Value: ties},
		{Name: "within", Value: spec.Within.String()},
	}...)
	return []*pb.Table{t}, nil
}

// Open implements Kind.
func (TopKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	switch strategyOf(n.Spec.Top, n.In[0]) {
	case keepFirstStrategy:
		return newKeepFirst(n, lane), nil
	case topOneStrategy:
		return newTopOne(n, lane), nil
	case keepLastStrategy:
		return newKeepLast(n, lane), nil
	case windowStrategy:
		return newWindowTop(n, lane), nil
	}
	if n.Spec.Top.Ties {
		return newTiedTop(n, lane), nil
	}
	return newUpdatingTop(n, lane), nil
}

// View implements Kind.
func (TopKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	switch strategy(t.Kind) {
	case topOneStrategy:
		return rowstore.ViewRows(t, 1, false)
	case generalStrategy:
		return rowstore.ViewRows(t, 2, false)
	case windowStrategy, keepLastStrategy:
		return rowstore.ViewRows(t, 2, true)
	case keepFirstStrategy:
		return rowstore.ViewLast(t)
	case waitingPart:
		return rowstore.ViewRows(t, 1, true)
	}
	return nil, operator.UnknownTable(n, t)
}

// Features implements operator.Optimizable.
func (TopKind) Features(n *operator.Node) operator.Features {
	switch chosen := strategyOf(n.Spec.Top, n.In[0]); {
	case chosen == keepFirstStrategy:
		return 0
	case chosen == keepLastStrategy || n.In[0].Changelog: // a retraction may promote any row
		return operator.ConsumesDictionaries
	case n.Spec.Top.Ties && chosen == generalStrategy: // tiedTop has no abbreviated keys
		return operator.ConsumesDictionaries
	}
	return operator.ConsumesDictionaries | operator.Prefilters
}

// Positions implements operator.Positional. Only deduplication by event time uses positions.
func (TopKind) Positions(n *operator.Node) (uses, forwards bool) {
	chosen := strategyOf(n.Spec.Top, n.In[0])
	uses = waitsForTime(n) && n.Spec.Top.By == nil && chosen != generalStrategy && chosen != windowStrategy
	return uses, chosen == keepFirstStrategy
}

// CanScan implements operator.Scannable.
func (TopKind) CanScan(n *plan.Node) bool { return n.Changelog && n.Top.Within == 0 }

// UsesEventTime implements operator.TimeDependent.
func (TopKind) UsesEventTime(n *operator.Node) bool {
	s := n.Spec.Top
	return (s.By == nil && !s.ByArrival) || s.Latest || s.Within > 0 || strategyOf(s, n.In[0]) == windowStrategy
}
