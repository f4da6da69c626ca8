package operator

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/objstate"
)

// Exportable is a Kind whose table the operators of later stages can read by its key. Its operator must be an
// Exporter.
type Exportable interface {
	// Exported describes the table of a bound node to a reader of the given columns. A row with an invalid value
	// in one of the strict columns is absent for that reader.
	Exported(n *Node, columns, strict []string) (objstate.Spec, StoredRows, error)
}

// Exporter is the operator of an Exportable kind.
type Exporter interface {
	Export() *objstate.Export
}

// StoredRows decodes the rows of an exported table for one reader. In all methods, keyBytes is the length of the
// row's key.
type StoredRows interface {
	// Copies returns the number of copies of a row. In the changes of a multiset, it is negative for retractions.
	Copies(row objstate.StoredRow) int64
	// Equal reports whether two rows agree in the reader's columns. Only a table with
	// objstate.Spec.SingleRow needs it, because its changes replace rows.
	Equal(a, b objstate.StoredRow) bool
	// Invalid returns the invalid values of a row, or nil. They may include other columns than the reader's.
	Invalid(row objstate.StoredRow, keyBytes int) ([]batch.Invalid, error)
	// AppendTo appends the reader's columns of a row to out, starting at column at.
	AppendTo(out *batch.Builder, at int, row objstate.StoredRow, keyBytes int) error
}

// ImportedTable is the table of another stage that reaches an operator's first input through an import.
type ImportedTable interface {
	// Describe returns the arguments of Exportable.Exported for the operator's columns.
	Describe(columns []string) (rows StoredRows, isSingleRow bool, err error)
	// Old returns the versions of the table, of which only Old may be read. It does not wait.
	Old() *objstate.Import
	// Step waits until the owner has passed the next barrier, and returns all versions. They are valid until the
	// lane passes that barrier. Each call counts as progress of the snapshot, so long work must repeat it.
	Step() (*objstate.Import, error)
}

// Stepper is implemented by operators that emit the changes of their ImportedTable.
type Stepper interface {
	// EmitStep is called before the lane passes a barrier, if the table may have changed since the previous one.
	EmitStep(out Collector) error
}
