package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
)

// A copy that delays complete tables takes turns with the log. Each turn needs a new snapshot, so
// it lasts several times as long as it took to get the first row. If the copy delays only the
// destinations of a mirror, its turns are longer, because each verifies all tables. A probe cuts a
// turn short, but leaves the copy half of the time.
const (
	minTurn       = 2 * time.Second
	minMirrorTurn = 10 * time.Second
	minProbedTurn = 250 * time.Millisecond
	turnFactor    = 4
	// pausePoll is how often a paused copy checks whether it may continue.
	pausePoll = 10 * time.Millisecond
)

// copyTurn limits the time for which a copy keeps the log waiting.
type copyTurn struct {
	began       time.Time // when the log was paused
	firstBlock  time.Time
	hasFreeSlot bool // for the next snapshot

	session  *readSession // of the copier
	examined time.Time    // when isRenewed last looked for new log
}

// hasFreeSlot reports whether a copy can count on another snapshot. Temporary slots count as free, because
// the slot of the current snapshot may not be gone yet.
func (f *feed) hasFreeSlot(ctx context.Context) (has bool, err error) {
	err = f.queries.QueryRow(ctx, `select count(*) < current_setting('max_replication_slots')::int
		from pg_replication_slots where not temporary`).Scan(&has)
	if err != nil {
		return false, fmt.Errorf("count the replication slots: %w", err)
	}
	return has, nil
}

// takesTurns reports whether a copy delays complete tables, and can let them advance. On a standby, the
// next snapshot would wait for as long as the primary is idle.
func (f *feed) takesTurns(turn *copyTurn) bool {
	isWhole := func(t *capture) bool { return t.at.hasAllRows() }
	return turn.hasFreeSlot && !f.server.Standby && slices.ContainsFunc(f.tables, isWhole) && f.copying()
}

// yield is called after each block of a table, and returns errRestart if the turn is over. While the
// engine has no room for the copy, it keeps the snapshot, unless a probe needs the log.
func (f *feed) yield(ctx context.Context, t *capture, rows int, turn *copyTurn) error {
	isPaced := t.PaceCopy != nil && t.at.Copying && f.takesTurns(turn)
	if isPaced {
		t.PaceCopy(rows)
	}
	for !f.isOver(ctx, t, turn) {
		if !isPaced || !t.PaceCopy(0) {
			return nil
		}
		if f.probes.Pending() != 0 {
			break
		}
		if err := wall.Sleep(ctx, pausePoll); err != nil {
			return err
		}
	}
	if t.at.Truncate { // Without a key, the copy would start over.
		return f.spoolLog(ctx, t, turn)
	}
	return f.restart(ctx)
}

// isOver reports whether the copy of a table must let the log advance.
func (f *feed) isOver(ctx context.Context, t *capture, turn *copyTurn) bool {
	now := wall.Now()
	if turn.firstBlock.IsZero() {
		turn.firstBlock = now
	}
	setup, lasted := turn.firstBlock.Sub(turn.began), now.Sub(turn.firstBlock)
	servesQueries := func(t *capture) bool { return t.at.hasAllRows() && !t.source.takesUpserts() }
	switch {
	case !f.copying():
		return false
	case !turn.hasFreeSlot: // Once the log has passed this snapshot, the remaining tables would need another.
		return false
	case t.at.Truncate: // Its turns need no snapshots.
		return lasted > minTurn || (f.probes.Pending() != 0 && lasted > minProbedTurn)
	case !f.takesTurns(turn):
		return f.isRenewed(ctx, turn)
	case f.probes.Pending() != 0, f.partial:
		return lasted > max(minProbedTurn, setup)
	case slices.ContainsFunc(f.tables, servesQueries):
		return lasted > max(minTurn, turnFactor*setup)
	}
	return lasted > max(minMirrorTurn, turnFactor*setup)
}

// wantsRows reports whether the snapshot of a table has its rows, and not only its definition.
func (t *capture) wantsRows() bool {
	return t.source.mirrors() || (!t.source.ChangesOnly && (!t.at.Resync || t.at.follows()))
}

// copyClass puts the tables of queries before the destinations of a mirror. No destination waits for one
// that keeps failing.
func (t *capture) copyClass() int {
	switch {
	case !t.source.takesUpserts():
		return 0
	case t.postponed.Err == nil:
		return 1
	}
	return 2
}

// sortForCopy orders tables by class, then by the engine's priority, and then by size.
func (f *feed) sortForCopy(ctx context.Context, tables []*capture) error {
	if len(tables) < 2 {
		return nil
	}
	bytes, err := f.estimateCopies(ctx, tables)
	if err != nil {
		return err
	}
	slices.SortStableFunc(tables, func(a, b *capture) int {
		return cmp.Or(
			cmp.Compare(a.copyClass(), b.copyClass()),
			cmp.Compare(b.CopyPriority, a.CopyPriority),
			cmp.Compare(bytes[a], bytes[b]))
	})
	return nil
}

