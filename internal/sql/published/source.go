package published

import (
	"context"
	"io"
	"iter"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/worker/inline"
	"github.com/sabot-stream/sabot/view"
)

// Table returns a view as a table. A scan under conditions on the view's key becomes a lookup. Any other
// scan reads an index if that saves rows. advise may be nil.
func Table(v *view.Materialized, advise Advisor) *algebra.Table {
	var narrow func(algebra.Demand) *algebra.Table
	narrow = func(d algebra.Demand) *algebra.Table {
		s := source{view: v, demand: d, advise: advise}.planned()
		t := s.table(s.estimateRows())
		if s.keys == nil {
			t.Narrow = narrow // a limit may follow
		}
		return t
	}
	return narrow(algebra.Demand{})
}

// planned returns the source with the keys or the index scan that meet its demand.
func (s source) planned() source {
	s.keys, s.scan = keysOf(s.demand.Conditions, s.passed, s.view.Key), nil
	if s.keys == nil {
		s.scan = chooseIndex(s.view, s.demand, s.passed)
	}
	return s
}

func (s source) estimateRows() int64 {
	switch {
	case s.keys != nil:
		return min(s.view.Rows, int64(s.keys[0].Len()))
	case s.scan != nil:
		return s.scan.estimateRows(s.view.Rows)
	}
	return s.view.Rows
}

// passedKeys has the values that joins need in some columns, each as a column of one row.
type passedKeys map[string][]arrow.Array

// rowsPerLookup is about how many rows a scan reads in the time that finding one key takes.
const rowsPerLookup = 16

// pass converts the argument of inline.Searchable. It omits a column if a scan would be faster.
func pass(v *view.Materialized, among map[string][]types.Value) passedKeys {
	passed := passedKeys{}
	for name, values := range among {
		if rowsPerLookup*int64(len(values)) > v.Rows {
			continue
		}
		passed[name] = columnsOf(values, v.Schema.Field(v.Schema.FieldIndices(name)[0]))
	}
	return passed
}

// columnsOf returns a column of one row for each value.
func columnsOf(values []types.Value, field arrow.Field) []arrow.Array {
	columns := make([]arrow.Array, len(values))
	for i, value := range values {
		columns[i] = columnOf(types.Element{Value: value}, field)
	}
	return columns
}

// Among implements inline.Searchable.
func (s source) Among(values map[string][]types.Value) connectors.Source {
	if !s.demand.UsesIndexes {
		return s
	}
	s.passed = pass(s.view, values)
	return s.planned()
}

// DescribeIndexScan says which part of an index a source of a query reads, or returns "" if it reads none.
func DescribeIndexScan(impl any) string {
	if s, ok := impl.(source); ok && s.scan != nil {
		return s.scan.String()
	}
	return ""
}

// PastTable returns an earlier version of a view as a table. Its scans charge the later changes to
// memory, which may be nil.
func PastTable(v *view.Materialized, past *view.Past, memory *inline.Budget) *algebra.Table {
	return source{view: v, past: past, memory: memory}.table(v.Rows)
}

// source reads a view in a query that runs once. It has no positions.
type source struct {
	view   *view.Materialized
	demand algebra.Demand
	passed passedKeys
	advise Advisor // may be nil

	keys []arrow.Array // nil: no lookup
	scan *indexScan    // nil: no index is read

	past   *view.Past // replaces the current rows; may be nil
	memory *inline.Budget
}

func (s source) table(rows int64) *algebra.Table {
	return &algebra.Table{
		Name:           s.view.Name,
		Schema:         s.view.Schema,
		TypeModifiers:  s.view.TypeModifiers,
		Collation:      s.view.Collation,
		JSONCollations: s.view.JSONCollations,
		Rows:           float64(max(1, rows)),
		WholeRows:      float64(s.view.Rows),
		Source:         algebra.ReadFrom(s),
	}
}

// Capabilities implements connectors.Source.
func (source) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Prunes: true}
}

// Describe implements connectors.Source.
func (s source) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	return s.view.Schema, []connectors.Split{{ID: connectors.SplitID(s.view.Name), Bounded: true}}, nil
}

// Open implements connectors.Source.
func (s source) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	columns := operator.RowType{Columns: req.Schema}.Names()
	batches := s.read(ctx, columns)
	r := &reader{schema: req.Schema, memory: s.memory}
	if s.past != nil {
		batches = s.past.Scan(ctx, r.hold, columns...)
	}
	r.next, r.stop = iter.Pull2(batches)
	return r, nil
}

// read returns the current rows.
func (s source) read(ctx context.Context, columns []string) iter.Seq2[arrow.RecordBatch, error] {
	for _, values := range s.passed {
		if len(values) == 0 && s.view.Building == "" { // Otherwise the read may have to fail.
			return func(func(arrow.RecordBatch, error) bool) {}
		}
	}
	switch {
	case s.keys != nil:
		return s.view.Lookup(ctx, s.keys, columns...)
	case s.scan != nil:
		return s.scan.read(ctx, columns)
	}
	return func(yield func(arrow.RecordBatch, error) bool) {
		s.adviseIndex()
		if err := admit(ctx, s.view.Rows); err != nil {
			yield(nil, err)
			return
		}
		s.view.Scan(ctx, columns...)(yield)
	}
}

type reader struct {
	schema *arrow.Schema // may lack fields of structs
	next   func() (arrow.RecordBatch, error, bool)
	stop   func()
	filter func(arrow.RecordBatch) (selection []int32, _ error) // may be nil
	memory *inline.Budget                                       // may be nil
	held   int64
	rows   int64 // so far
}

func (r *reader) hold(bytes int64) error { return r.memory.Resize(&r.held, bytes) }

func (r *reader) Read(ctx context.Context) (connectors.Chunk, error) {
	rows, err, more := r.next()
	if !more {
		return connectors.Chunk{}, io.EOF
	}
	if err == nil {
		err = ctx.Err()
	}
	if err == nil { // the size of a lookup or an index scan is not known in advance
		r.rows += rows.NumRows()
		err = admit(ctx, r.rows)
	}
	var selection []int32
	if err == nil && r.filter != nil {
		selection, err = r.filter(rows)
	}
	if err == nil {
		rows, err = batch.ProjectByName(rows, r.schema)
	}
	return connectors.Chunk{Rows: rows, Selection: selection}, err
}

func (r *reader) Close() error {
	r.stop()
	return r.hold(0)
}
