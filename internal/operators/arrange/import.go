package arrange

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// ImportKind stands for the table of its input in later stages, which read its columns plan.Node.Project directly;
// see operator.ImportedTable. Only barriers and watermarks pass it. Its input is an arrangement or a captured
// table, perhaps behind a backfill.
//
// A captured table still sends its rows here. That makes the engine count a failure for each row with an invalid
// value outside plan.Node.Carry, which the readers skip.
type ImportKind struct{ operator.Stateless }

// Bind implements Kind. The result is not partitioned, so each reader is in a later stage.
func (ImportKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	fields, names, err := selectFields(n.Project, in[0])
	if err != nil {
		return operator.RowType{}, err
	}
	return operator.RowType{
		Columns: arrow.NewSchema(fields, nil),
		Traits:  selectTraits(n.Project, in[0]),
		Reads:   [][]string{names},
	}, nil
}

// Open implements Kind.
func (ImportKind) Open(*operator.Node, operator.Lane) (operator.Operator, error) {
	return discard{}, nil
}

// discard is the operator of ImportKind.
type discard struct{ operator.Forward }

// Batch implements Operator.
func (discard) Batch(_ int, b *batch.Batch, _ operator.Collector) error {
	b.Release()
	return nil
}

// selectFields returns the fields of a projection that only renames columns, and their names in its input.
func selectFields(columns []plan.Expr, in operator.RowType) (fields []arrow.Field, names []string, err error) {
	for _, e := range columns {
		f, err := in.Field(e.Column)
		if err != nil {
			return nil, nil, err
		}
		f.Name = e.Name
		fields, names = append(fields, f), append(names, e.Column)
	}
	return fields, names, nil
}

// selectTraits returns the traits of a table that still hold for the rows that such a projection reads from its
// state. These rows have neither an order nor an event time.
func selectTraits(columns []plan.Expr, in operator.RowType) operator.Traits {
	all := in.Project(func(column string) []string { return namesOf(columns, column) })
	return operator.Traits{Changelog: all.Changelog, Unique: all.Unique, Firings: all.Firings}
}

// namesOf returns the names that such a projection gives a column.
func namesOf(columns []plan.Expr, column string) (names []string) {
	for _, e := range columns {
		if e.Column == column {
			names = append(names, e.Name)
		}
	}
	return names
}
