package session

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
)

// Column describes a column of a result.
type Column struct {
	Name  string
	Type  arrow.DataType
	Zone  *calendar.Zone // in which instants are written; nil: UTC
	Style Style          // in which intervals and bytea are written
	// IsRow marks a struct that is the row of a table or a function. Its text form is (1,a) instead
	// of JSON.
	IsRow bool
	// IsVoid marks the empty text from a function without a result, such as pg_sleep.
	IsVoid bool
	// Table and Number identify the column in pg_attribute. Both are 0 if it is computed, or its origin is unknown.
	Table  uint32
	Number uint16
	// Modifier is the atttypmod of a captured column whose Type lacks it, as for varchar(n), or nil.
	Modifier *int32
}

// Output receives the results of statements.
type Output interface {
	// Begin starts the rows of a query. Other statements have none.
	Begin(columns []Column) error
	// Rows adds a batch, which is valid only during the call. Its columns are in the order of
	// Begin.
	Rows(arrow.RecordBatch) error
	// End completes a statement with the command tag of Postgres, such as "INSERT 0 3".
	End(tag string) error
}

// writeStrings sends a small result whose columns are all strings.
func writeStrings(out Output, names []string, rows [][]string) error {
	var columns []Column
	var fields []arrow.Field
	for _, name := range names {
		columns = append(columns, Column{Name: name, Type: types.String})
		fields = append(fields, arrow.Field{Name: name, Type: types.String})
	}
	builder := newRecordBuilder(arrow.NewSchema(fields, nil))
	for _, row := range rows {
		for c, s := range row {
			builder.AppendString(c, s)
		}
		builder.rows++
	}
	if err := out.Begin(columns); err != nil {
		return err
	}
	return out.Rows(builder.record())
}
