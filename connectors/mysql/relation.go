package mysql

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	protocol "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// relation reads some columns of a table, from the log or from a query. The table is a captured one, or one
// of its ancestors.
type relation struct {
	index   int // in the ledger's tables
	catalog *server.Table
	writers []*column.Writer // a row has a cell for each
	keyAt   []int            // empty if the table has no key, or the reader does not need it
	oldAt   []int            // the cells that the log must have for the old version of a row

	rowLimit connectors.RowLimit

	layout *column.Layout  // for which logged is valid
	logged []column.Logged // by writer
}

// findColumn is like server.Table.Column, but ignores case as the definition of a foreign key does.
func findColumn(t *server.Table, name string) *column.Column {
	if i := slices.IndexFunc(t.Columns, func(c *column.Column) bool { return sameColumn(c.Name, name) }); i >= 0 {
		return t.Columns[i]
	}
	return nil
}

// writer returns the index of a column in a row, or -1.
func (r *relation) writer(name string) int {
	return slices.IndexFunc(r.writers, func(w *column.Writer) bool { return sameColumn(w.Name, name) })
}

// read adds the writers that some columns lack, and returns their indexes in a row.
func (r *relation) read(names ...string) (at []int) {
	for _, name := range names {
		if r.writer(name) < 0 {
			c := findColumn(r.catalog, name)
			r.writers = append(r.writers, c.Writer(c.DefaultType(), false))
		}
		at = append(at, r.writer(name))
	}
	return at
}

// bind finds the columns in the layout of a mapping. If they do not match, it says why. isRequired reports
// whether the log must have a column already.
func (r *relation) bind(m *mapping, isRequired func(name string) bool) (why string) {
	r.layout, r.logged = nil, r.logged[:0]
	for _, w := range r.writers {
		logged, ok := m.layout.Find(w.Column)
		if logged.At < 0 && isRequired(w.Name) {
			return "the log lacks column " + w.Name
		} else if !ok {
			return "the log has another type for column " + w.Name
		}
		r.logged = append(r.logged, logged)
	}
	r.layout = m.layout
	return ""
}

// hasKey reports whether the log identifies rows by the key of the catalog. Two unique indexes may have the same
// columns in different orders.
func (r *relation) hasKey(m *mapping) bool {
	return slices.Equal(slices.Sorted(slices.Values(m.key)), slices.Sorted(slices.Values(r.catalog.Key)))
}

// skippedColumn describes a value that the reader needs and an event lacks, or returns "".
func (r *relation) skippedColumn(e *replication.RowsEvent) string {
	// All rows of an event have the same columns.
	for i, skipped := range e.SkippedColumns[:min(2, len(e.SkippedColumns))] {
		isNew := e.Type() == replication.EnumRowsEventTypeInsert ||
			(e.Type() == replication.EnumRowsEventTypeUpdate && i == 1)
		for c, logged := range r.logged {
			if slices.Contains(skipped, logged.At) && (isNew || slices.Contains(r.oldAt, c)) {
				return fmt.Sprintf("the log lacks column %s, because a session has set binlog_row_image",
					r.writers[c].Name)
			}
		}
	}
	return ""
}

// appendLogged converts a row of the log.
func (r *relation) appendLogged(to []column.Cell, row []any) []column.Cell {
	for i := range r.logged {
		to = append(to, r.logged[i].Cell(row))
	}
	return to
}

// selectList returns the start of a query for the cells of rows. The sizes of the columns that may
// be too large follow the cells.
func (r *relation) selectList() string {
	expressions := []string{"1"} // for a job that reads no column
	var sizes []string
	for i, w := range r.writers {
		value := w.Select()
		if r.isLimited(w) {
			var size string
			value, size = r.selectAdmitted(w)
			sizes = append(sizes, size)
		}
		expressions = append(expressions[:i], value)
	}
	return "select " + strings.Join(append(expressions, sizes...), ", ")
}

// selectAll returns a query for the cells of all rows.
func (r *relation) selectAll() string { return r.selectList() + " from " + r.catalog.From() }

// query returns a query of a copy whose select list is selectList.
func (r *relation) query(sql string, row func([]protocol.FieldValue) error) server.Query {
	return server.Query{Table: r.catalog, SQL: sql, IsCopy: true, Fields: r.checkFields, Row: row}
}

// checkFields fails if DDL has changed a column since the catalog was read.
func (r *relation) checkFields(fields []*protocol.Field) error {
	for c, w := range r.writers {
		if !w.Returns(fields[c]) {
			return errors.New("the type of column " + w.Name + " has changed")
		}
	}
	return nil
}

// appendCopied converts a row of a query. The cells are valid until the query's next row.
func (r *relation) appendCopied(to []column.Cell, values []protocol.FieldValue) []column.Cell {
	sizes := values[len(r.writers):]
	for c, w := range r.writers {
		cell := w.Copied(&values[c])
		if r.isLimited(w) {
			if cell.Null && sizes[0].Type != protocol.FieldValueTypeNull {
				cell = column.Discarded(sizes[0].AsInt64()).Cell()
			}
			sizes = sizes[1:]
		}
		to = append(to, cell)
	}
	return to
}

// keyOf returns the key of a row in SQL.
func (r *relation) keyOf(row []column.Cell) (key []string) {
	for _, c := range r.keyAt {
		key = append(key, r.writers[c].Literal(row[c]))
	}
	return key
}
