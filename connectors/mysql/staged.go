package mysql

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
)

// stagedRows is a chunk of a table with InsertsOnly. Its rows are events, which the log must not
// repeat. The chunk therefore takes up the spooled inserts in its range before it is
// returned. Those with lower keys are returned, and those with higher keys are left to later chunks.
//
// Only here do we compare keys, which is why the key must be an integer.
type stagedRows struct {
	rows  map[eventKey][]column.Cell
	upper eventKey // the end of the range, inclusive
}

// eventKey is an integer key in a form whose order is the same for signed and unsigned columns.
type eventKey uint64

// lastKey is the end of a table's last chunk.
const lastKey eventKey = math.MaxUint64

func keyOfEvent(w *column.Writer, v column.Cell) eventKey {
	if w.Type.Unsigned {
		return eventKey(v.Number)
	}
	return eventKey(v.Number ^ 1<<63)
}

// parseEventKey is keyOfEvent for a key in progress.After.
func parseEventKey(w *column.Writer, literal string) eventKey {
	n, err := strconv.ParseUint(literal, 10, 64)
	if err != nil {
		negative, _ := strconv.ParseInt(literal, 10, 64) // we have written it
		n = uint64(negative)
	}
	return keyOfEvent(w, column.Cell{Number: n})
}

// put adds a copy of a row, unless it lies beyond the range. s may be nil.
func (s *stagedRows) put(key eventKey, row []column.Cell) {
	if s == nil || key > s.upper {
		return
	}
	row = slices.Clone(row)
	ledger.Detach(row)
	s.rows[key] = row
}

// appendEvent appends an inserted row of a table with InsertsOnly, unless it is left to the copy.
func (f *feed) appendEvent(t *table, row []column.Cell) {
	if t.at.Phase == copying {
		w := t.writers[t.keyAt[0]]
		key := keyOfEvent(w, row[t.keyAt[0]])
		isCopied := t.at.After != nil && key <= parseEventKey(w, t.at.After[0])
		isBeyond := t.at.Until != nil && key > parseEventKey(w, t.at.Until[0])
		if !isCopied && !isBeyond {
			t.staged.put(key, row)
			return
		}
	}
	f.appendRow(t, connectors.OpInsert, row, 0)
}

// startEvents reads the next chunk of a table with InsertsOnly.
func (f *feed) startEvents(ctx context.Context, t *table) (err error) {
	c := chunker{relation: &t.relation, ascending: true}
	if t.at.Until == nil {
		// The bound must not miss a row whose insert has been skipped.
		if err := f.conn.AwaitVisible(ctx, f.gtids); err != nil {
			return err
		}
		if t.at.Until, err = f.highestKey(ctx, c); err != nil {
			return f.postpone(t, err)
		}
		f.moved = true
		if t.at.Until == nil {
			t.at.Phase = copied
			f.signal()
			return nil
		}
	}
	w := t.newWave()
	w.apply = func(ctx context.Context, _ *read, b rowBatch) error { return f.applyEvents(ctx, t, b) }
	q := chunkQuery{chunker: c, keys: keyRange{After: t.at.After, Until: t.at.Until}, limit: f.chunkRows(ctx, t)}
	f.startRead(ctx, w, nil, q.run)
	return nil
}

// highestKey runs chunker.highestKey outside a wave, so that the log does not advance meanwhile.
func (f *feed) highestKey(ctx context.Context, c chunker) (key []string, err error) {
	conn := f.links.take()
	defer func() { f.links.release(conn) }()
	if conn == nil {
		if conn, err = f.links.lookout.Connect(ctx); err != nil {
			return nil, err
		}
	}
	key, err = c.highestKey(ctx, conn)
	_ = conn.End(ctx) // a failure keeps the connection out of the pool
	return key, err
}

// applyEvents merges a chunk with the spooled inserts in its range, and returns them in the order of their keys.
func (f *feed) applyEvents(ctx context.Context, t *table, b rowBatch) error {
	t.rowBytes = max(1, b.bytes/max(1, len(b.rows)))
	staged := &stagedRows{rows: map[eventKey][]column.Cell{}, upper: lastKey}
	for _, row := range b.rows {
		key := keyOfEvent(t.writers[t.keyAt[0]], row[t.keyAt[0]])
		staged.rows[key] = row
		if b.more {
			staged.upper = key
		}
	}
	t.staged = staged
	err := f.drain(ctx, t, math.MaxInt64)
	t.staged = nil
	if err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(staged.rows)) {
		f.appendRow(t, connectors.OpInsert, staged.rows[key], 0)
		t.at.After = t.keyOf(staged.rows[key])
		t.at.Rows++
		if err := f.yield(ctx); err != nil {
			return err
		}
	}
	f.moved = true
	if !b.more {
		t.at.Phase = copied
	}
	return nil
}
