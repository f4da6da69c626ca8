package published

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/view"
)

// Lookup is the table of a plan that runs repeatedly. It has selected rows of a view, and both may
// change between runs. It is not safe for concurrent use.
type Lookup struct {
	schema         *arrow.Schema
	key            []arrow.Field
	modifiers      map[string]int32
	jsonCollations map[string]string

	view      *view.Materialized
	selection Selection
	failed    bool
}

// Selection says which rows a Lookup has.
type Selection struct {
	Key []arrow.Array // from ExactKey; nil: the rows that satisfy the conditions

	Conditions  []plan.Expr
	Limit       kernel.Limit // for their evaluation
	UsesIndexes bool         // as in algebra.Demand
}

// NewLookup returns a lookup in views that have the columns and the key of v.
func NewLookup(v *view.Materialized) *Lookup {
	return &Lookup{schema: v.Schema, key: v.Key, modifiers: v.TypeModifiers, jsonCollations: v.JSONCollations}
}

// Table returns the lookup as a table.
func (l *Lookup) Table(name string) *algebra.Table {
	var narrow func(algebra.Demand) *algebra.Table
	narrow = func(d algebra.Demand) *algebra.Table {
		source := func(name string) []plan.Spec { return algebra.ReadFrom(&lookupSource{l, d})(name) }
		return &algebra.Table{Name: name, Schema: l.schema, Rows: 1, Source: source, Narrow: narrow,
			TypeModifiers: l.modifiers, JSONCollations: l.jsonCollations}
	}
	return narrow(algebra.Demand{})
}

// Fits reports whether a view has the columns and the key for which the lookup was made.
func (l *Lookup) Fits(v *view.Materialized) bool {
	return l.schema.Equal(v.Schema) && slices.EqualFunc(l.key, v.Key, arrow.Field.Equal) &&
		maps.Equal(l.modifiers, v.TypeModifiers) && maps.Equal(l.jsonCollations, v.JSONCollations)
}

// Set selects rows of a view that fits. Flows that open or run must have such rows. With a nil view, it
// releases the last one.
func (l *Lookup) Set(v *view.Materialized, s Selection) { l.view, l.selection, l.failed = v, s, false }

// Failed reports whether a condition has failed since the last call of Set.
func (l *Lookup) Failed() bool { return l.failed }

// lookupSource has the rows of a Lookup that its plan demands. It finds them anew in each run, because
// indexes come and go.
type lookupSource struct {
	*Lookup
	demand algebra.Demand
}

// Capabilities implements connectors.Source.
func (*lookupSource) Capabilities() connectors.SourceCapabilities { return source{}.Capabilities() }

// Describe implements connectors.Source.
func (s *lookupSource) Describe(ctx context.Context,
	req connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	return source{view: s.view}.Describe(ctx, req)
}

// Open implements connectors.Source.
func (s *lookupSource) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	if s.selection.Key != nil {
		return source{view: s.view, keys: s.selection.Key}.Open(ctx, req)
	}
	d := s.demand
	d.Conditions, d.UsesIndexes = slices.Concat(s.selection.Conditions, d.Conditions), s.selection.UsesIndexes
	columns := append(operator.RowType{Columns: req.Schema}.Names(), algebra.ColumnsOf(s.selection.Conditions...)...)
	slices.Sort(columns)
	r := &reader{schema: req.Schema}
	r.next, r.stop = iter.Pull2(s.selected(sourceFor(s.view, d).read(ctx, slices.Compact(columns))))
	return r, nil
}

// selected removes the rows that do not satisfy the conditions, which are not part of the plan.
func (l *Lookup) selected(batches iter.Seq2[arrow.RecordBatch, error]) iter.Seq2[arrow.RecordBatch, error] {
	filter := &rowFilter{conditions: l.selection.Conditions, limit: l.selection.Limit}
	return func(yield func(arrow.RecordBatch, error) bool) {
		for rows, err := range batches {
			var passing []int32
			if err == nil {
				passing, err = filter.passing(rows)
				l.failed = err != nil
			}
			if err != nil {
				yield(nil, err)
				return
			}
			if len(passing) > 0 && !yield(take(rows, passing), nil) {
				return
			}
		}
	}
}

func take(rows arrow.RecordBatch, sel []int32) arrow.RecordBatch {
	if len(sel) == int(rows.NumRows()) {
		return rows
	}
	columns := make([]arrow.Array, rows.NumCols())
	for i, column := range rows.Columns() {
		columns[i] = batch.Take(column, sel)
	}
	return array.NewRecordBatch(rows.Schema(), columns, int64(len(sel)))
}

// ExactKey converts a parameter for each field of a key. The rows of the resulting key are exactly
// those whose fields equal the parameters. It returns nil if it cannot guarantee that, as for a null,
// a value that is invalid or out of range, or a number that the conversion might round.
func ExactKey(parameters []plan.Expr, fields []arrow.Field) (key []arrow.Array) {
	for i, f := range fields {
		if !equalsByKey(parameters[i], f.Type) {
			return nil
		}
		values := constants(parameters[i:i+1], f.Type)
		if values == nil {
			return nil
		}
		key = append(key, values[0])
	}
	return key
}

// PlainEqualities equates each field with its parameter. It returns nil unless the parameters are valid,
// and compare in the same way in every session.
func PlainEqualities(parameters []plan.Expr, fields []arrow.Field) (conditions []plan.Expr) {
	if ExactKey(parameters, fields) == nil {
		return nil
	}
	for i, f := range fields {
		conditions = append(conditions, plan.Col(f.Name).Eq(parameters[i]))
	}
	return conditions
}

// equalsByKey reports whether a parameter equals a value of a type only if they have the same key.
// It omits instants, whose text depends on the session.
func equalsByKey(parameter plan.Expr, to arrow.DataType) bool {
	text, from := parameter, arrow.DataType(types.String)
	if parameter.Op == plan.OpCast {
		text, from = parameter.Args[0], types.Named(parameter.Type)
	}
	switch {
	case text.Op != plan.OpLit, text.Lit.Kind != "string", from == nil:
		return false
	case types.IsInteger(to):
		return types.IsInteger(from)
	case rowkey.IsPlainText(to):
		return rowkey.IsPlainText(from)
	}
	return arrow.TypeEqual(from, to) && (to.ID() == arrow.BOOL || to.ID() == arrow.DATE32 || types.Is(to, types.UUID))
}
