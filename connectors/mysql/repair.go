package mysql

import (
	"context"
	"fmt"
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
	p.Table.Requested = append(p.Table.Requested, keys...)
	if err != nil || len(keys) == 0 || len(p.Table.Requested)+len(p.Table.Repairs) > 2*connectors.MaxRepairKeys {
		p = position{Table: progress{Phase: waiting, Truncate: true, Resync: true, Suspect: true}}
	}
	return p.encode()
}

// repairRequest asks for some rows of a table, or for all if it has no keys.
type repairRequest struct {
	table *table
	keys  [][]string
}

// takeRequests removes the requests from the positions, so that they survive the start of a new copy.
func (f *feed) takeRequests() (requests []repairRequest) {
	for _, t := range f.tables {
		switch {
		case t.at.Suspect:
			requests = append(requests, repairRequest{table: t})
		case t.at.Requested != nil:
			requests = append(requests, repairRequest{t, t.at.Requested})
		}
		t.at.Requested, t.at.Suspect = nil, false
	}
	return requests
}

// shareRepairs schedules repairs for their own tables, and for the descendants that store the same rows. Otherwise
// a later cascade would pass through the stale rows, and reach the wrong children.
func (f *feed) shareRepairs(requests []repairRequest) error {
	for _, r := range requests {
		f.moved = true
		for _, to := range f.targetsNamed(r.table.name) {
			t := to.table
			switch {
			case to.relation == nil, t.at.Phase == waiting: // it has no such rows, or its copy will read them
			case t != r.table && (to.isOwn() || !t.ledger.Tracks(to.relation.index)):
			case r.keys == nil:
				why := fmt.Sprintf("cascades reach it through table %s, whose changes the log has missed", r.table.name)
				if err := f.abandon(t, connectors.Incomplete, why); err != nil {
					return err
				}
			default:
				for _, key := range r.keys {
					t.at.Repairs = append(t.at.Repairs, staleRow{to.relation.index, key})
				}
			}
		}
	}
	return nil
}

// startRepair reads some of the rows that await a repair, all of one relation.
func (f *feed) startRepair(ctx context.Context, t *table) error {
	r, n := t.relations[t.at.Repairs[0].Relation], 1
	for n < min(len(t.at.Repairs), repairKeys) && t.at.Repairs[n].Relation == r.index {
		n++
	}
	identify := t.ledger.Tables[r.index].Identify
	missing := map[string]ledger.Row{}
	var conditions []string
	for _, stale := range t.at.Repairs[:n] {
		key, ok := r.parseKey(stale.Key)
		if !ok {
			return f.abandon(t, connectors.Altered, "a row that needs a repair has a key that the table cannot have")
		}
		missing[identify(key)] = key
		var equal []string
		for i, literal := range r.keyOf(key) {
			equal = append(equal, column.Quote(r.catalog.Key[i])+" = "+literal)
		}
		conditions = append(conditions, strings.Join(equal, " and "))
	}
	w := t.newWave()
	var found []ledger.Row
	w.apply = func(ctx context.Context, _ *read, b rowBatch) error {
		for _, row := range b.rows {
			// The server also returns a key that is spelled differently, which is another row to a destination.
			if id := identify(row); missing[id] != nil {
				delete(missing, id)
				f.appendRepaired(t, r, row)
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
			t.ledger.Remove(r.index, key)
			f.returnRepaired(t, r, connectors.OpDelete, key)
			if err := f.yield(ctx); err != nil {
				return err
			}
		}
		for _, row := range found {
			f.appendRepaired(t, r, row)
			if err := f.yield(ctx); err != nil {
				return err
			}
		}
		t.at.Repairs, f.moved = slices.Clone(t.at.Repairs[n:]), true
		return nil
	}
	query := r.selectAll() + " where " + strings.Join(conditions, " or ")
	stall := f.stallLimit()
	f.startRead(ctx, w, nil, func(ctx context.Context, conn *server.Reader, send func(rowBatch) error) error {
		return stream(ctx, conn, r, query, stall, send)
	})
	return nil
}

func (f *feed) appendRepaired(t *table, r *relation, row ledger.Row) {
	t.ledger.Record(r.index, row)
	f.returnRepaired(t, r, connectors.OpUpdate, row)
}

// returnRepaired collects a change, unless it concerns only the ledger's copy of an ancestor.
func (f *feed) returnRepaired(t *table, r *relation, op string, row ledger.Row) {
	if r.index > 0 {
		f.countWrite()
		return
	}
	f.appendRow(t, op, row, 0)
}

// parseKey returns a row that has only a key.
func (r *relation) parseKey(text []string) (row ledger.Row, ok bool) {
	if len(text) != len(r.keyAt) || len(text) == 0 {
		return nil, false
	}
	row = slices.Repeat(ledger.Row{{Null: true}}, len(r.writers))
	for i, c := range r.keyAt {
		if row[c], ok = r.writers[c].Parse(text[i]); !ok {
			return nil, false
		}
	}
	return row, true
}
