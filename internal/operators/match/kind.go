package match

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Kind is the operator.Kind for row patterns.
type Kind struct{}

// The kinds of table that the manifest records, and the suffixes of their names.
const (
	allRowsTable  = "match"
	openRowsTable = "match-open"
	keysTable     = "match-keys"
	marksTable    = "match-marks"

	keysPart  = "keys"
	marksPart = "marks"
)

// Bind implements Kind.
func (Kind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	rows := in[0]
	reads := slices.Concat(rows.Key, n.Match.Reads())
	p, err := newProgram(n.Match, rows, nil)
	if err := errors.Join(err, rows.Firings.CheckDoubleCounting(reads)); err != nil {
		return operator.RowType{}, err
	}
	out := operator.RowType{Columns: schemaOf(p.results), Reads: [][]string{reads}}
	out.Changelog = !p.streams
	p.bindRetention(n, rows, &out)
	if p.streams {
		out.LateRows = &rows
	}
	if !p.streams || p.within == 0 {
		out.Partitioning = operator.PartitionedBy(rows.Key)
		return out, nil
	}
	// A result has the time of a row of its match, which is decided at most WITHIN after its first row.
	out.Timed, out.Delay = true, p.within
	for _, m := range p.Measures {
		if m.IsOfLastRow() && slices.Contains(rows.Time, m.Column) {
			out.Time = append(out.Time, m.Name)
		}
		if c, ok := rows.EventTime.Columns[m.Column]; ok && m.IsOfLastRow() {
			out.EventTime = out.EventTime.With(m.Name, c)
		}
	}
	return out, nil
}

// bindRetention describes the state of a node.
func (p *program) bindRetention(n *plan.Node, in operator.RowType, out *operator.RowType) {
	switch {
	case !p.streams:
		out.KeepByKey(n, in, in.Retention("all rows"))
	case p.within == 0:
		out.KeepByKey(n, in, in.Retention("the rows of unfinished matches (WITHIN would limit them)"))
	case p.behind > 0 && !in.OneKey:
		out.KeepByKey(n, in, in.Retention("the last rows of each key for prev"))
	case p.numbered && !in.OneKey:
		out.KeepByKey(n, in, plan.Retention{Rows: "the number of matches of each key", Bound: in.Size()})
	default:
		kept := in.Retention("the rows of unfinished matches, until WITHIN has passed")
		kept.Bound = plan.BoundedByTime
		out.Keeps = []plan.Retention{kept}
	}
}

// Tables implements Kind.
func (Kind) Tables(n *operator.Node) ([]*pb.Table, error) {
	p, err := newProgram(n.Spec.Match, n.In[0], nil)
	if err != nil {
		return nil, err
	}
	spec, err := json.Marshal(n.Spec.Match)
	if err != nil {
		return nil, fmt.Errorf("encode the pattern: %w", err)
	}
	rows := operator.TableOf(n, allRowsTable, "", "rows")
	rows.Columns = append(operator.ColumnsOf(rowstore.SortedColumns()),
		rowstore.NewColumnar(p.in.Columns.Fields(), rowstore.SortedFields).Columns()...)
	// All columns break ties, so no change of them leaves the results and the positions valid.
	rows.Terms = []*pb.Term{
		{Name: "input", Value: p.in.String()},
		{Name: "pattern's digest", Value: fmt.Sprintf("%.8x", sha256.Sum256(spec))},
	}
	if !p.streams {
		marks := operator.TableOf(n, marksTable, marksPart, "positions")
		marks.Evolution, marks.Needs = pb.Evolution_FREE, rows.Name
		marks.Columns = operator.ColumnsOf(p.withMatches(markFields()))
		return []*pb.Table{rows, marks}, nil
	}
	rows.Kind = openRowsTable
	keys := operator.TableOf(n, keysTable, keysPart, "positions")
	keys.Evolution, keys.Needs = pb.Evolution_FREE, rows.Name
	keys.Columns = operator.ColumnsOf(p.withMatches(counterFields()))
	due := operator.TableOf(n, operator.TimersTable, operator.EventTimers, "timers")
	due.Timers, due.Needs = []*pb.Timer{{Name: "due"}}, rows.Name
	return []*pb.Table{rows, keys, due}, nil
}

// Open implements Kind.
func (Kind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	p, err := newProgram(n.Spec.Match, n.In[0], lane.Limit)
	if err != nil {
		return nil, err
	}
	m, err := newMatcher(p, n, lane.Store.Keys())
	if err != nil {
		return nil, err
	}
	if p.ByArrival {
		return newArriving(m, n.Spec.Name, lane), nil
	}
	if p.streams {
		return newStreaming(m, n.Spec.Name, lane), nil
	}
	return newUpdating(m, n.Spec, lane.Store), nil
}

// View implements Kind.
func (Kind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	column := func(fields []arrow.Field, i int) *operator.View {
		rows := operator.ValueRows{Cols: []int{i}, TTLs: []operator.TTLView{{Col: -1}}}
		return &operator.View{Values: fields[i : i+1], Rows: rows}
	}
	switch t.Kind {
	case allRowsTable, openRowsTable:
		return rowstore.ViewRows(t, rowstore.SortedFields, false)
	case marksTable:
		return column(markFields(), markPending), nil
	case keysTable:
		return column(counterFields(), receivedCounter), nil
	case operator.TimersTable:
		return (&operator.StoredTable{Table: t}).ViewTimers(), nil
	}
	return nil, operator.UnknownTable(n, t)
}

// UsesEventTime implements operator.TimeDependent.
func (Kind) UsesEventTime(n *operator.Node) bool {
	p, err := newProgram(n.Spec.Match, n.In[0], nil)
	return err != nil || (!p.ByArrival && (p.streams || p.within > 0 || p.By == nil))
}
