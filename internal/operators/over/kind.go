package over

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Kind is the operator.Kind for window functions.
type Kind struct{}

// The table kinds recorded in the manifest.
const (
	allRowsTable = "over"
	framesTable  = "frames"
	keysPart     = "keys" // also the suffix of the table's name
)

// Bind implements Kind. The results follow the columns of the input. It also sets AppendOnly in the
// node.
func (Kind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	rows, spec := in[0], n.Over
	w, err := newWindow(spec, rows)
	errs, fields, reads := []error{err}, rows.Columns.Fields(), slices.Clone(rows.Key)
	for _, a := range spec.Aggs {
		f, err := resultField(a, rows)
		errs, fields, reads = append(errs, err), append(fields, f), append(reads, a.Columns()...)
	}
	for _, o := range spec.By {
		reads = append(reads, o.Column)
	}
	errs = append(errs, rows.Firings.CheckDoubleCounting(reads), aggfunc.CheckUniqueNames(fields))
	if err := errors.Join(errs...); err != nil {
		return operator.RowType{}, err
	}
	out := operator.RowType{Columns: arrow.NewSchema(fields, nil), Reads: [][]string{reads}, Passes: true}
	out.Unique, out.Partitioning = slices.Clone(rows.Unique), operator.PartitionedBy(rows.Key)
	for _, a := range spec.Aggs {
		if a.Func == plan.RowNumberFunc && !n.KeysReturn { // a key that returns counts from 1 again
			out.Unique = append(out.Unique, append(slices.Clone(rows.Key), a.Name))
		}
	}
	spec.AppendOnly = w.streams()
	w.bindRetention(n, &out)
	if !spec.AppendOnly {
		out.Changelog = true
		return out, nil
	}
	if spec.ByArrival {
		out.ProcTime = rows.ProcTime
		return out, nil
	}
	out.Timed, out.LateRows = true, &rows
	out.Time, out.TimeKeys, out.TimeOrder, out.TimeField = rows.Time, rows.TimeKeys, rows.TimeOrder, rows.TimeField
	out.ProcTime = rows.ProcTime
	if out.Delay = w.delay(); out.Delay > 0 {
		out.Partitioning = nil
	}
	if out.Delay != base.EndOfTime { // otherwise the watermark stands still, and could close no group
		out.EventTime = rows.EventTime
	}
	return out, nil
}

// bindRetention describes the state of a node.
func (w *window) bindRetention(n *plan.Node, out *operator.RowType) {
	kept := w.in.Retention("all rows")
	switch {
	case !n.Over.AppendOnly, w.fromStart && !w.running:
		out.KeepByKey(n, w.in, kept)
	case w.keepsKeys() || w.delay() == base.EndOfTime:
		kept.Rows = "the last frame of each key"
		if w.in.OneKey && !w.accumulatorsGrow() {
			kept.Bound = min(kept.Bound, plan.BoundedByTime)
		}
		out.KeepByKey(n, w.in, kept)
	default:
		kept.Rows, kept.Bound = "rows until the watermark has passed their frames", plan.BoundedByTime
		out.Keeps = []plan.Retention{kept}
	}
}

// accumulatorsGrow reports whether a running aggregate may be as large as the rows that it has seen.
func (w *window) accumulatorsGrow() bool {
	g, err := newAggregates(w, false)
	return err == nil && g != nil && w.running && g.list.Grows()
}

func resultField(a plan.Agg, in operator.RowType) (arrow.Field, error) {
	out := arrow.Field{Name: a.Name, Type: types.Int64}
	switch {
	case isAggregate(a):
		in.Changelog = false // an aggregate that cannot remove rows is recomputed
		fields, _, err := aggfunc.ResultFields([]plan.Agg{a}, in)
		if err != nil {
			return out, err
		}
		return fields[0], nil
	case a.Func == plan.PercentRankFunc || a.Func == plan.CumeDistFunc:
		out.Type = types.Float64
	case a.Func == plan.NtileFunc:
		out.Type = types.Int32
	case a.Func.IsRanking(): // a count
	case a.Column == "":
		out.Type = arrow.FixedWidthTypes.Boolean
	default:
		f, err := in.Field(a.Column)
		out.Type, out.Nullable = f.Type, true
		return out, err
	}
	return out, nil
}

// Tables implements Kind.
func (Kind) Tables(n *operator.Node) ([]*pb.Table, error) {
	rows := operator.TableOf(n, allRowsTable, "", "rows")
	rows.Columns = append(operator.ColumnsOf(rowstore.SortedColumns()),
		rowstore.NewColumnar(n.In[0].Columns.Fields(), rowstore.SortedFields).Columns()...)
	w, err := newWindow(n.Spec.Over, n.In[0])
	if err != nil {
		return nil, err
	}
	g, err := newAggregates(w, false)
	if err != nil {
		return nil, err
	}
	if !w.AppendOnly { // all rows are stored, for any functions
		rows.Terms = []*pb.Term{rowstore.SortedOrder(w.in, w.By, false).Term()}
		schema := w.markSchema(g)
		if schema == nil {
			return []*pb.Table{rows}, nil
		}
		marks := operator.TableOf(n, MarksTable, MarksTable, "running results")
		marks.Columns, marks.Needs = operator.ColumnsOf(schema), rows.Name
		marks.Terms = []*pb.Term{rows.Terms[0], w.functionsTerm()}
		return []*pb.Table{rows, marks}, nil
	}
	keys := operator.TableOf(n, keysPart, keysPart, "frames")
	keys.Evolution, keys.Columns, keys.Terms = pb.Evolution_AGGREGATES, operator.ColumnsOf(counterFields()), w.terms()
	if g != nil && w.running {
		keys.Columns = append(keys.Columns, g.list.Columns()...)
	}
	timers := operator.TableOf(n, operator.TimersTable, operator.EventTimers, "timers")
	timers.Timers = []*pb.Timer{{Name: "due"}}
	rows.Kind, rows.Needs, timers.Needs = framesTable, keys.Name, keys.Name
	return []*pb.Table{keys, rows, timers}, nil
}

