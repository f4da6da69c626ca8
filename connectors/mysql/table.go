package mysql

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// table collects the rows of one table of a reader. The embedded Position is the last delivered
// one.
type table struct {
	connectors.CapturedTable
	config

	at          progress // after the rows collected so far
	columns     []definition
	columnsJSON string
	step        int64 // changes to the table in the current transaction, skipped or not
	stale       bool  // the catalog may have changed since it was read

	catalog *server.Table
	// A row has a cell for each writer: first the columns of Schema, and then the rest of the key.
	writers  []*column.Writer
	keyAt    []int
	rowBytes int // the size of a row, as the copy has last measured it
	staged   *stagedRows
	locked   bool // the copy has found the table locked, and has logged that

	layout *column.Layout  // for which logged is valid
	logged []column.Logged // by writer

	build   *batch.Builder // nil until the first row, because most tables of a mirror are idle
	changes connectors.Changes
	bad     []connectors.BadRecord
}

func newTable(captured connectors.CapturedTable) *table {
	return &table{CapturedTable: captured, config: captured.Source.(configured).configuration()}
}

// follows reports whether the changes in the log apply to the table.
func (t *table) follows() bool { return t.at.Phase != waiting }

// acceptsLosses reports whether a table that cannot be copied again is being resynchronized.
func (t *table) acceptsLosses() bool { return t.at.Resync && !t.keepsTable() }

// holdsResults reports whether the table's copy counts as a transaction.
func (t *table) holdsResults() bool {
	if t.Isolated || t.at.Phase == complete {
		return false
	}
	return t.AtomicSnapshot || t.at.Resync || t.at.Phase == copied
}

// adopt prepares for the rows of a table that has all columns of Schema.
func (t *table) adopt(c *server.Table) {
	t.catalog, t.stale, t.layout = c, false, nil
	t.writers, t.keyAt = nil, nil
	for _, f := range t.Schema.Fields() {
		isKey := !t.insertsOnly && slices.Contains(c.Key, f.Name)
		w := c.Column(f.Name).Writer(f.Type, isKey)
		w.ReplacesZeroDates = t.zeroDatesAsNull
		t.writers = append(t.writers, w)
	}
	if t.insertsOnly && t.changesOnly {
		return
	}
	for _, name := range c.Key {
		if t.writer(name) < 0 {
			t.writers = append(t.writers, c.Column(name).Writer(c.Column(name).DefaultType(), false))
		}
		t.keyAt = append(t.keyAt, t.writer(name))
	}
}

// writer returns the index of a column in a row, or -1.
func (t *table) writer(name string) int {
	return slices.IndexFunc(t.writers, func(w *column.Writer) bool { return sameColumn(w.Name, name) })
}

// definition returns the recorded definition of a column. A column that the job reads has none if
// the log has yet to add it.
func (t *table) definition(name string) (definition, bool) {
	i := slices.IndexFunc(t.columns, func(d definition) bool { return sameColumn(d.Name, name) })
	if i < 0 {
		return definition{}, false
	}
	return t.columns[i], true
}

func (t *table) setColumns(columns []definition) { t.columns, t.columnsJSON = columns, toJSON(columns) }

// record adds or replaces the definition of a column.
func (t *table) record(d definition) {
	others := slices.DeleteFunc(t.columns, func(old definition) bool { return sameColumn(old.Name, d.Name) })
	t.setColumns(append(others, d))
	t.layout = nil
}

// recordCatalog records the current definitions of all columns that the job reads.
func (t *table) recordCatalog() {
	var columns []definition
	for _, w := range t.writers {
		columns = append(columns, definitionOf(w.Column))
	}
	t.setColumns(columns)
	t.layout = nil
}

func (t *table) builder() *batch.Builder {
	if t.build == nil {
		t.build = batch.NewBuilder(t.Schema)
	}
	return t.build
}

