package mysql

import (
	"context"
	"slices"

	protocol "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/internal/storage/readahead"
)

const (
	// A chunk of a copy has up to this many bytes, and the rows of a few deliveries.
	copyChunkBytes      = 4 << 20
	copyChunkDeliveries = 4
	// firstChunkRows limits a chunk while the size of the table's rows is unknown.
	firstChunkRows = 1024
	// A range is divided by counting rows only once the table has proved to have several chunks, because the
	// server then reads these rows twice. The part before the count is not divided again, so it has few
	// chunks. Otherwise one connection might be left with most of the table.
	chunksBeforeSkipping = 3
	skippedChunks        = 5
	// A table of up to this size cannot keep several connections busy, so it is copied alongside smaller ones.
	smallTableBytes = 1 << 20
)

// advanceReads applies the rows that reads have returned, and starts further reads. It must be called between
// transactions, when the log has been read to its end.
func (f *feed) advanceReads(ctx context.Context) error {
	f.isPaused = false
	for _, t := range f.tables {
		if t.at.Phase == waiting && !t.stale && f.isCleared(t) {
			if err := f.beginCopy(ctx, t); err != nil {
				return err
			}
		}
	}
	for _, t := range f.tables {
		if t.wave != nil {
			if err := f.advanceWave(ctx, t); err != nil {
				return err
			}
		}
	}
	// The tables that may be read take turns, so that none keeps the others waiting.
	for range f.tables {
		if f.links.free() <= 0 {
			break
		}
		t := f.tables[f.nextCopy]
		f.nextCopy = (f.nextCopy + 1) % len(f.tables)
		if t.spools() || t.stale || wall.Now().Before(t.trouble.retryAt) {
			continue
		}
		if err := f.startWave(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// isCleared reports whether the copy of a table can begin without delaying the other tables.
func (f *feed) isCleared(t *table) bool {
	isComplete := func(other *table) bool { return other.at.Phase == complete }
	if t.Clear == nil || !t.at.awaitsTruncation() || !slices.ContainsFunc(f.tables, isComplete) {
		return true
	}
	return t.Clear()
}

// pace calls PaceCopy if the table has it.
func (t *table) pace(rows int) (mustWait bool) { return t.PaceCopy != nil && t.PaceCopy(rows) }

func (f *feed) startWave(ctx context.Context, t *table) error {
	switch {
	case t.at.Phase == complete && len(t.at.Repairs) > 0:
		return f.startRepair(ctx, t)
	case t.pace(0):
		f.isPaused = true
	case t.at.Refresh != nil:
		return f.startRefresh(ctx, t)
	case t.at.Phase != copying: // there is nothing to read
	case slices.ContainsFunc(f.tables, t.waitsFor):
	case t.insertsOnly:
		return f.startEvents(ctx, t)
	case t.isScanned():
		f.startScan(ctx, t)
	default:
		f.startChunks(ctx, t)
	}
	return nil
}

// waitsFor reports whether the copy of t must let that of another table end first. Tables of similar size are
// copied together, because some can use only one connection.
func (t *table) waitsFor(other *table) bool {
	switch {
	case other.CopyPriority > t.CopyPriority: // Even if it is locked, because lookups would miss its rows.
		return other.at.Phase == waiting || other.at.Phase == copying
	case other.CopyPriority < t.CopyPriority, other.at.Phase != copying:
		return false
	case other.trouble != (trouble{}), other.at.Restarts > 0: // Its copy may never end.
		return false
	}
	return t.catalog.Bytes > max(smallTableBytes, 2*other.catalog.Bytes)
}

func (f *feed) beginCopy(ctx context.Context, t *table) error {
	begin := func() {
		t.at.Phase, t.at.Truncate, t.at.Began = copying, false, f.settings.Now
		t.at.Shape = t.shape
		t.State.Clear()
		t.recordCatalog()
		if p := t.partitioning(); p != nil {
			f.storeBounds(t, p.Partitions)
		}
		f.moved = true
	}
	if t.at.Truncate {
		return f.truncate(ctx, t, begin)
	}
	begin()
	return nil
}

// hasRowsOf reports whether the logged changes of a relation apply. Those of a relation whose copy has yet to
// begin must not: a cascade could miss these rows, because their parents are missing.
func (t *table) hasRowsOf(relation int) bool {
	switch {
	case t.at.Phase != copying:
		return true
	case t.isScanned():
		return t.at.Scanning
	case t.hasCycle: // A cascade from any relation may reach the rows that have been copied; see isSpoiledBy.
		return true
	}
	// A relation has no ranges before its first chunk, while the spool of its parent's last chunk is still applied.
	order := slices.Index(t.copyOrder, relation)
	return order < t.at.Relation || (order == t.at.Relation && len(t.at.Ranges) > 0)
}

// isSpoiledBy reports whether a change that cascades may make an incomplete copy wrong. A chunked copy
// would miss a row whose new key it has passed, and the children of a row in a cycle that it has yet to read.
func (t *table) isSpoiledBy(c ledger.Change) bool {
	switch {
	case t.at.Phase != copying:
		return false
	case t.isScanned(): // it has rows in doubt, and would not know their new values or their children
		return t.hasCycle || t.ancestry.updatedColumns() != nil
	}
	return t.hasCycle || (c.After != nil && t.ancestry.movesKeys())
}

// chunkRows returns the number of rows for the next chunk of a table.
func (f *feed) chunkRows(ctx context.Context, t *table) int {
	rows := firstChunkRows
	if t.rowBytes > 0 {
		// Each connection holds a chunk, and together they must not fill the heap of a small process.
		bytes := min(copyChunkBytes, readahead.Limit(ctx)/int64(f.links.limit))
		rows = int(bytes) / t.rowBytes
	}
	return max(1, min(rows, copyChunkDeliveries*f.deliveryRows()))
}

// startChunks reads the next chunk of as many key ranges as there are free connections.
func (f *feed) startChunks(ctx context.Context, t *table) {
	if len(t.at.Ranges) == 0 {
		t.at.Ranges = []*keyRange{{}}
	}
	c, limit := chunker{relation: t.relations[t.copyOrder[t.at.Relation]]}, f.chunkRows(ctx, t)
	w := t.newWave()
	w.replaysDeletes = !t.hasCycle
	w.apply = func(ctx context.Context, r *read, b rowBatch) error { return f.applyChunk(ctx, t, r.keys, b) }
	missing := f.links.limit - len(t.at.Ranges)
	for _, keys := range t.at.Ranges[:min(len(t.at.Ranges), f.links.free())] {
		q := chunkQuery{chunker: c, keys: *keys, limit: limit}
		if missing > 0 && !keys.Whole {
			q.divides = true
			missing--
		}
		if t.chunks >= chunksBeforeSkipping {
			// If the last chunk were full, it would take another query to find the end.
			q.skips = int64(max(skippedChunks, f.links.limit)*limit - limit/8)
		}
		f.startRead(ctx, w, keys, q.run)
	}
}

// chunkQuery reads the next rows of a key range.
type chunkQuery struct {
	chunker
	keys    keyRange
	limit   int
	divides bool  // it also looks for a bound at which to divide the rest
	skips   int64 // the rows that it may count for that
}

// run implements queries. It sends one batch, and so never waits for the engine while it locks the table.
func (q chunkQuery) run(ctx context.Context, conn *server.Reader, send func(rowBatch) error) error {
	b := rowBatch{relation: q.relation}
	err := conn.Read(ctx, q.query(q.selectChunk(q.keys, q.limit), func(values []protocol.FieldValue) error {
		if !b.more { // otherwise the rows have become larger, and the chunk has ended early
			b.add(values)
			b.more = len(b.rows) == q.limit || b.bytes >= 2*copyChunkBytes
		}
		return nil
	}))
	if err == nil && b.more && q.divides {
		q.keys.After = q.keyOf(b.rows[len(b.rows)-1])
		b.middle, err = q.bisect(ctx, conn, q.keys, 4*q.limit)
		if b.skipped = err == nil && b.middle == nil && q.skips > 0; b.skipped {
			b.middle, err = q.skip(ctx, conn, q.keys, q.skips)
		}
	}
	if err != nil {
		return err
	}
	return send(b)
}

// applyChunk applies the rows of a key range, and advances the copy.
func (f *feed) applyChunk(ctx context.Context, t *table, keys *keyRange, b rowBatch) error {
	r := b.relation
	for i, row := range b.rows {
		f.appendCopied(t, r, row)
		if isLast := i == len(b.rows)-1; isLast || f.room() <= 0 {
			keys.After = r.keyOf(row)
			if err := f.yield(ctx); err != nil {
				return err
			}
		}
	}
	t.rowBytes, f.moved = max(1, b.bytes/max(1, len(b.rows))), true
	t.chunks++
	t.pace(len(b.rows))
	at := slices.Index(t.at.Ranges, keys)
	switch {
	case !b.more:
		t.at.Ranges = slices.Delete(t.at.Ranges, at, at+1)
	case b.middle != nil:
		t.at.Ranges = slices.Insert(t.at.Ranges, at+1, &keyRange{From: b.middle, Until: keys.Until})
		keys.Until = b.middle
	}
	keys.Whole = keys.Whole || b.skipped
	if len(t.at.Ranges) == 0 {
		t.rowBytes, t.chunks = 0, 0
		if t.at.Relation++; t.at.Relation == len(t.copyOrder) {
			t.at.Phase = copied
		}
	}
	return nil
}

// appendCopied records a row that a copy has read, and returns it if it belongs to the captured table.
func (f *feed) appendCopied(t *table, r *relation, row ledger.Row) {
	id := t.ledger.Record(r.index, row)
	if r.index > 0 {
		f.countWrite()
		return
	}
	op := connectors.OpInsert
	if t.at.Mixed {
		op = connectors.OpUpdate
	}
	f.appendRow(t, op, row, id)
	t.at.Rows++
}
