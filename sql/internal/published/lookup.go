package published

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/view"
)

// Lookup is the source of a plan that runs repeatedly. It has the rows of one key of a view, and
// both may change between runs. It is not safe for concurrent use.
type Lookup struct {
	source
	schema *arrow.Schema
	key    []arrow.Field
}

// NewLookup returns a lookup in views that have the columns and the key of v.
func NewLookup(v *view.Materialized) *Lookup { return &Lookup{schema: v.Schema, key: v.Key} }

// Table returns the lookup as a table.
func (l *Lookup) Table(name string) *algebra.Table {
	source := func(name string, job *sabot.Job) *sabot.Stream { return job.Source(name, l) }
	return &algebra.Table{Name: name, Schema: l.schema, Rows: 1, Source: source}
}

// Fits reports whether a view has the columns and the key for which the lookup was made.
func (l *Lookup) Fits(v *view.Materialized) bool {
	return l.schema.Equal(v.Schema) && slices.EqualFunc(l.key, v.Key, arrow.Field.Equal)
}

// Set selects the rows of a view that fits, by a key from ExactKey. Flows that open or run must have
// such rows. With nil arguments, it releases the view.
func (l *Lookup) Set(v *view.Materialized, key []arrow.Array) { l.source = source{view: v, keys: key} }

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