// appendRow converts and appends a row, and returns its approximate size. A value may not fit its
// type, such as a zero date. Unless the job keeps such rows, the row then becomes a dead letter. It
// must be absent from the results, so an update turns into a delete.
func (t *table) appendRow(op string, row []column.Cell) (bytes int) {
	var gaps connectors.Gaps
	build := t.builder()
	for c, w := range t.writers[:t.Schema.NumFields()] {
		if op == connectors.OpDelete && !slices.Contains(t.keyAt, c) {
			build.AppendNull(c)
			continue
		}
		bytes += 8 + len(row[c].Text)
		err := w.Append(build, c, row[c])
		if err == nil {
			continue
		}
		isKey := t.isKey(c) // a null there could merge two rows
		lacksOption := errors.Is(err, column.ErrZeroDate) && !t.zeroDatesAsNull
		t.at.ZeroDates = t.at.ZeroDates || lacksOption
		switch {
		case t.KeepsInvalid && !isKey:
			build.AppendNull(c)
			reason, remedy := t.explain(c, row, err)
			gaps.Invalid = append(gaps.Invalid,
				connectors.Invalid{Columns: []string{w.Name}, Reason: reason + ": " + remedy})
		default:
			build.Truncate(t.changes.Len())
			if op != connectors.OpDelete {
				t.reject(c, row, err)
			}
			if op == connectors.OpUpdate {
				t.appendRow(connectors.OpDelete, row)
			}
			return bytes
		}
	}
	t.changes.Add(op, gaps)
	return bytes
}

// isKey reports whether column c identifies the rows in the job.
func (t *table) isKey(c int) bool { return !t.insertsOnly && slices.Contains(t.keyAt, c) }

// explain describes an error of the writer of column c.
func (t *table) explain(c int, row []column.Cell, err error) (reason, remedy string) {
	w := t.writers[c]
	reason = fmt.Sprintf("column %q of type %s: %.60q %v", w.Name, types.Name(t.Schema.Field(c).Type),
		w.Format(row[c]), err)
	remedy = "correct the row in the table"
	switch {
	case errors.Is(err, column.ErrZeroDate) && !t.zeroDatesAsNull:
		remedy += ", or set zero_dates = 'null'"
	case t.isKey(c):
		// It cannot be excluded.
	case t.role == mirrored:
		remedy += ", or add the column to the mirror's exclude option"
	}
	return reason, remedy
}

// reject records a row as a bad record.
func (t *table) reject(c int, row []column.Cell, err error) {
	values := make([]string, len(row))
	for i, v := range row {
		values[i] = t.writers[i].Format(v)
	}
	raw := []byte(strings.Join(values, "\t"))
	bad := connectors.BadRecord{Raw: raw[:min(len(raw), 64<<10)], Column: t.writers[c].Name}
	bad.Position = "table " + t.name.String()
	bad.Reason, bad.Remedy = t.explain(c, row, err)
	t.bad = append(t.bad, bad)
}

func (t *table) appendTruncation() {
	for c := range t.Schema.NumFields() {
		t.builder().AppendNull(c)
	}
	t.changes.Add(connectors.OpTruncate, connectors.Gaps{})
}

// chunk removes the collected rows, and returns them without a position.
func (t *table) chunk() connectors.Chunk {
	c := connectors.Chunk{Bad: t.bad}
	t.bad = nil
	if rows := t.changes.Len(); rows > 0 {
		if !t.insertsOnly {
			c.Changes = t.changes
		}
		t.changes = connectors.Changes{}
		columns := t.build.Build()
		c.Rows = array.NewRecordBatch(t.Schema, columns, int64(rows))
		for _, column := range columns {
			column.Release()
		}
	}
	return c
}

// done estimates the fraction of the table that has been copied.
func (t *table) done() float64 {
	const nearly = 0.99
	switch t.at.Phase {
	case waiting:
		return 0
	case copying:
		return min(nearly, float64(t.at.Rows)/float64(max(1, t.catalog.Rows)))
	case copied:
		return nearly
	}
	return 1
}

// changed returns the error that stops a job whose rows may no longer match the table.
func (t *table) changed(kind connectors.ChangeKind, subject, detail string) error {
	return t.blame(connectors.Changed(kind, subject, detail))
}

// blame names the source that an error from connectors.Changed concerns.
func (t *table) blame(err error) error {
	if change, ok := errors.AsType[*connectors.ChangeError](err); ok {
		change.Source = t.Name
	}
	return fmt.Errorf("source %q: %w", t.Name, err)
}

// selectAll returns a query for the cells of all rows.
func (t *table) selectAll() string {
	expressions := []string{"1"} // for a job that reads no column
	for i, w := range t.writers {
		expressions = append(expressions[:i], w.Select())
	}
	return "select " + strings.Join(expressions, ", ") + " from " + t.catalog.From()
}
