package rank

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/plan"
)

// TopKind keeps the first rows of each key in an order.
type TopKind struct{}

// Bind implements Kind.
func (TopKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	spec, rows := n.Top, in[0]
	out := operator.RowType{Columns: rows.Columns, Passes: true, Traits: operator.Traits{Partitioning: operator.PartitionedBy(rows.Key), Unique: rows.Unique}}
	reads := slices.Clone(rows.Key)
	var bad []error
	for _, o := range spec.By {
		if _, err := rows.Field(o.Column); err != nil {
			bad = append(bad, err)
		}
		reads = append(reads, o.Column)
	}
	out.Reads = [][]string{reads}
	if spec.Rank != "" {
		if _, taken := rows.Columns.FieldsByName(spec.Rank); taken {
			bad = append(bad, fmt.Errorf("there is a column %q already: choose another name for the rank", spec.Rank))
		}
		out.Columns = arrow.NewSchema(append(rows.Columns.Fields(), arrow.Field{Name: spec.Rank, Type: types.Int64}), nil)
		if !spec.Ties {
			out.Unique = append(slices.Clone(out.Unique), append(slices.Clone(rows.Key), spec.Rank))
		}
	}
	if spec.N == 1 && !spec.Ties && spec.Within == 0 {
		out.Unique = append(slices.Clone(out.Unique), rows.Key)
	}
	switch form := topFormOf(spec, rows); {
	case form == firstForm || form == datedForm:
		out.Timed, out.TimeKeys = rows.Timed, rows.TimeKeys
	default:
		out.Changelog = true
	}
	if topFormOf(spec, rows) != firstForm {
		bad = append(bad, rows.Firings.CountedOnce(reads))
	}
	if !rows.Timed && (spec.Latest || spec.By == nil && topFormOf(spec, rows) != firstForm) {
		bad = append(bad, errors.New("which row is first or latest depends on the event time, which these rows do not have: "+
			operator.EventTimeHint+", or choose the order, as in top: {n: 1, by: [COLUMN desc]}"))
	}
	if spec.Within > 0 {
		if err := rows.AppendOnly(); err != nil {
			bad = append(bad, err)
		}
		if !rows.Timed {
			bad = append(bad, errors.New("a time limit needs an event time: "+operator.EventTimeHint))
		}
	}
	return out, errors.Join(bad...)
}

// Tables implements Kind.
func (TopKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	spec, form := n.Spec.Top, topFormOf(n.Spec.Top, n.In[0])
	if form == firstForm {
		return firstTables(n), nil
	}
	t := operator.TableOf(n, string(form), "", "rows")
	var before []arrow.Field
	switch form {
	case bestForm:
		before = []arrow.Field{operator.TimeColumn}
	case lastForm:
		before = []arrow.Field{operator.RunColumn, operator.TimeColumn}
	default:
		before = []arrow.Field{operator.TimeColumn, operator.CopiesColumn}
	}
	t.Columns = append(operator.ColumnsOf(before), rowstore.NewColumnar(n.In[0].Columns.Fields(), len(before)).Columns()...)
	if n.In[0].Changelog {
		t.Terms = []*pb.Term{{Name: "input", Value: "changelog"}} // all rows are stored, whatever the order
		return []*pb.Table{t}, nil
	}
	order := ""
	for _, o := range spec.By {
		order += o.Column
		if o.Descending {
			order += " desc"
		}
		order += ", "
	}
	if order += "time"; spec.Latest {
		order += " desc"
	}
	t.Terms = []*pb.Term{
		{Name: "order", Value: order},
		{Name: "rows", Value: fmt.Sprint(spec.N)},
		{Name: "ties", Value: fmt.Sprint(spec.Ties)},
		{Name: "within", Value: spec.Within.String()},
	}
	return []*pb.Table{t}, nil
}

// Open implements Kind.
func (TopKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	form := topFormOf(n.Spec.Top, n.In[0])
	switch form {
	case firstForm:
		return newKeepFirst(n, lane), nil
	case bestForm:
		return newTopOne(n, lane), nil
	case lastForm:
		return newKeepLast(n, lane), nil
	}
	return newTop(n.Spec.Top, n, lane, form == datedForm), nil
}

// View implements Kind.
func (TopKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	switch topForm(t.Kind) {
	case bestForm:
		return rowstore.ViewRows(t, 1, false)
	case rankedForm:
		return rowstore.ViewRows(t, 2, false)
	case datedForm, lastForm:
		return rowstore.ViewRows(t, 2, true)
	case firstForm:
		return rowstore.ViewLast(t)
	case waitingPart:
		return rowstore.ViewRows(t, 1, true)
	}
	return nil, operator.UnknownTable(n, t)
}

func (TopKind) Retention(n *operator.Node) ([]string, error) {
	if !n.Out.Changelog {
		return nil, nil // its rows leave with their window
	}
	what := fmt.Sprintf("the first %d rows of each key", n.Spec.Top.N)
	if n.In[0].Changelog {
		what = "all rows, because those of its input may be retracted"
	}
	return []string{what + ", forever; " + operator.SizeOfRow(n.In[0].Columns.Fields())}, nil
}

// Features implements operator.Optimizable.
func (TopKind) Features(n *operator.Node) operator.Features {
	const dictionaries = operator.ConsumesDictionaries | operator.EmitDictionaries
	switch form := topFormOf(n.Spec.Top, n.In[0]); {
	case form == firstForm:
		return 0
	case form == lastForm || n.In[0].Changelog: // a retraction may promote any row
		return dictionaries
	}
	return dictionaries | operator.Prefilters
}
