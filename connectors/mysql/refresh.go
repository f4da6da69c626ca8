package mysql

import (
	"context"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
)

// A refresh returns all rows of a complete table again, for the columns that the job has begun to
// read. It reads one chunk at a time, because the table's changes wait for each chunk, and the
// table is level with the others in between.

// refresh implements connectors.Capture.Refresh.
func (s tableSource) refresh(at connectors.Position, _ []string) connectors.Position {
	p, err := decodePosition(at)
	if err != nil || p.Table.Phase != complete { // the job does not have all rows
		return s.Resnapshot(at)
	}
	p.Table.Refresh = &keyRange{}
	return p.encode()
}

// startRefresh reads the next chunk of a refresh.
func (f *feed) startRefresh(ctx context.Context, t *table) error {
	// A cascade could move a row without the new columns to a key that the refresh has passed.
	if !t.hasRanges() || t.ancestry.movesKeys() {
		f.copyAgain(t, "the job reads more of its columns, and its key is unsuitable for chunks")
		return nil
	}
	// If the chunks of several busy tables kept overlapping, the tables would never be level.
	if slices.ContainsFunc(f.tables, (*table).isBehind) {
		return nil // The end of that table's wave causes another round.
	}
	if err := f.flush(ctx); err != nil { // lets the engine take a checkpoint
		return err
	}
	w, keys := t.newWave(), t.at.Refresh
	w.replaysDeletes = !t.hasCycle
	w.apply = func(ctx context.Context, _ *read, b rowBatch) error {
		for i, row := range b.rows {
			f.appendRepaired(t, b.relation, row)
			if isLast := i == len(b.rows)-1; isLast || f.room() <= 0 {
				keys.After = t.keyOf(row)
				if err := f.yield(ctx); err != nil {
					return err
				}
			}
		}
		t.rowBytes, f.moved = max(1, b.bytes/max(1, len(b.rows))), true
		t.pace(len(b.rows))
		if !b.more {
			t.at.Refresh = nil
		}
		return nil
	}
	q := chunkQuery{relation: &t.relation, keys: *keys, limit: f.chunkRows(ctx, t)}
	f.startRead(ctx, w, keys, q.run)
	return nil
}