// terms describes everything that determines which rows the streaming operator has kept. The row
// type is included, because the counters are meaningless without the rows.
func (w *window) terms() []*pb.Term {
	frame := "unused"
	if w.ranged {
		frame = fmt.Sprintf("the range from %s to %s", w.start, w.end)
	} else if w.framed {
		frame = fmt.Sprintf("the rows from %s to %s", w.start, w.end)
	}
	if w.exclude != "" {
		frame += " without the " + string(w.exclude)
	}
	order := ""
	for _, o := range w.By {
		order += fmt.Sprintf("%s (descending %t, nulls first %t), ", o.Column, o.Descending, o.NullsFirst)
	}
	return []*pb.Term{
		{Name: "row type", Value: w.in.String()},
		{Name: "order", Value: order + "time"},
		{Name: "frame", Value: frame},
		{Name: "number of preceding rows", Value: fmt.Sprint(w.behind)},
		{Name: "number of following rows", Value: fmt.Sprint(w.ahead)},
		{Name: "number of first rows", Value: fmt.Sprint(w.head)},
		{Name: "lookahead", Value: w.Lookahead.String()},
		{Name: "use of row numbers", Value: fmt.Sprint(w.keepsKeys())},
		{Name: "use of ranks", Value: fmt.Sprint(w.ranked)},
	}
}

// functionsTerm identifies the functions and the frame whose results the marks summarize.
func (w *window) functionsTerm() *pb.Term {
	aggs, names := slices.Clone(w.Aggs), plan.StateNames(w.Aggs)
	for k := range aggs {
		aggs[k].Name, aggs[k].State, aggs[k].Partial = "", names[k], false
	}
	text, _ := json.Marshal([]any{aggs, w.Frame, w.in.String()}) // plans are always valid JSON
	return &pb.Term{Name: "functions' digest", Value: fmt.Sprintf("%.8x", sha256.Sum256(text))}
}

// keepsKeys reports whether the streaming operator keeps some state of idle keys.
func (w *window) keepsKeys() bool { return w.fromStart || w.numbered || w.behind > 0 }

// Open implements Kind.
func (Kind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	w, err := newWindow(n.Spec.Over, n.In[0])
	if err != nil {
		return nil, err
	}
	e, err := newEvaluator(newTable(w, lane.Store.Keys(), n.Positioned), n, lane.Store)
	if err != nil {
		return nil, err
	}
	for _, g := range e.aggregates {
		g.list.LimitFilters(lane.Limit)
	}
	if w.ByArrival {
		return newArriving(e, n.Spec.Name, lane), nil
	}
	if w.AppendOnly {
		return newStreaming(e, n.Spec.Name, lane), nil
	}
	return newUpdating(e, n.Spec.Name), nil
}

// View implements Kind.
func (Kind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	switch t.Kind {
	case allRowsTable, framesTable:
		return rowstore.ViewRows(t, rowstore.SortedFields, false)
	case MarksTable: // shows how many there are; their accumulators are not results
		return &operator.View{Values: []arrow.Field{{Name: "marks", Type: types.Int64}},
			Rows: operator.ValueRows{Cols: []int{0}, TTLs: []operator.TTLView{{Col: -1}}}}, nil
	case operator.TimersTable:
		return (&operator.StoredTable{Table: t}).ViewTimers(), nil
	case keysPart:
		rows := operator.ValueRows{
			Cols: []int{receivedCounter, emittedCounter},
			TTLs: []operator.TTLView{{Col: -1}, {Col: -1}},
		}
		return &operator.View{Values: counterFields()[:len(rows.Cols)], Rows: rows}, nil
	}
	return nil, operator.UnknownTable(n, t)
}

// Features implements operator.Optimizable.
func (Kind) Features(n *operator.Node) operator.Features {
	if n.Spec.Over.AppendOnly { // late rows would pass dictionaries on
		return 0
	}
	return operator.ConsumesDictionaries
}

// Positions implements operator.Positional. The operator breaks its own ties by columns, the first of
// which may be a plan.ArrivalSpec.Position.
func (Kind) Positions(n *operator.Node) (uses, forwards bool) {
	return false, !n.Out.Changelog && !n.Spec.Over.ByArrival
}

// CanScan implements operator.Scannable.
func (Kind) CanScan(n *plan.Node) bool { return n.Changelog }

// UsesEventTime implements operator.TimeDependent.
func (Kind) UsesEventTime(n *operator.Node) bool {
	if n.Spec.Over.ByArrival {
		return false
	}
	w, err := newWindow(n.Spec.Over, n.In[0])
	if err != nil || w.AppendOnly || (w.By == nil && !w.isTotal()) {
		return true
	}
	return slices.ContainsFunc([]bool{false, true}, func(recomputed bool) bool {
		g, err := newAggregates(w, recomputed)
		return err != nil || (g != nil && g.list.UsesEventTime())
	})
}
