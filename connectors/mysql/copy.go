package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	protocol "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

const (
	// copyTurn is how long the copy keeps the log waiting.
	copyTurn = time.Second
	// firstChunkRows limits a chunk while the size of the table's rows is unknown.
	firstChunkRows = 1024
)

// copySome copies chunks for one turn. It must be called between transactions.
func (f *feed) copySome(ctx context.Context) error {
	// A chunk that is older than the log position could overwrite changes that were already
	// delivered, or miss changes that were skipped.
	if err := f.conn.AwaitVisible(ctx, f.gtids); err != nil {
		return err
	}
	ends := wall.Now().Add(copyTurn)
	for range f.tables {
		// Each turn begins with another table, so that a large one does not keep the others
		// waiting.
		t := f.tables[f.nextCopy]
		f.nextCopy = (f.nextCopy + 1) % len(f.tables)
		if t.at.Phase == waiting && !t.stale {
			if err := f.beginCopy(ctx, t); err != nil {
				return err
			}
		}
		for t.at.Phase == copying && t.staged == nil {
			if err := f.copyChunk(t); errors.Is(err, server.ErrLocked) {
				if !t.locked {
					f.logger.Warn("the copy of a table is waiting for a lock", "table", t.name.String())
				}
				t.locked = true
				return nil // the wait has used up the turn
			} else if err != nil {
				return fmt.Errorf("copy table %s: %w", t.name, err)
			}
			t.locked = false
			if f.room() <= f.rows {
				if err := f.flush(ctx); err != nil {
					return err
				}
			}
			if wall.Now().After(ends) {
				return nil
			}
		}
	}
	return nil
}

func (f *feed) beginCopy(ctx context.Context, t *table) error {
	begin := func() {
		t.at.Phase, t.at.Truncate, t.at.Began = copying, false, f.settings.Now
		t.recordCatalog()
		f.moved = true
	}
	if t.at.Truncate {
		return f.truncate(ctx, t, begin)
	}
	begin()
	return nil
}

// copyChunk collects the next rows of a table. It never waits for the engine, because its query
// keeps DDL waiting, and the application's statements behind that.
func (f *feed) copyChunk(t *table) error {
	if t.insertsOnly && t.at.Until == "" {
		return f.boundCopy(t)
	}
	limit := firstChunkRows
	if t.rowBytes > 0 {
		limit = maxChunkBytes / t.rowBytes
	}
	limit = max(1, min(limit, f.room()))
	op := connectors.OpInsert
	if t.at.Mixed {
		op = connectors.OpUpdate
	}
	if t.insertsOnly {
		t.staged = &stagedRows{rows: map[eventKey][]column.Cell{}, upper: lastKey}
	}
	var rows, bytes int
	var last []string // stays nil if the chunk ends the table
	err := f.conn.SelectBriefly(t.selectChunk(limit), t.checkFields, func(values []protocol.FieldValue) error {
		if last != nil { // the rows have become larger, so the chunk has ended early
			return nil
		}
		f.after = t.copiedCells(f.after, values)
		if t.insertsOnly {
			t.staged.put(keyOfEvent(t.writers[t.keyAt[0]], f.after[t.keyAt[0]]), f.after)
		} else {
			f.appendRow(t, op, f.after)
		}
		rows++
		for _, v := range f.after {
			bytes += 8 + len(v.Text)
		}
		if rows == limit || bytes >= 2*maxChunkBytes {
			last = t.keyOf(f.after)
		}
		return nil
	})
	if err != nil {
		t.staged = nil
		return err
	}
	t.rowBytes, f.moved = bytes/max(1, rows), true
	switch {
	case t.insertsOnly && last != nil:
		t.staged.upper = parseEventKey(t.writers[t.keyAt[0]], last[0])
	case t.insertsOnly: // releaseStaged ends the copy
	case last != nil:
		t.at.After, t.at.Rows = last, t.at.Rows+int64(rows)
	default:
		t.at.Phase, t.at.After = copied, nil
	}
	return nil
}

// boundCopy sets progress.Until, or ends the copy of an empty table.
func (f *feed) boundCopy(t *table) error {
	key := t.writers[t.keyAt[0]]
	query := fmt.Sprintf("select %s from %s order by 1 desc limit 1", key.Select(), t.catalog.From())
	err := f.conn.SelectBriefly(query, nil, func(values []protocol.FieldValue) error {
		t.at.Until = key.Literal(key.Copied(&values[0]))
		return nil
	})
	if err == nil && t.at.Until == "" {
		t.at.Phase = copied
	}
	f.moved = true
	return err
}

// releaseStaged returns a table's stagedRows, once the log has passed them.
func (f *feed) releaseStaged(ctx context.Context, t *table) error {
	staged := t.staged
	t.staged = nil
	for _, key := range slices.Sorted(maps.Keys(staged.rows)) {
		f.appendRow(t, connectors.OpInsert, staged.rows[key])
		t.at.After = t.keyOf(staged.rows[key])
		t.at.Rows++
		if f.room() <= 0 {
			if err := f.flush(ctx); err != nil {
				return err
			}
		}
	}
	if staged.upper == lastKey {
		t.at.Phase = copied
	}
	return nil
}

// selectChunk returns the query for the rows after progress.After. Only the server compares keys,
// because their order depends on its collations. It uses no index for a comparison of rows, so the
// condition is a > 1 or (a = 1 and (b > 2)).
func (t *table) selectChunk(limit int) string {
	var order []string
	var where string
	for i, name := range slices.Backward(t.catalog.Key) {
		quoted, direction, follows := column.Quote(name), "", " > "
		if t.catalog.Descending[name] && !t.insertsOnly {
			direction, follows = " desc", " < "
		}
		order = slices.Insert(order, 0, quoted+direction)
		if t.at.After == nil {
			continue
		}
		if where != "" {
			where = " or (" + quoted + " = " + t.at.After[i] + " and (" + where + "))"
		}
		where = quoted + follows + t.at.After[i] + where
	}
	if t.at.Until != "" { // the key has one column
		where = cmp.Or(where, "true") + " and " + order[0] + " <= " + t.at.Until
	}
	if where != "" {
		where = " where " + where
	}
	return fmt.Sprintf("%s%s order by %s limit %d", t.selectAll(), where, strings.Join(order, ", "), limit)
}

func (t *table) keyOf(row []column.Cell) (key []string) {
	for _, c := range t.keyAt {
		key = append(key, t.writers[c].Literal(row[c]))
	}
	return key
}

// checkFields fails if DDL has changed a column since the catalog was read. The next session then
// reads it again.
func (t *table) checkFields(fields []*protocol.Field) error {
	for c, w := range t.writers {
		if !w.Returns(fields[c]) {
			return errors.New("the type of column " + w.Name + " has changed")
		}
	}
	return nil
}

// copiedCells converts a row of a query, and reuses the memory of another.
func (t *table) copiedCells(to []column.Cell, values []protocol.FieldValue) []column.Cell {
	to = to[:0]
	for c, w := range t.writers {
		to = append(to, w.Copied(&values[c]))
	}
	return to
}
