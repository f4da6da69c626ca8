package window

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// Kind is the operator kind for tumbling, hopping and cumulating windows.
type Kind struct{}

// Bind implements operator.Kind. The output columns are the key, the window bounds, the aggregates
// and, if lateness is allowed, the firing number.
func (Kind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	rows := in[0]
	if !rows.Timed && n.Window.Kind != plan.ClockWindow {
		return operator.RowType{}, errors.New("windows need an event time: " + operator.EventTimeHint)
	}
	if err := rows.AppendOnly(); err != nil {
		return operator.RowType{}, fmt.Errorf(
			"%w. To group changing rows by time, remove the window and add a column such as "+
				"date_trunc('hour', COLUMN) to the key", err)
	}
	results, reads, err := aggfunc.ResultFields(n.Window.Aggs, rows)
	for _, a := range n.Window.Aggs {
		if f, ok := a.Impl.(udf.AggregateFunc); ok && n.Window.Kind == plan.SessionWindow && !f.Merges() {
			err = errors.Join(err, fmt.Errorf("aggregate %q: sessions can merge: set Aggregator.Merge", a.Name))
		}
	}
	err = errors.Join(err, rows.Firings.CheckDoubleCounting(append(reads, rows.Key...)))
	fields := slices.Concat(rows.KeyFields(), boundsFields(), results)
	if n.Window.Lateness > 0 {
		fields = append(fields, arrow.Field{Name: "pane", Type: arrow.PrimitiveTypes.Int64})
	}
	return operator.RowType{
		Columns:  arrow.NewSchema(fields, nil),
		Timed:    n.Window.Kind != plan.ClockWindow,
		Traits:   windowTraits(n, rows),
		Reads:    [][]string{append(reads, rows.Key...)},
		LateRows: &rows,
		Keeps:    []plan.Retention{retention(n.Window, rows)},
	}, errors.Join(err, aggfunc.CheckUniqueNames(fields))
}

// windowTraits returns the traits of the output. With allowed lateness, a window can fire
// repeatedly and behind the watermark, so the output has neither a unique key nor time keys.
func windowTraits(n *plan.Node, in operator.RowType) (t operator.Traits) {
	w, key := n.Window, in.Key
	if w.Lateness > 0 {
		t.Firings = operator.Firings{Window: n.Name, Columns: []string{"pane"}}
		return t
	}
	switch w.Kind {
	case plan.CountWindow: // two windows of a key may have the same bounds
		return t
	case plan.ClockWindow:
	case plan.TumblingWindow, plan.HoppingWindow:
		t.TimeKeys = []string{"window_end", "window_start"}
	default:
		t.TimeKeys = []string{"window_end"}
	}
	ofKey := in.EventTime.Rename(func(column string) []string {
		if slices.Contains(key, column) {
			return []string{column}
		}
		return nil
	})
	t.EventTime = eventtime.OfResults(*w, ofKey, "window_start", "window_end")
	if w.Early { // an operator that finds TimeKeys would wait for the watermark
		t.Changelog, t.EventTime.Settles, t.TimeKeys = true, true, nil
	}
	t.Unique = append(t.Unique, append(slices.Clone(key), "window_end"))
	if w.Kind != plan.CumulatingWindow {
		t.Unique = append(t.Unique, append(slices.Clone(key), "window_start"))
	}
	return t
}

func retention(w *plan.WindowSpec, in operator.RowType) plan.Retention {
	if w.Kind == plan.CountWindow {
		return plan.Retention{Rows: "the incomplete window of each key", Bound: in.Size()}
	}
	return plan.Retention{Rows: "one result for each key and window, until the window closes", Bound: plan.BoundedByTime}
}

// Tables implements operator.Kind.
func (Kind) Tables(n *operator.Node) ([]*pb.Table, error) {
	w := n.Spec.Window
	var extra []arrow.Field
	if w.Lateness > 0 {
		extra = append(extra, firingColumn)
	}
	t, values, err := windowTable(n, "window", "windows", extra)
	t.Terms = operator.WindowTerms(w)
	if w.Kind == plan.CumulatingWindow {
		t.Terms = append(t.Terms, &pb.Term{Name: "kind", Value: string(w.Kind)})
	}
	return append([]*pb.Table{t}, values...), err
}

// windowTable describes a table of accumulators followed by extra columns, which is never nil, and
// the tables of their moved values.
func windowTable(n *operator.Node, kind, label string, extra []arrow.Field) (*pb.Table, []*pb.Table, error) {
	t, in := operator.TableOf(n, kind, "", label), n.In[0]
	aggs, err := aggfunc.NewList(n.Spec.Window.Aggs, in.Columns, aggfunc.Context{InWindow: true, Timed: in.Timed})
	if err != nil {
		return t, nil, err
	}
	t.Evolution, t.Columns = pb.Evolution_AGGREGATES, append(aggs.Columns(), operator.ColumnsOf(extra)...)
	for _, c := range t.Columns {
		if c.Name == firingColumn.Name {
			c.Role = pb.Role_FIRING
		}
	}
	var values []*pb.Table
	for _, v := range aggs.WindowValueTables() {
		values = append(values, v.Describe(n, t))
	}
	return t, values, nil
}

// Open implements operator.Kind.
func (Kind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	return New(windowConfig(n), lane)
}

func windowConfig(n *operator.Node) Config {
	return Config{
		Name:      n.Spec.Name,
		Spec:      *n.Spec.Window,
		In:        n.In[0].Columns,
		Out:       n.Out.Columns,
		KeyFields: n.In[0].KeyFields(),
		Timed:     n.In[0].Timed,
		Limit:     n.Limit,
		Unsliced:  !n.Enabled.Has(operator.SliceWindows),
	}
}

// View implements operator.Kind.
func (Kind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	s, err := operator.NewStoredTable(t)
	if err != nil {
		return nil, err
	}
	switch {
	case n.Window == nil:
	case t.Kind == "window":
		return viewWindows(s, n.Window)
	case t.Kind == aggfunc.WindowValuesTable:
		return viewValues(s, n.Window)
	}
	return nil, operator.UnknownTable(n, t)
}

// Features implements operator.Optimizable.
func (Kind) Features(n *operator.Node) operator.Features {
	w := n.Spec.Window
	f := aggfunc.Features(w.Aggs, n.In[0].Columns)
	if aggs, err := aggfunc.NewList(w.Aggs, n.In[0].Columns, aggfunc.InWindows); err == nil && canSlice(*w, aggs) {
		f |= operator.SliceWindows
	}
	return f
}

// UsesEventTime implements operator.TimeDependent.
func (Kind) UsesEventTime(*operator.Node) bool { return true }

// Positions implements operator.Positional.
func (Kind) Positions(n *operator.Node) (uses, forwards bool) {
	return aggfunc.UsesPositions(n.Spec.Window.Aggs, n.In[0]), false
}
