package process

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// Kind runs a process function.
type Kind struct{}

// Bind implements Kind. It also records the state that the function declares in the node.
func (Kind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	rows := in[0]
	if n.Process.Call != nil {
		return bindCall(n.Process, rows)
	}
	f, ok := n.Impl.(udf.ProcessFunc)
	if !ok {
		return operator.RowType{}, errors.New("it has no function")
	}
	if err := rows.AppendOnly(); err != nil {
		return operator.RowType{}, err
	}
	columns, state, err := f.Bind(rows.Columns, rows.Key)
	if err != nil {
		return operator.RowType{}, err
	}
	var bad []error
	for _, d := range state {
		if d.TTL > 0 && d.Clock == plan.ByEventTime && !rows.Timed {
			bad = append(bad, fmt.Errorf("the TTL of %q is measured in event time, but the stream has none: "+
				operator.EventTimeHint+", or give the state the option TTLClock(ByProcessingTime)", d.Name))
		}
	}
	// Tables and View read the declarations from the node, without calling the function.
	n.Process.State = state
	reads, err := f.Columns(rows.Columns)
	if err != nil {
		bad = append(bad, err)
	}
	out := operator.RowType{
		Columns: columns,
		Timed:   rows.Timed,
		Reads:   [][]string{append(reads, rows.Key...)},
	}
	for _, d := range state {
		if d.Kind != plan.TimerState {
			out.Keeps = append(out.Keeps, retentionOf(d, rows))
		}
	}
	// This comes last, because the reorder buffer needs both the state names and the columns read.
	if n.Process.InTimeOrder {
		out.LateRows = &rows
		bad = append(bad, bindTimeOrder(n.Process, rows, out.Reads[0]))
	}
	return out, errors.Join(bad...)
}

func retentionOf(d plan.StateDecl, in operator.RowType) plan.Retention {
	name := fmt.Sprintf("the %s %q", d.Kind, d.Name)
	if d.TTL > 0 {
		return plan.Retention{Rows: name + " for " + operator.DescribeTTL(d.TTL), Bound: plan.BoundedByTime}
	}
	return plan.Retention{Rows: name, Bound: in.Size(), Note: "the function may clear it"}
}

// bindTimeOrder records the columns that the reorder buffer stores: the key and the columns that
// the function reads.
func bindTimeOrder(p *plan.ProcessSpec, rows operator.RowType, reads []string) error {
	if !rows.Timed {
		return errors.New("InTimeOrder needs an event time: " + operator.EventTimeHint)
	}
	for _, d := range p.State {
		if d.Name == waitingTable && (d.Kind == plan.MapState || d.Kind == plan.ListState) {
			return fmt.Errorf("with InTimeOrder, the name of the %s %q is reserved: choose another", d.Kind, d.Name)
		}
	}
	p.Waiting = nil
	for _, f := range rows.Columns.Fields() {
		if slices.Contains(reads, f.Name) {
			p.Waiting = append(p.Waiting, plan.Column{Name: f.Name, Type: types.ArrowName(f.Type)})
		}
	}
	return nil
}

// Tables implements Kind.
func (Kind) Tables(n *operator.Node) ([]*pb.Table, error) {
	// All value handles share one table. Each map or list has its own.
	values := operator.TableOf(n, operator.ValuesTable, "", "values")
	values.Evolution = pb.Evolution_FREE
	var tables []*pb.Table
	var timers []*pb.Timer
	clocks := map[plan.TimeDomain]bool{}
	for _, d := range n.Spec.Process.State {
		switch d.Kind {
		case plan.TimerState:
			timers = append(timers, &pb.Timer{Name: d.Name, ProcessingTime: d.Domain == plan.ByProcessingTime})
			clocks[d.Domain] = true
		case plan.MapState, plan.ListState:
			t := operator.TableOf(n, operator.EntriesTable, d.Name, string(d.Kind)+" "+d.Name)
			t.Terms = operator.EntryTerms(d)
			t.Columns = operator.ValueColumns(d, arrow.Field{Name: "value", Type: d.Value}, "")
			tables = append(tables, t)
		default:
			value := arrow.Field{Name: d.Name, Type: d.Value, Nullable: true}
			values.Columns = append(values.Columns, operator.ValueColumns(d, value, d.Name+".")...)
		}
	}
	// A timer's ID is its index among all declared timers, so both timer tables list all of them.
	if clocks[plan.ByEventTime] {
		t := operator.TableOf(n, operator.TimersTable, operator.EventTimers, "timers of event time")
		t.Timers = timers
		tables = append(tables, t)
	}
	if clocks[plan.ByProcessingTime] {
		t := operator.TableOf(n, operator.TimersTable, operator.ClockTimers, "timers of processing time")
		t.Timers = timers
		tables = append(tables, t)
	}
	if len(values.Columns) > 0 {
		tables = append(tables, values)
	}
	if n.Spec.Process.InTimeOrder {
		t := operator.TableOf(n, waitingTable, waitingTable, "waiting rows")
		// waitingSchema is the same for all inputs. The terms let an edit detect changed
		// columns.
		for _, c := range n.Spec.Process.Waiting {
			t.Terms = append(t.Terms, &pb.Term{Name: "column " + c.Name, Value: c.Type})
		}
		t.Columns = operator.ColumnsOf(waitingSchema)
		tables = append(tables, t)
	}
	return tables, nil
}

// Open implements Kind.
func (Kind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	cfg := Config{
		Name:      n.Spec.Name,
		In:        n.In[0].Columns,
		Out:       n.Out.Columns,
		KeyFields: n.In[0].KeyFields(),
		Now:       lane.Now,
		Closed:    lane.Closed,
		Latest:    lane.Latest,
	}
	if n.Spec.Process.InTimeOrder {
		var fields []arrow.Field
		cfg.Positioned, cfg.NumbersRows = n.Positioned, n.NumbersRows
		for _, c := range n.Spec.Process.Waiting {
			fields = append(fields, cfg.In.Field(cfg.In.FieldIndices(c.Name)[0]))
		}
		cfg.Buffered = arrow.NewSchema(fields, nil)
	}
	if n.Spec.Process.Call != nil {
		return newBatched(cfg, n, lane)
	}
	return New(cfg, n.Spec.Impl.(udf.ProcessFunc), lane.Store)
}

// View implements Kind.
func (Kind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	s, err := operator.NewStoredTable(t)
	if err != nil {
		return nil, err
	}
	if n.Process != nil {
		switch t.Kind {
		case operator.ValuesTable:
			return viewValues(s, n.Process.State)
		case operator.EntriesTable:
			return viewEntries(s, n.Process.State)
		case operator.TimersTable:
			return s.ViewTimers(), nil
		case waitingTable:
			return viewWaiting(n.Process.Waiting, t)
		}
	}
	return nil, operator.UnknownTable(n, t)
}

// Positions implements operator.Positional. If the function reads only the key and the event time, rows that tie
// are identical.
func (Kind) Positions(n *operator.Node) (uses, forwards bool) {
	for _, c := range n.Spec.Process.Waiting {
		if !slices.Contains(n.In[0].Key, c.Name) && !slices.Contains(n.In[0].Time, c.Name) {
			return true, false
		}
	}
	return false, false
}

// UsesEventTime implements operator.TimeDependent.
func (Kind) UsesEventTime(n *operator.Node) bool {
	p := n.Spec.Process
	return p.Call == nil || (p.InTimeOrder && p.Call.SortsBy == "")
}
