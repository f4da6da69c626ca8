package join

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Kind is the stream-to-stream equi-join.
type Kind struct{}

// Bind implements Kind.
func (Kind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	j, err := planJoin(n, in)
	if err != nil {
		return operator.RowType{}, err
	}
	out := operator.RowType{
		Columns: arrow.NewSchema(j.out.fields, nil),
		Timed:   in[0].Timed && (in[1].Timed || n.Join.Current),
		Traits:  j.traits(),
		Copies:  j.out.copies,
	}
	if out.Delay = j.delay(); out.Delay > 0 {
		out.Partitioning = nil
	}
	for i := range in {
		reads := slices.Concat(in[i].Key, j.uses[i], j.out.reads[i])
		if until := j.sides[i].expiry.until; until != "" {
			reads = append(reads, until)
		}
		out.Reads = append(out.Reads, reads)
		out.Keeps = append(out.Keeps, j.retention(i))
	}
	return out, nil
}

// traits derives the traits of the output from the inputs.
func (j *joinPlan) traits() operator.Traits {
	if j.spec.Current {
		return j.currentTraits()
	}
	in := j.names.in
	// An outer row that is emitted at once is retracted when its first match arrives.
	changes := in[0].Changelog || in[1].Changelog
	for i := range j.sides {
		changes = changes || (j.sides[i].outer && !j.defersOuter)
	}
	t := operator.Traits{Changelog: changes, EventTime: j.eventTime()}
	names := j.out.namesOf
	for i := range in {
		if j.isExistence() && i == 1 {
			break
		}
		of := in[i].Project(names(i))
		if t.Firings.Window == "" {
			t.Firings = of.Firings
		}
		// A side's unique keys survive if each of its rows has at most one match.
		if j.isExistence() || (in[1-i].IsUnique(in[1-i].Key) && !j.sides[1-i].outer) {
			t.Unique = append(t.Unique, of.Unique...)
		}
	}
	if j.spec.Window != nil {
		t.Unique = nil // a row may lie in several windows
	}
	// The output stays partitioned by the key if it has key columns that are never padded with
	// nulls.
	for k := range in[0].Key {
		var held []string
		for i := range in {
			if !j.names.optional[i] && !(j.isExistence() && i == 1) {
				held = append(held, names(i)(in[i].Key[k])...)
			}
		}
		if held == nil {
			t.Partitioning = nil
			break
		}
		t.Partitioning = append(t.Partitioning, held)
	}
	if j.names.bounds {
		for _, f := range j.out.exprs {
			if f.Op == plan.OpCol && (f.Column == startColumn || f.Column == endColumn) {
				t.TimeKeys = append(t.TimeKeys, f.Name)
			}
		}
	}
	return t
}

// Tables implements Kind.
func (Kind) Tables(n *operator.Node) ([]*pb.Table, error) {
	j, err := planJoin(n.Spec, n.In)
	if err != nil {
		return nil, err
	}
	t := j.tables(n)
	return []*pb.Table{t[0].Table, t[1].Table}, nil
}

// Open implements Kind.
func (Kind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	j, err := newJoin(n, lane)
	switch {
	case err != nil:
		return nil, err
	case j.spec.Current:
		return newCurrentJoin(j, lane.Store, n.Positioned), nil
	case j.build >= 0:
		return twoPhaseJoin{j}, nil
	case j.isDynamicFilter():
		return &dynamicFilter{join: j}, nil
	}
	return j, nil
}

// View implements Kind.
func (Kind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if !slices.Contains([]string{joinTableKind, timedJoinTable, ttlJoinTable}, t.Kind) || n.Join == nil {
		return nil, operator.UnknownTable(n, t)
	}
	own := 0
	for own < len(t.Columns) && slices.Contains([]string{countColumn, timeColumn, degreeColumn}, t.Columns[own].Name) {
		own++
	}
	rows, err := rowstore.FromColumns(t.Columns[own:], own)
	if err != nil {
		return nil, err
	}
	counted := own > 0 && t.Columns[0].Name == countColumn
	v := &operator.View{Rows: joinView{rows, t.Kind == timedJoinTable, t.Kind == ttlJoinTable, counted}}
	v.Values = append(v.Values, rows.Fields...)
	return v, nil
}

// joinView decodes a join's table for state queries.
type joinView struct {
	rows    *rowstore.Rows
	timed   bool // each suffix starts with the expiry time
	hasTTL  bool // the same, but the watermark may not be the clock of that time
	counted bool // the first column is the number of copies
}

// ExpiredBefore implements RowView.
func (w joinView) ExpiredBefore(at operator.Instant) base.Time {
	if !w.timed || at.Watermark == base.NoTime {
		return base.NoTime
	}
	return objstate.ExpiredAt(at.Watermark, 0) + 1
}

// Live implements RowView.
func (w joinView) Live(suffix []byte, _ *segment.Rows, _ int, at operator.Instant) bool {
	if isMarker(suffix, w.timed || w.hasTTL) {
		return false
	}
	return !w.timed || (len(suffix) >= 8 && objstate.SuffixTime(suffix) > objstate.ExpiredAt(at.Watermark, 0))
}

// Len implements operator.ListView.
func (w joinView) Len(rows *segment.Rows, i int) int {
	if !w.counted {
		return 1
	}
	return int(max(0, rows.Cols[0].Ints[i]))
}

// Show implements RowView.
func (w joinView) Show(b *batch.Builder, col int, _ []byte, rows *segment.Rows, i int, _ operator.Instant) error {
	for range w.Len(rows, i) {
		w.rows.AppendRow(b, col, rows.Cols, uint32(i))
	}
	return nil
}

// Suffix implements RowView. The view has no subkey.
func (joinView) Suffix(any) []byte { return nil }

// Features implements operator.Optimizable.
func (Kind) Features(n *operator.Node) operator.Features {
	j, _ := planJoin(n.Spec, n.In) // Bind has checked it
	f := operator.ConsumesDictionaries
	if j.canLog(0) || j.canLog(1) {
		f |= operator.IndexLazily
	}
	// A projection can fail for a row after a runtime filter has dropped other rows in its favor.
	if j.computesColumns() {
		return f
	}
	return f | operator.MaterializeLate
}

// UsesEventTime implements operator.TimeDependent.
func (Kind) UsesEventTime(n *operator.Node) bool {
	if s := n.Spec.Join; s.Window != nil || s.Within != nil || s.Keep > 0 {
		return true
	}
	j, err := planJoin(n.Spec, n.In) // its condition may bound the times too
	return err != nil || j.sides[0].expiry.ends() || j.sides[1].expiry.ends()
}

// Positions implements operator.Positional. Only a stream that looks up current rows determines the order
// of the results alone.
func (Kind) Positions(n *operator.Node) (uses, forwards bool) { return false, n.Spec.Join.Current }
