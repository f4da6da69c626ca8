package mysql

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/plancheck"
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
	skipsGap    bool  // for Chunk.FollowsGap of the next chunk

	// The writers of the relation begin with the columns of Schema, apart from connectors.RowID.
	relation
	width int // the number of these columns
	tracking
	// catalogAge counts the lookups of the log's end since the catalog was read. When the log has passed the
	// first of them without more DDL, the catalog describes the table at the position.
	catalogAge int

	commitTime    int64 // of the change that is being applied, in microseconds; 0 for a copied row
	derivedUpdate bool  // that change has cascaded into an update of the table

	wave     *wave // nil unless the table is being read
	trouble  trouble
	doubts   doubts
	staged   *stagedRows
	rowBytes int // the size of a row, as the copy has last measured it
	chunks   int // that this session has copied of the current relation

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

// isBehind reports whether a complete table lacks changes that the other tables have, or is in the
// middle of a repair. Either lasts for one query, and counts as a transaction.
func (t *table) isBehind() bool {
	return t.at.Phase == complete && (t.at.Ledger.HasSpooled() || (t.wave != nil && t.hasRepairs()))
}

func (t *table) hasRepairs() bool { return len(t.at.Repairs) > 0 }

// adopt prepares for the rows of a table that has all columns of Schema.
func (t *table) adopt(c *server.Table) {
	t.relation, t.stale, t.catalogAge = relation{catalog: c, rowLimit: t.rowLimit}, false, 0
	t.width = t.Schema.NumFields()
	if t.width > 0 && t.numbersRows(c) && t.Schema.Field(t.width-1).Name == connectors.RowID {
		t.width--
	}
	for _, f := range t.Schema.Fields()[:t.width] {
		isKey := !t.insertsOnly && slices.Contains(c.Key, f.Name)
		w := c.Column(f.Name).Writer(f.Type, isKey)
		w.ReplacesZeroDates = t.zeroDatesAsNull
		t.writers = append(t.writers, w)
	}
	if !t.insertsOnly || !t.changesOnly {
		t.keyAt = t.read(c.Key...)
	}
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

var errAmbiguousKey = errors.New("stands for an invalid label, so the key would equal that of a row with the label ''")

// appendRow converts and appends a row, and returns its approximate size. A value may not fit its
// type, such as a zero date. Unless the job keeps such rows, the row then becomes a dead letter. It
// must be absent from the results, so an update turns into a delete.
func (t *table) appendRow(op string, row []column.Cell, id int64) (bytes int) {
	var gaps connectors.Gaps
	build := t.builder()
	hasID := t.width < t.Schema.NumFields()
	isKeyed := hasID || len(t.keyAt) > 0
	for c, w := range t.writers[:t.width] {
		if op == connectors.OpDelete && isKeyed && !slices.Contains(t.keyAt, c) {
			build.AppendNull(c)
			continue
		}
		bytes += 8 + len(row[c].Text)
		err := w.Append(build, c, row[c])
		if err == nil && w.IsAmbiguous(row[c]) && t.isKey(c) {
			err = errAmbiguousKey
		}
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
				t.appendRow(connectors.OpDelete, row, id)
			}
			return bytes
		}
	}
	if hasID {
		build.AppendInt(t.width, id)
	}
	t.changes.Add(op, gaps)
	return bytes
}

// isKey reports whether column c identifies the rows in the job.
func (t *table) isKey(c int) bool { return !t.insertsOnly && slices.Contains(t.keyAt, c) }

// explain describes an error of the writer of column c.
func (t *table) explain(c int, row []column.Cell, err error) (reason, remedy string) {
	if errors.Is(err, column.ErrDiscarded) {
		w := t.writers[c]
		reason = t.rowLimit.ExplainValue(t.name.String(), w.Name, w.DiscardedBytes(row[c]))
		return reason, connectors.LargeValueRemedy(t.keepsTable())
	}
	reason = describeMisfit(t.writers[c], t.Schema.Field(c).Type, row[c], err)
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

func describeMisfit(w *column.Writer, as arrow.DataType, v column.Cell, err error) string {
	return fmt.Sprintf("column %q of type %s: %.60q %v", w.Name, types.Name(as), w.Format(v), err)
}

// reject records a row as a bad record.
func (t *table) reject(c int, row []column.Cell, err error) {
	var values []string
	for i, v := range row {
		if i < t.width || slices.Contains(t.keyAt, i) { // the others may be excluded
			values = append(values, t.writers[i].Format(v))
		}
	}
	raw := []byte(strings.Join(values, "\t"))
	bad := connectors.BadRecord{Raw: raw[:min(len(raw), 64<<10)], Column: t.writers[c].Name}
	bad.Position = "table " + t.name.String()
	bad.Reason, bad.Remedy = t.explain(c, row, err)
	if t.insertsOnly {
		bad.Context = t.save(row)
		bad.Row = t.changes.Len() + 1
	}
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
	return plancheck.Blame(t.Name, connectors.Changed(kind, subject, detail))
}
