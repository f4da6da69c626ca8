package mysql

import (
	"context"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// repairKeys is the number of keys that one query repairs. Results wait for that query.
const repairKeys = 256

// repair implements connectors.Capture.Repair.
func (s tableSource) repair(at connectors.Position, keys [][]string) connectors.Position {
	p, err := decodePosition(at)
	if err != nil || len(p.Table.Repair)+len(keys) > 2*connectors.MaxRepairKeys {
		return s.Resnapshot(at)
	}
	if p.Table.Phase != waiting { // otherwise the copy reads these rows
		p.Table.Repair = append(p.Table.Repair, keys...)
	}
	return p.encode()
}

// startRepair reads the rows with some of the keys that await a repair.
func (f *feed) startRepair(ctx context.Context, t *table) {
	n := min(len(t.at.Repair), repairKeys)
	missing := map[string]ledger.Row{}
	var conditions []string
	for _, text := range t.at.Repair[:n] {
		key, ok := t.parseKey(text)
		if !ok {
			f.copyAgain(t, "a row that needs a repair has a key that the table cannot have")
			return
		}
		missing[t.ledger.Tables[0].Identify(key)] = key
		var equal []string
		for i, literal := range t.keyOf(key) {
			equal = append(equal, column.Quote(t.catalog.Key[i])+" = "+literal)
		}
		conditions = append(conditions, strings.Join(equal, " and "))
	}
	w := t.newWave()
	var found []ledger.Row
	w.apply = func(ctx context.Context, _ *read, b rowBatch) error {
		for _, row := range b.rows {
			// The server also returns a key that is spelled differently, which is another row to a destination.
			if id := t.ledger.Tables[0].Identify(row); missing[id] != nil {
				delete(missing, id)
				f.appendRepaired(t, row)
			} else {
				found = append(found, row)
			}
			if err := f.yield(ctx); err != nil {
				return err
			}
		}
		return nil
	}
	w.finish = func(ctx context.Context) error {
		// To a query, the two spellings are one key, so the delete must come first.
		for _, key := range missing {
			t.ledger.Remove(key)
			f.appendRow(t, connectors.OpDelete, key, 0)
			if err := f.yield(ctx); err != nil {
				return err
			}
		}
		for _, row := range found {
			f.appendRepaired(t, row)
			if err := f.yield(ctx); err != nil {
				return err
			}
		}
		t.at.Repair, f.moved = slices.Clone(t.at.Repair[n:]), true
		return nil
	}
	r := &t.relation
	query := r.selectAll() + " where " + strings.Join(conditions, " or ")
	f.startRead(ctx, w, nil, func(conn *server.Conn, send func(rowBatch) error) error {
		return stream(conn, r, query, send)
	})
}

func (f *feed) appendRepaired(t *table, row ledger.Row) {
	t.ledger.Record(0, row)
	f.appendRow(t, connectors.OpUpdate, row, 0)
}

// parseKey returns a row that has only a key.
func (t *table) parseKey(text []string) (row ledger.Row, ok bool) {
	if len(text) != len(t.keyAt) || len(text) == 0 {
		return nil, false
	}
	row = slices.Repeat(ledger.Row{{Null: true}}, len(t.writers))
	for i, c := range t.keyAt {
		if row[c], ok = t.writers[c].Parse(text[i]); !ok {
			return nil, false
		}
	}
	return row, true
}
