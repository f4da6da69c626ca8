package mysql

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/ledger"
	"github.com/sabot-stream/sabot/connectors/internal/plancheck"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/internal/base"
)

// wave is a set of concurrent reads of one table. It puts their rows at their place in the log:
//
//	start    the table's changes begin to wait in its spool
//	align    apply the changes that all snapshots see, and accept or discard the snapshots
//	apply    apply the rows of the reads
//	end      apply the other changes
//
// The snapshots may also see the first few of the other changes. Applying an upsert or a delete by key again does
// no harm, but applying a cascade may, and so does a change of a table without a key.
type wave struct {
	reads             []*read
	accepted, stopped chan struct{}
	isAligned         bool
	spooled           []spooledTransaction // until it is aligned
	// replaysDeletes means that the reads return rows of one relation with a key, and that the ledger has no rows
	// of its descendants. The cascade of a delete may then be applied to rows that have already seen it. It only
	// removes rows and sets columns to null, so it finds a row again only if a later change in the spool has
	// written that row, and that change restores it.
	replaysDeletes bool

	apply  func(context.Context, *read, rowBatch) error
	finish func(context.Context) error // after all reads have succeeded; may be nil
}

// spooledTransaction summarizes the changes that a transaction has added to a spool.
type spooledTransaction struct {
	gtid     server.GTID
	at       server.Offset
	commitXA bool
	end      int64 // the number that follows its last change
	// cascades means that it triggers an action of a foreign key that must not be applied twice, or changes an
	// ancestor without a key.
	cascades bool
}

// newWave makes the table's changes wait. The caller adds the reads. The spool must be empty.
func (t *table) newWave() *wave {
	t.wave = &wave{accepted: make(chan struct{}), stopped: make(chan struct{})}
	return t.wave
}

// spools reports whether the table's changes must wait.
func (t *table) spools() bool { return t.wave != nil || t.at.Ledger.HasSpooled() }

// spool adds a change of the current transaction to a table's spool.
func (f *feed) spool(t *table, c ledger.Change) {
	f.bytes += t.ledger.Spool(c)
	f.countWrite()
	w := t.wave
	if w == nil || w.isAligned {
		return
	}
	if n := len(w.spooled); n == 0 || w.spooled[n-1].gtid != f.last.GTID {
		w.spooled = append(w.spooled, spooledTransaction{gtid: f.last.GTID, at: f.binlog.Offset, commitXA: f.commitsXA})
	}
	last := &w.spooled[len(w.spooled)-1]
	last.end = t.at.Ledger.Spooled
	canReplay := w.replaysDeletes && c.After == nil
	if (t.ledger.Acts(c) && !canReplay) || (c.Table > 0 && t.ledger.Tables[c.Table].Multiset) {
		last.cascades = true
	}
}

// advanceWave does whatever a table's reads allow by now. It must be called between transactions.
func (f *feed) advanceWave(ctx context.Context, t *table) error {
	w := t.wave
	if !w.isAligned {
		if err := f.align(ctx, t); err != nil || t.wave != w || !w.isAligned {
			return err
		}
	}
	running := false
	for _, r := range w.reads {
		// One batch at a time, so that a long read does not keep the log waiting.
		if b, ok := r.receive(); ok {
			f.signal()
			if err := t.checkIdentified(b); err != nil {
				return err
			}
			if err := w.apply(ctx, r, b); err != nil || t.wave != w {
				return err
			}
		}
		running = running || !r.ended
	}
	if running {
		return nil
	}
	for _, r := range w.reads {
		if r.err != nil {
			return f.failWave(ctx, t, r)
		}
	}
	t.trouble = trouble{}
	if w.finish != nil {
		if err := w.finish(ctx); err != nil {
			return err
		}
	}
	f.stopReads(t)
	return f.drain(ctx, t, math.MaxInt64)
}

// receive returns the read's next batch, if there is one.
func (r *read) receive() (b rowBatch, ok bool) {
	select {
	case b, ok = <-r.batches:
		r.ended = !ok
	default:
	}
	return b, ok
}

// manyDiscards is the number of unusable snapshots in a row at which the user gets a warning.
const manyDiscards = 100

// align waits for no snapshot. Once all are open, it reads the log up to them, and accepts or discards them.
func (f *feed) align(ctx context.Context, t *table) error {
	w := t.wave
	var end server.Offset
	for _, r := range w.reads {
		if r.snapshot == nil {
			select {
			case snapshot := <-r.opened:
				r.snapshot = &snapshot
			case <-r.batches: // it has ended, because it sends no rows before it is accepted
				return f.failWave(ctx, t, r)
			default:
				return nil
			}
		}
		if end.Before(r.snapshot.End) {
			end = r.snapshot.End
		}
	}
	if err := f.follow(ctx, nil, func() bool { return !f.binlog.Offset.Before(end) }); err != nil || t.wave != w {
		return err
	}
	seen, uncertain, cascades := w.divideSpool(t.at.Ledger.Drained)
	if cascades || !t.toleratesDoubt(uncertain-seen) {
		if t.trouble.discarded++; t.trouble.discarded == manyDiscards {
			f.logger.Warn("reading a table needs a moment without cascades, and without changes of rows that have no "+
				"key; pause the writes to the table and its parents", "table", t.name.String())
		}
		return f.endWave(ctx, t, errDiscarded)
	}
	w.isAligned, w.spooled = true, nil
	close(w.accepted)
	if err := f.drain(ctx, t, seen); err != nil {
		return err
	}
	t.doubts.uncertain = uncertain
	return nil
}