// estimateCopies returns the approximate size of each table's copy.
//
// The catalog has no size for a table that has just been loaded, and not been analyzed yet. The cumulative
// statistics count its rows. Unlike pg_relation_size, they need no lock, and so never wait for a migration.
func (f *feed) estimateCopies(ctx context.Context, tables []*capture) (map[*capture]int64, error) {
	const typicalRowBytes = 100
	bytes, unknown := map[*capture]int64{}, map[uint32][]*capture{} // Several sources may read one table.
	for _, t := range tables {
		switch {
		case t.at.Repair != nil: // It reads only some rows.
		case t.catalog.Bytes > 0:
			bytes[t] = t.catalog.Bytes
		default:
			unknown[t.catalog.OID] = append(unknown[t.catalog.OID], t)
			for _, k := range t.catalog.Children {
				unknown[k.OID] = append(unknown[k.OID], t)
			}
		}
	}
	if len(unknown) == 0 {
		return bytes, nil
	}
	var oid uint32
	var count int64
	rows, _ := f.queries.Query(ctx, `select r, pg_stat_get_live_tuples(r) from unnest($1::oid[]) r`,
		slices.Collect(maps.Keys(unknown))) // ForEachRow returns the error.
	_, err := pgx.ForEachRow(rows, []any{&oid, &count}, func() error {
		for _, t := range unknown[oid] {
			bytes[t] += count * typicalRowBytes
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("estimate the sizes of the tables: %w", err)
	}
	return bytes, nil
}

// copyTables copies the rest of some tables in the order of their keys, as the transaction of db
// sees them. It returns errRestart if it ends early, with the rows so far delivered.
func (f *feed) copyTables(ctx context.Context, db *pgx.Conn, tables []*capture, turn *copyTurn) error {
	var wanted []*capture
	for _, t := range tables {
		if t.wantsRows() {
			wanted = append(wanted, t)
		} else {
			t.finishCopy()
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	if err := f.sortForCopy(ctx, wanted); err != nil {
		return err
	}
	t, err := f.copyRows(ctx, db, wanted, turn)
	_, isTooLarge := errors.AsType[*connectors.TableError](err) // Another attempt would meet the same row.
	switch {
	case t == nil, errors.Is(err, errRestart), ctx.Err() != nil, isTooLarge:
		return err
	case errors.Is(err, errBadRepair):
		return f.resnapshot(ctx, t, err.Error())
	case errors.Is(err, errStalled):
		return f.restart(ctx)
	case errors.Is(err, errBlocking):
		if t.at.Truncate && t.at.Copied > 0 {
			f.env.ReportNewCopy(t.source.Table, "its copy has given way to a migration, and cannot resume without a key")
		}
		return f.restart(ctx)
	}
	err = fmt.Errorf("copy table %s: %w", t.source.Table, t.source.redact(err))
	if err := f.postpone(t, err); err != nil {
		return err
	}
	return f.restart(ctx)
}

// copyRows delivers the rows of some tables. With an error, it returns the table at fault, if there
// is one.
func (f *feed) copyRows(ctx context.Context, db *pgx.Conn, tables []*capture, turn *copyTurn) (*capture, error) {
	var copies []*tableCopy
	for _, t := range tables {
		if t.at.Repair != nil && t.at.After == nil { // later deletes are in the log
			if err := f.deleteMissing(ctx, db, t); err != nil {
				return t, err
			}
		}
		copies = append(copies, f.newTableCopy(ctx, t))
	}
	connections := copyConnections
	if !turn.hasFreeSlot { // The copy could not resume, so the server must not end any of its connections.
		connections = 1
		if _, err := db.Exec(ctx, awaitSlowJob); err != nil {
			return nil, err
		}
	}
	c, err := f.startCopier(ctx, db, copies, connections)
	if err != nil {
		return nil, err
	}
	turn.session = c.session
	defer f.endRenewal()
	t, err := f.takeRanges(ctx, c, tables, turn)
	if t != nil && err == nil {
		return nil, f.drainSpool(ctx, t, turn)
	}
	return t, err
}

// takeRanges delivers the blocks of a copier, and stops it. With an error, it returns the table at
// fault, if there is one. It also stops after a table that has a spool, and returns that table, because the
// log has passed the snapshot.
func (f *feed) takeRanges(ctx context.Context, c *copier, tables []*capture, turn *copyTurn) (*capture, error) {
	var r *keyRange
	defer func() {
		f.endSnapshot = nil
		c.stop(r)
	}()
	for _, t := range tables {
		f.endSnapshot = func() {
			if len(t.order) > 0 { // Without a key, the copy would start over.
				c.session.cancel(errStalled)
			}
		}
		for t.at.Copying {
			select {
			case r = <-c.ranges:
			case <-c.canceled:
				return t, c.cause()
			}
			for b := range r.blocks {
				if t.postponed.Err != nil {
					t.postponed = postponement{}
					f.waiting.Store(nil)
				}
				if f.beginClearing(t, turn) {
					b.release()
					return t, f.restart(ctx)
				}
				if err := f.takeBlock(ctx, t, b); err != nil {
					return t, err
				}
				if err := f.yield(ctx, t, b.rows, turn); err != nil {
					return nil, err
				}
			}
			if r.err != nil || t.spool != nil {
				return t, r.err
			}
		}
	}
	return nil, nil
}

// takeBlock adds a block to the rows of a table. Only the last block waits for the rows of other
// tables.
func (f *feed) takeBlock(ctx context.Context, t *capture, b block) (err error) {
	switch {
	case t.at.Truncate && t.at.Copied == 0:
		err = f.truncate(ctx, t, func() { t.at.Truncate = false })
	case f.rows > 0 && f.rows+b.rows > f.pace.Limit(f.maxRows), f.bytes >= maxChunkBytes:
		err = f.flush(ctx)
	}
	if err != nil {
		b.release()
		return err
	}
	t.block = b.take()
	f.rows, f.bytes = f.rows+b.rows, f.bytes+b.bytes
	if b.last && t.spool == nil {
		t.finishCopy()
		return nil
	}
	// Without a key there is no way to resume, so an interrupted copy starts over.
	t.at.After, t.at.Truncate = b.key, len(t.order) == 0
	t.at.Copied += int64(b.rows)
	return f.flush(ctx)
}

func (t *capture) finishCopy() { t.at = position{Table: t.at.Table, Ledger: t.at.Ledger} }
