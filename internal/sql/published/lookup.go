package published

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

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
	collation      string
	jsonCollations map[string]string
	rows           int64 // of the view, when the plan was made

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
	Advise      Advisor      // may be nil
}

// NewLookup returns a lookup in views that have the columns and the key of v.
func NewLookup(v *view.Materialized) *Lookup {
	return &Lookup{schema: v.Schema, key: v.Key, modifiers: v.TypeModifiers, jsonCollations: v.JSONCollations,
		collation: v.Collation, rows: v.Rows}
}

// Table returns the lookup as a table, whose estimates are those for the current selection.
func (l *Lookup) Table(oid uint32) *algebra.Table {
	var narrow func(algebra.Demand) *algebra.Table
	narrow = func(d algebra.Demand) *algebra.Table {
		s := lookupSource{Lookup: l, demand: d}
		current := s.current()
		t := current.table(current.estimateRows())
		t.Rows = max(1, t.Rows*algebra.Selectivity(l.selection.Conditions...))
		t.OID = oid
		t.Source = algebra.ReadFrom(s)
		t.Narrow = narrow
		return t
	}
	return narrow(algebra.Demand{})
}

// Fits reports whether a view has the columns and the key for which the lookup was made, and a
// size that suggests the same order of joins.
func (l *Lookup) Fits(v *view.Materialized) bool {
	const factor, slack = 4, 1000
	if max(l.rows, v.Rows) > factor*min(l.rows, v.Rows)+slack {
		return false
	}
	return l.schema.Equal(v.Schema) && slices.EqualFunc(l.key, v.Key, arrow.Field.Equal) && l.collation == v.Collation &&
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
	passed passedKeys
}

// current returns the source of this run, which may also have rows outside the selection.
func (s lookupSource) current() source {
	if s.selection.Key != nil {
		return source{view: s.view, keys: s.selection.Key}
	}
	d := s.demand
	d.Conditions, d.UsesIndexes = slices.Concat(s.selection.Conditions, d.Conditions), s.selection.UsesIndexes
	return source{view: s.view, demand: d, passed: s.passed, advise: s.selection.Advise}.planned()
}

// Among implements inline.Searchable.
func (s lookupSource) Among(values map[string][]types.Value) connectors.Source {
	if s.selection.UsesIndexes {
		s.passed = pass(s.view, values)
	}
	return s
}

// Capabilities implements connectors.Source.
func (lookupSource) Capabilities() connectors.SourceCapabilities { return source{}.Capabilities() }

// Describe implements connectors.Source.
func (s lookupSource) Describe(ctx context.Context,
	req connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	return source{view: s.view}.Describe(ctx, req)
}

// Open implements connectors.Source.
func (s lookupSource) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	if s.selection.Conditions == nil {
		return s.current().Open(ctx, req)
	}
	columns := append(operator.RowType{Columns: req.Schema}.Names(), algebra.ColumnsOf(s.selection.Conditions...)...)
	slices.Sort(columns)
	r := &reader{schema: req.Schema}
	r.next, r.stop = iter.Pull2(s.current().read(ctx, slices.Compact(columns)))
	// The conditions of the selection are not part of the plan.
	filter := &rowFilter{conditions: s.selection.Conditions, limit: s.selection.Limit}
	r.filter = func(rows arrow.RecordBatch) ([]int32, error) {
		passing, err := filter.passing(rows)
		s.failed = err != nil
		if passing == nil { // In a chunk, nil selects all rows.
			passing = []int32{}
		}
		return passing, err
	}
	return r, nil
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
