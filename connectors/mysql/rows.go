package mysql

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// maxMappings bounds feed.mappings. The server assigns a new id whenever it opens a table again.
const maxMappings = 1 << 14

// mapping is a decoded table map event, which describes the row events that follow it.
type mapping struct {
	event   []byte // without its header, to recognize it
	targets []target
	layout  *column.Layout // nil without targets
	key     []string
}

// target is a use of a table's rows: by a source of that table, or of one to which it cascades.
type target struct {
	*table
	relation *relation // nil for a parent that does not exist
}

// isOwn reports whether the target's rows are those that its source returns.
func (to target) isOwn() bool { return to.relation == &to.table.relation }

// mapTable handles a table map event, which precedes the rows of each statement.
func (f *feed) mapTable(e *replication.TableMapEvent, raw []byte) *mapping {
	event := raw[replication.EventHeaderSize : len(raw)-replication.BinlogChecksumLength]
	if m := f.mappings[e.TableID]; m != nil && bytes.Equal(m.event, event) {
		return m
	}
	name := connectors.TableName{Schema: string(e.Schema), Table: string(e.Table)}
	m := &mapping{event: bytes.Clone(event), targets: f.targets[f.settings.FoldTable(name)]}
	if len(m.targets) > 0 && len(e.ColumnName) > 0 {
		m.layout = column.NewLayout(e, f.charsets)
		for _, at := range e.PrimaryKey {
			m.key = append(m.key, string(e.ColumnName[at]))
		}
	}
	f.mappings[e.TableID] = m
	return m
}

// indexTargets sets feed.targets, after some tables have adopted their catalogs.
func (f *feed) indexTargets() {
	f.targets, f.mappings = map[connectors.TableName][]target{}, map[uint64]*mapping{}
	add := func(name connectors.TableName, to target) {
		name = f.settings.FoldTable(name)
		f.targets[name] = append(f.targets[name], to)
	}
	for _, t := range f.tables {
		for _, r := range t.relations {
			add(r.catalog.Name, target{t, r})
		}
		for _, name := range t.ancestry.absent { // only the DDL that creates it matters
			add(name, target{table: t})
		}
	}
}

// applyRows passes inserts, updates or deletes to the sources that they concern.
func (f *feed) applyRows(ctx context.Context, e server.Event) error {
	rows := e.Event.(*replication.RowsEvent)
	m := f.mappings[rows.TableID]
	for _, to := range m.targets {
		t := to.table
		if !t.follows() || !to.needs(rows) {
			continue
		}
		var err error
		switch why := f.decode(to, m, e); {
		case !t.follows(): // it waits for its copy
		case why == "":
			err = f.applyChanges(ctx, to, rows)
		case t.acceptsLosses():
			f.skipRows(t, why)
		case to.relation.index > 0:
			err = f.abandon(t, connectors.Incomplete, fmt.Sprintf("table %s cascades to it, and %s, in transaction %s",
				to.relation.catalog.Name, why, f.transaction()))
		default:
			err = f.abandon(t, connectors.Incomplete, why+", in transaction "+f.transaction())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// needs reports whether the rows of an event may matter.
func (to target) needs(e *replication.RowsEvent) bool {
	isInsert := e.Type() == replication.EnumRowsEventTypeInsert
	switch {
	case to.relation == nil:
		return false
	case to.insertsOnly:
		return isInsert
	case to.relation.index > 0 && !to.ledger.Tracks(to.relation.index):
		return !isInsert && omitsCascades(e)
	}
	return true
}

// omitsCascades reports whether the server has applied the actions of foreign keys to the rows of an event
// without logging their effects.
func omitsCascades(e *replication.RowsEvent) bool {
	const (
		noForeignKeyChecks = 1 << 1
		logsCascades       = 1 << 4 // from MySQL 9.6 on, unless innodb_native_foreign_keys is set
	)
	return e.Flags&(noForeignKeyChecks|logsCascades) == 0
}

// decode prepares the rows of an event for a target. If that is impossible, it says why.
func (f *feed) decode(to target, m *mapping, e server.Event) (why string) {
	rows := e.Event.(*replication.RowsEvent)
	switch {
	case m.layout == nil:
		return "the log lacks the names of its columns, because binlog_row_metadata was not FULL"
	case rows.Type() == replication.EnumRowsEventTypeUnknown:
		return "the log has a partial update of JSON, because a session has set binlog_row_value_options"
	case to.relation.layout != m.layout:
		if why := f.bind(to, m); why != "" {
			to.relation.layout = nil
			return why
		}
	}
	if e.TooLarge > 0 {
		return f.req.RowLimit.Explain("an event with its rows", e.TooLarge)
	}
	if !e.DecodeRows() {
		return "its rows in the log cannot be decoded"
	}
	for i := 0; e.HasDiscarded() && i < len(rows.Rows); i++ {
		if why := to.whyUnidentified(to.relation, to.relation.appendLogged(nil, rows.Rows[i])); why != "" {
			return why
		}
	}
	return to.relation.skippedColumn(rows)
}

// bind finds the target's columns in a layout. If they do not match, it says why.
func (f *feed) bind(to target, m *mapping) (why string) {
	t, r := to.table, to.relation
	why = r.bind(m, func(name string) bool {
		_, known := t.definition(name)
		return known || r.index > 0
	})
	switch {
	case why != "":
		return why
	case len(r.keyAt) > 0 && !t.insertsOnly && !r.hasKey(m):
		return "the log has another key"
	case r.index == 0:
		f.accountForColumns(t, func(c int) bool { return t.logged[c].At >= 0 })
		r.layout = m.layout // recording a column resets it
	}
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

// applyChanges applies or spools the rows of an event.
func (f *feed) applyChanges(ctx context.Context, to target, e *replication.RowsEvent) error {
	t, changes := to.table, f.changesOf(to.relation, e)
	if !t.spools() {
		if err := t.ledger.Prefetch(ctx, changes); err != nil {
			return err
		}
	}
	for _, c := range changes {
		if c.Table > 0 && !t.ledger.Tracks(c.Table) && !t.ledger.Acts(c) {
			continue
		}
		err := f.step(t, func() error {
			if !t.spools() {
				return f.applyRow(ctx, t, c)
			}
			f.spool(t, c)
			return nil
		})
		if err == nil {
			err = f.yield(ctx)
		}
		if err != nil || !t.follows() {
			return err
		}
	}
	return nil
}

// changesOf converts the rows of an event. The result is valid until the next call.
func (f *feed) changesOf(r *relation, e *replication.RowsEvent) []ledger.Change {
	f.changes, f.cells = f.changes[:0], slices.Grow(f.cells[:0], len(e.Rows)*len(r.logged)+1)
	next := e.Rows
	image := func() ledger.Row {
		start := len(f.cells)
		f.cells, next = r.appendLogged(f.cells, next[0]), next[1:]
		return f.cells[start:]
	}
	for len(next) > 0 {
		c := ledger.Change{Table: r.index, Cascades: omitsCascades(e), Time: f.last.Time.UnixMicro()}
		if e.Type() != replication.EnumRowsEventTypeInsert {
			c.Before = image()
		}
		if e.Type() != replication.EnumRowsEventTypeDelete {
			c.After = image()
		}
		f.changes = append(f.changes, c)
	}
	return f.changes
}
