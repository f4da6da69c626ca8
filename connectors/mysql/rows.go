package mysql

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
)

// maxMappings bounds feed.mappings. The server assigns a new id whenever it opens a table again.
const maxMappings = 1 << 14

// mapTable handles a table map event, which precedes the rows of each statement.
func (f *feed) mapTable(e *replication.TableMapEvent, raw []byte) {
	event := raw[replication.EventHeaderSize : len(raw)-replication.BinlogChecksumLength]
	if m := f.mappings[e.TableID]; m != nil && bytes.Equal(m.event, event) {
		return
	}
	name := connectors.TableName{Schema: string(e.Schema), Table: string(e.Table)}
	m := &mapping{event: bytes.Clone(event), tables: f.byName[f.settings.FoldTable(name)]}
	if len(m.tables) > 0 && len(e.ColumnName) > 0 {
		m.layout = column.NewLayout(e, f.charsets)
		for _, at := range e.PrimaryKey {
			m.key = append(m.key, string(e.ColumnName[at]))
		}
	}
	f.mappings[e.TableID] = m
}

// applyRows passes inserts, updates or deletes to the sources that capture their table.
func (f *feed) applyRows(ctx context.Context, e *replication.RowsEvent) error {
	m := f.mappings[e.TableID]
	for _, t := range m.tables {
		isInsert := e.Type() == replication.EnumRowsEventTypeInsert
		if t.insertsOnly && !isInsert {
			continue
		}
		if f.last.XA {
			f.takes(t)
			continue
		}
		why := ""
		if t.follows() {
			why = f.decode(t, m, e)
		}
		switch {
		case !t.follows(): // it waits for its copy
		case why == "":
			if err := f.appendChanges(ctx, t, e); err != nil {
				return err
			}
		case t.acceptsLosses():
			f.skipRows(t, why)
		default:
			if err := f.abandon(t, connectors.Incomplete, why+", in transaction "+f.transaction()); err != nil {
				return err
			}
		}
	}
	return nil
}

// decode prepares the rows of an event for a table. If that is impossible, it says why.
func (f *feed) decode(t *table, m *mapping, e *replication.RowsEvent) (why string) {
	switch {
	case m.layout == nil:
		return "the log lacks the names of its columns, because binlog_row_metadata was not FULL"
	case e.Type() == replication.EnumRowsEventTypeUnknown:
		return "the log has a partial update of JSON, because a session has set binlog_row_value_options"
	case t.layout != m.layout:
		if why := f.bind(t, m); why != "" {
			return why
		}
	}
	if e.Rows == nil && !f.binlog.DecodeRows(e) {
		return "its rows in the log cannot be decoded"
	}
	// All rows of an event have the same columns. We need only the key of an old row.
	for i, skipped := range e.SkippedColumns[:min(2, len(e.SkippedColumns))] {
		isNew := e.Type() == replication.EnumRowsEventTypeInsert ||
			(e.Type() == replication.EnumRowsEventTypeUpdate && i == 1)
		for c, logged := range t.logged {
			if slices.Contains(skipped, logged.At) && (isNew || slices.Contains(t.keyAt, c)) {
				return fmt.Sprintf("the log lacks column %s, because a session has set binlog_row_image",
					t.writers[c].Name)
			}
		}
	}
	return ""
}

// bind finds the table's columns in a layout. If they do not match, it says why.
func (f *feed) bind(t *table, m *mapping) (why string) {
	t.layout, t.logged = nil, t.logged[:0]
	for _, w := range t.writers {
		logged, ok := m.layout.Find(w.Column)
		if _, known := t.definition(w.Name); known && logged.At < 0 {
			return "the log lacks column " + w.Name
		} else if !ok {
			return "the log has another type for column " + w.Name
		}
		t.logged = append(t.logged, logged)
	}
	if !t.insertsOnly && !slices.Equal(m.key, t.catalog.Key) {
		return "the log has another key"
	}
	f.accountForColumns(t, func(c int) bool { return t.logged[c].At >= 0 })
	t.layout = m.layout
	return ""
}

// skipRows leaves a dead letter for an event that no copy will replace.
func (f *feed) skipRows(t *table, why string) {
	t.bad = append(t.bad, connectors.BadRecord{
		Position:   "transaction " + f.transaction(),
		Reason:     fmt.Sprintf("changes of table %s were skipped: %s", t.name, why),
		Incomplete: "the rows cannot be decoded",
	})
	f.rows++
}

func (f *feed) appendChanges(ctx context.Context, t *table, e *replication.RowsEvent) error {
	kind, images := e.Type(), 1
	if kind == replication.EnumRowsEventTypeUpdate {
		images = 2
	}
	for rows := range slices.Chunk(e.Rows, images) {
		if !f.takes(t) {
			continue
		}
		f.after = t.cells(f.after, rows[images-1])
		switch {
		case t.insertsOnly:
			f.appendEvent(t, f.after)
		case kind == replication.EnumRowsEventTypeDelete:
			f.appendRow(t, connectors.OpDelete, f.after)
		case kind == replication.EnumRowsEventTypeInsert:
			f.appendRow(t, t.insertion(), f.after)
		case slices.ContainsFunc(t.keyAt, func(c int) bool { return t.logged[c].Cell(rows[0]) != f.after[c] }):
			f.before = t.cells(f.before, rows[0])
			f.appendRow(t, connectors.OpDelete, f.before)
			f.appendRow(t, t.insertion(), f.after)
		default:
			f.appendRow(t, connectors.OpUpdate, f.after)
		}
		if t.at.Phase == copying {
			t.at.Mixed = !t.insertsOnly
		}
		if f.room() <= 0 {
			if err := f.flush(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// cells converts a row of the log, and reuses the memory of another.
func (t *table) cells(to []column.Cell, row []any) []column.Cell {
	to = to[:0]
	for i := range t.logged {
		to = append(to, t.logged[i].Cell(row))
	}
	return to
}

// insertion returns the operation for an insert in the log. A copy may have returned the row
// already.
func (t *table) insertion() string {
	if t.at.Phase != complete {
		return connectors.OpUpdate
	}
	return connectors.OpInsert
}

// appendEvent appends an inserted row of a table with InsertsOnly, unless it is left to the copy.
func (f *feed) appendEvent(t *table, row []column.Cell) {
	if t.at.Phase == copying {
		w := t.writers[t.keyAt[0]]
		key := keyOfEvent(w, row[t.keyAt[0]])
		isCopied := t.at.After != nil && key <= parseEventKey(w, t.at.After[0])
		isBeyond := t.at.Until != "" && key > parseEventKey(w, t.at.Until)
		if !isCopied && !isBeyond {
			t.staged.put(key, row)
			return
		}
	}
	f.appendRow(t, connectors.OpInsert, row)
}