// divideSpool returns the end of the spooled changes that all snapshots see, and the end of those that some may
// see. It also reports whether a change between the two cascades. First is the start of the spool.
func (w *wave) divideSpool(first int64) (seen, uncertain int64, cascades bool) {
	seen, uncertain = first, first
	for _, x := range w.spooled {
		allSee, someSee := true, false
		for _, r := range w.reads {
			allSee = allSee && r.snapshot.Sees(x.gtid, x.at, x.commitXA)
			someSee = someSee || r.snapshot.MaySee(x.at)
		}
		switch {
		case allSee && seen == uncertain:
			seen, uncertain = x.end, x.end
		case someSee:
			uncertain, cascades = x.end, cascades || x.cascades
		}
	}
	return seen, uncertain, cascades
}

// stopReads ends the goroutines of a table's wave, if it has one. It leaves the spool as it is.
func (f *feed) stopReads(t *table) {
	w := t.wave
	if w == nil {
		return
	}
	t.wave = nil
	close(w.stopped)
	for _, r := range w.reads {
		// A read that only waits for the verdict ends by itself, and keeps its connection.
		if !r.ended && (w.isAligned || r.snapshot == nil) {
			r.cancel()
		}
		for range r.batches {
		}
		r.cancel()
		f.links.release(r.conn)
	}
	f.signal() // its connections are free
}

// endWave gives up a table's reads, and applies the changes that have waited for them.
func (f *feed) endWave(ctx context.Context, t *table, cause error) error {
	f.stopReads(t)
	if t.at.Scanning && !t.doubts.isScanned {
		f.copyAgain(t, "its scan was interrupted: "+cause.Error())
	}
	return f.drain(ctx, t, math.MaxInt64)
}

// trouble describes the latest failed attempts to read a table.
type trouble struct {
	since, retryAt time.Time
	failsSince     time.Time // the first of the latest errors that do not seem transient
	discarded      int       // snapshots in a row that were unusable
}

// A table is read again after a failure with a delay that grows up to maxRetryDelay. An error that does not
// seem transient may be due to DDL that the log has yet to show, so it gets tableErrorPatience.
const (
	minRetryDelay      = 100 * time.Millisecond
	maxRetryDelay      = 10 * time.Second
	tableErrorPatience = 2 * time.Second
)

// failWave ends a wave, one of whose reads has ended with an error.
func (f *feed) failWave(ctx context.Context, t *table, r *read) error {
	err, isConnected := r.err, r.conn != nil
	if failure := f.endWave(ctx, t, err); failure != nil || errors.Is(err, errDiscarded) {
		return failure
	}
	if isConnected {
		return f.postpone(t, err)
	}
	// The server may allow the user only a few connections.
	if f.links.limit == 1 {
		return err
	}
	f.links.limit = max(1, f.links.busy+len(f.links.idle))
	f.logger.Warn("copying over fewer connections", "connections", f.links.limit, "error", err)
	return nil
}

// postpone handles an error in reading a table, so that the other tables continue.
func (f *feed) postpone(t *table, err error) error {
	now := wall.Now()
	if t.trouble.since.IsZero() {
		t.trouble.since = now
		f.logger.Warn("reading a table failed; retrying", "table", t.name.String(), "error", err)
	}
	lasted := now.Sub(t.trouble.since)
	t.trouble.retryAt = now.Add(min(max(lasted, minRetryDelay), maxRetryDelay))
	if base.KindOf(err) == base.Retry {
		t.trouble.failsSince = time.Time{} // the DDL that holds the lock may cause the next error
		return nil
	}
	if t.trouble.failsSince.IsZero() {
		t.trouble.failsSince = now
	}
	t.stale = true
	switch {
	case now.Sub(t.trouble.failsSince) < tableErrorPatience:
		return nil
	case t.role != mirrored:
		return plancheck.Blame(t.Name, server.Invalid("copy table %s: %v", t.name, err))
	}
	f.setAside(t, fmt.Sprintf("reading it fails: %v", err), "make the table readable, or exclude it")
	return nil
}

// setAside makes the engine fail a mirrored table, and try it again later.
func (f *feed) setAside(t *table, reason, remedy string) {
	t.bad = append(t.bad, connectors.BadRecord{Position: "table " + t.name.String(), Reason: reason, Remedy: remedy})
	f.rows++
}
