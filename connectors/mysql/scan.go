package mysql

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
)

// A scan copies a table and its ancestors in one snapshot. It cannot be resumed, so it is the last resort: for a
// table without a key that can be read in chunks, and for one whose chunked copy a cascade has spoiled.
//
// A snapshot may or may not see the transactions that are committing while it is taken. For a table without a
// key, a row of the scan does not show which, because it may have a duplicate. The scan therefore waits for a
// snapshot without such changes. If the table is too busy for that, their rows are in doubt, and further scans count
// only these rows.

const (
	// cleanAttempts is the number of snapshots that are discarded before a scan accepts doubt.
	cleanAttempts = 20
	maxDoubts     = 10_000 // changes
)

// doubts has the rows of a table without a key whose number may be wrong.
type doubts struct {
	rows      map[string]ledger.Row // by their identity
	uncertain int64                 // the spooled changes below this number put their rows in doubt
	isScanned bool                  // the first scan is complete
}

// note is called with each change that leaves the spool.
func (d *doubts) note(t *table, c ledger.Change) {
	if t.at.Ledger.Drained >= d.uncertain || c.Table > 0 || !t.isMultiset() || !t.at.Scanning {
		return
	}
	for _, row := range [...]ledger.Row{c.Before, c.After} {
		if row == nil {
			continue
		}
		if d.rows == nil {
			d.rows = map[string]ledger.Row{}
		}
		d.rows[t.ledger.Tables[0].Identify(row)] = row
	}
}

// isScanned reports whether the table's copy is a scan.
func (t *table) isScanned() bool { return t.at.Single || !t.isChunkable }

// toleratesDoubt reports whether a read may use a snapshot that may or may not see some changes.
func (t *table) toleratesDoubt(changes int64) bool {
	return changes == 0 || !t.isMultiset() || (t.trouble.discarded >= cleanAttempts && changes <= maxDoubts)
}

// startScan reads all rows of a table, or counts those that are in doubt.
func (f *feed) startScan(ctx context.Context, t *table) {
	w := t.newWave()
	var relations []*relation
	for _, i := range t.copyOrder {
		if i == 0 || !t.doubts.isScanned {
			relations = append(relations, t.relations[i])
		}
	}
	counts := map[string]int64{}
	w.apply = func(ctx context.Context, _ *read, b rowBatch) error {
		t.at.Scanning = true
		for _, row := range b.rows {
			if !t.doubts.isScanned {
				f.appendCopied(t, b.relation, row)
			} else if id := t.ledger.Tables[0].Identify(row); t.doubts.rows[id] != nil {
				counts[id]++
			}
			if err := f.yield(ctx); err != nil {
				return err
			}
		}
		return nil
	}
	w.finish = func(ctx context.Context) error { return f.finishScan(ctx, t, counts) }
	stall := f.stallLimit()
	f.startRead(ctx, w, nil, func(ctx context.Context, conn *server.Reader, send func(rowBatch) error) error {
		for _, r := range relations {
			if err := stream(ctx, conn, r, r.selectAll(), stall, send); err != nil {
				return err
			}
		}
		return nil
	})
}

// finishScan corrects the rows that were in doubt, and ends the copy unless others are.
func (f *feed) finishScan(ctx context.Context, t *table, counts map[string]int64) error {
	for _, id := range slices.Sorted(maps.Keys(t.doubts.rows)) {
		if err := t.ledger.SetCount(ctx, t.doubts.rows[id], counts[id]); err != nil {
			return err
		}
	}
	// Only a row that was in doubt before, or any row after the first scan, can be wrong now.
	was, isFirst := t.doubts.rows, !t.doubts.isScanned
	t.doubts.rows, t.doubts.isScanned = nil, true
	if err := f.drain(ctx, t, t.doubts.uncertain); err != nil || !t.follows() {
		return err
	}
	maps.DeleteFunc(t.doubts.rows, func(id string, _ ledger.Row) bool { return !isFirst && was[id] == nil })
	if len(t.doubts.rows) == 0 {
		t.at.Phase, t.at.Scanning = copied, false
		t.doubts = doubts{}
	}
	f.moved = true
	return f.drain(ctx, t, math.MaxInt64)
}
