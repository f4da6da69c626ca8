package operator

import (
	"errors"
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/kernel"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// EventTimeHint is the end of errors about rows without an event time.
const EventTimeHint = "name its column in the source (event_time: COLUMN, or EventTime in Go)"

// RowType describes the rows that an operator produces, and which of its input columns it needs.
type RowType struct {
	From    string        // name of the operator
	Columns *arrow.Schema // nil behind a sink
	Timed   bool          // the rows have an event time
	Key     []string      // columns by which KeyBy has partitioned the rows
	All     []string      // names of all columns that the rows could have, including those that nothing reads
	Traits

	LateRows *RowType // of an operator with a late output: the rows there
	Late     bool     // the rows are those of the input's late output

	Reads    [][]string // by input: the columns that the operator itself reads
	Passes   bool       // all columns of the inputs are passed on, so later operators may read them as well
	Copies   []Copy     // columns that are read only if a later operator reads their copy
	Upserts  bool       // the rows are the changes of a changelog by key, for a sink
	Collides bool       // with Upserts: the plan does not prove that the key identifies the rows
	Local    bool       // of a KeyBy: the rows are in the right lane already
}

// Copy is an output column that holds the values of an input column.
type Copy struct {
	Name   string
	Input  int
	Column string
}

// Node is a node of a plan with the types of its rows.
type Node struct {
	Spec *plan.Node
	In   []RowType // by input; of a source, all columns that it has
	Out  RowType   // of a source, only the columns that the job reads
	// Key is the key by which the rows of the inputs are partitioned, named as at the first input. It is
	// nil before the first KeyBy.
	Key []arrow.Field
	Hints
}

// KeyFields returns the fields of the columns in Key.
func (t RowType) KeyFields() []arrow.Field {
	out := make([]arrow.Field, len(t.Key))
	for i, name := range t.Key {
		out[i] = t.Columns.Field(t.Columns.FieldIndices(name)[0])
	}
	return out
}

// Names returns the names of all columns.
func (t RowType) Names() []string {
	out := make([]string, t.Columns.NumFields())
	for i, f := range t.Columns.Fields() {
		out[i] = f.Name
	}
	return out
}

// String returns the names and types of the columns. Fingerprints of jobs depend on this text, so it has Arrow's names
// of the types.
func (t RowType) String() string {
	return t.ColumnsWith(func(t arrow.DataType) string { return t.String() })
}

// ColumnsWith returns the names of the columns, and their types as name returns them.
func (t RowType) ColumnsWith(name func(arrow.DataType) string) string {
	parts := make([]string, t.Columns.NumFields())
	for i, f := range t.Columns.Fields() {
		parts[i] = f.Name + " " + name(f.Type)
	}
	return strings.Join(parts, ", ")
}

// Field returns a column. It returns an error if there is none, or if jobs do not support its
// type.
func (t RowType) Field(name string) (arrow.Field, error) {
	f, ok := t.Columns.FieldsByName(name)
	if !ok {
		return arrow.Field{}, fmt.Errorf("there is no column %q among %s%s", name, strings.Join(t.Names(), ", "),
			base.DidYouMean(name, t.Names()))
	}
	if !batch.Supported(f[0].Type) {
		return f[0], fmt.Errorf("column %q has type %s, which jobs do not support", name, types.Name(f[0].Type))
	}
	return f[0], nil
}

// TypeOf returns the type of an expression over the columns, and the columns that it reads.
func (t RowType) TypeOf(e plan.Expr) (arrow.DataType, []string, error) {
	cols := e.Columns()
	var bad []error
	for _, c := range cols {
		if _, err := t.Field(c); err != nil {
			bad = append(bad, err)
		}
	}
	if len(bad) > 0 {
		return nil, nil, errors.Join(bad...)
	}
	p, err := kernel.Compile(e, t.Columns)
	if err != nil {
		return nil, nil, err
	}
	return p.Type(), cols, nil
}
