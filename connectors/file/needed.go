package file

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/connectors"
)

// neededRows finds the rows that a job needs, from columns that are read first. If it is nil, all rows are needed.
type neededRows struct {
	*connectors.Needed
	schema *arrow.Schema // of these columns
	first  []int         // their places among the columns of the reader
	late   []bool        // by column of the reader: it is not one of them
}

// neededOf returns nil if the file does not have all the columns that decide, such as those of folder names.
func neededOf(n *connectors.Needed, columns *arrow.Schema) *neededRows {
	if n == nil {
		return nil
	}
	r := &neededRows{Needed: n, late: make([]bool, columns.NumFields())}
	var fields []arrow.Field
	for i, f := range columns.Fields() {
		if r.late[i] = !slices.Contains(n.Columns, f.Name); !r.late[i] {
			fields, r.first = append(fields, f), append(r.first, i)
		}
	}
	if len(fields) < len(n.Columns) {
		return nil
	}
	r.schema = arrow.NewSchema(fields, nil)
	return r
}

// isLate reports whether column i is read after those that decide which rows are needed.
func (r *neededRows) isLate(i int) bool { return r != nil && r.late[i] }

// among returns the needed rows among n rows. Schema describes cols, which lack the late columns.
func (r *neededRows) among(schema *arrow.Schema, cols []arrow.Array, n int64) ([]int32, error) {
	fields, first := make([]arrow.Field, len(r.first)), make([]arrow.Array, len(r.first))
	for k, i := range r.first {
		fields[k], first[k] = schema.Field(i), cols[i]
	}
	rec, err := ordered(array.NewRecordBatch(arrow.NewSchema(fields, nil), first, n), r.schema, false)
	if err != nil {
		return nil, err
	}
	defer rec.Release()
	return r.Rows(rec.Columns(), int(n)), nil
}
