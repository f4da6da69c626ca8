package mysql

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/endprobe"
	"github.com/sabot-stream/sabot/connectors/internal/logfeed"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/readerstate"
)

// pollInterval is the time between two lookups of the log's end, by which a reader knows that it
// has caught up.
const pollInterval = time.Second

// pausePoll is how often a paused copy checks whether it may continue.
const pausePoll = 100 * time.Millisecond

// newReader returns the reader for tables of one server. The first table provides the connection
// settings.
func newReader(req connectors.LogRequest) (*logfeed.Reader, error) {
	req.Tables = slices.Clone(req.Tables) // each session updates their positions
	f, logs, err := newFeed(req)
	if err != nil {
		return nil, err
	}
	inTransaction := false
	for i, t := range f.tables {
		if t.State == nil {
			req.Tables[i].State = readerstate.New(t.Name, readerstate.Options{})
			if t.at.Shape != "" || t.at.Ledger.HasSpooled() { // the state of that position is gone
				req.Tables[i].Position = t.Source.Resnapshot(t.Position)
			}
		}
		inTransaction = inTransaction || t.isBehind() || (logs[i] != nil && logs[i].Open != "")
	}
	session := func(ctx context.Context, deliver logfeed.DeliverFunc, probes *endprobe.Tracker) error {
		f, logs, err := newFeed(req)
		if err != nil {
			return err
		}
		f.deliver, f.probes = deliver, probes
		return f.run(ctx, logs)
	}
	return logfeed.NewReader(req, inTransaction, session), nil
}

// run is a logfeed.Session.
func (f *feed) run(ctx context.Context, logs []*logPosition) (err error) {
	if err := f.connect(ctx); err != nil {
		return err
	}
	defer f.close()
	for _, t := range f.tables {
		t.State.Rollback() // an earlier session may have failed between two deliveries
	}
	requests := f.takeRequests()
	// The low mark precedes the catalog, so that the log has all DDL that the catalog lacks.
	if err := f.locate(ctx, logs); err != nil {
		return err
	}
	if err := f.verify(f.tables...); err != nil {
		return err
	}
	if err := f.shareRepairs(requests); err != nil {
		return err
	}
	for _, t := range f.tables {
		if t.changesOnly && !t.follows() {
			t.at.Phase = complete
			t.recordCatalog()
			f.moved = true
		}
		if t.at.ZeroDates && t.zeroDatesAsNull && t.keepsTable() {
			const why = "zero_dates is 'null' now, and rows with such dates have failed"
			if err := f.abandon(t, connectors.Altered, why); err != nil {
				return err
			}
		}
	}
	if f.charsets, err = f.conn.Charsets(); err != nil {
		return err
	}
	if f.binlog, err = f.tables[0].address.OpenBinlog(ctx, f.settings.ID, f.gtids, f.stallLimit()); err != nil {
		return err
	}
	defer f.binlog.Close()
	f.binlog.Sieve = f.sieve()
	defer f.wakeForProbes()()
	for err == nil {
		err = f.round(ctx)
	}
	return err
}

// wakeForProbes interrupts the wait for the log at each probe, until stop is called.
func (f *feed) wakeForProbes() (stop func()) {
	return f.probes.OnRequest(func() { base.Signal(f.wake) })
}

// close ends the reads, and closes the connections other than the binlog's.
func (f *feed) close() {
	for _, t := range f.tables {
		f.stopReads(t)
	}
	f.links.close()
	f.conn.Close()
}

// round reads the log up to its current end, attends to the reads of tables, and follows the log until there is
// a reason for another round.
func (f *feed) round(ctx context.Context) error {
	// A table may have been abandoned because of a setting, which would spoil the next copy too.
	if stale := f.filter(func(t *table) bool { return t.stale }); len(stale) > 0 {
		if err := f.checkSettings(); err != nil {
			return err
		}
		if err := f.verify(stale...); err != nil {
			return err
		}
	}
	created, err := f.readCreationTimes()
	if err != nil {
		return err
	}
	through, err := f.nextHeartbeat()
	if err != nil {
		return err
	}
	for _, t := range f.tables {
		t.catalogAge++
	}
	f.signaled.Store(false)
	probe, confirmed := f.probes.Begin(), len(f.log.Trusted)
	end, err := f.conn.End() // the server logs a transaction before it acknowledges the commit
	if err != nil {
		return err
	}
	f.caughtUp = false
	if err := f.follow(ctx, nil, func() bool { return !f.binlog.Offset.Before(end) }); err != nil {
		return err
	}
	f.log.Trusted, f.moved = f.log.Trusted[confirmed:], f.moved || confirmed > 0
	if err := f.checkCreationTimes(created); err != nil {
		return err
	}
	if err := f.passHighMark(ctx); err != nil {
		return err
	}
	f.caughtUp, f.probe = !f.isCopying(), probe
	if through != 0 {
		f.through, f.heartbeat = through, wall.Now()
		f.moved = true
	}
	if err := f.flush(ctx); err != nil {
		return err
	}
	next := wall.Now().Add(pollInterval)
	if !f.caughtUp {
		if err := f.advanceReads(ctx); err != nil {
			return err
		}
		if f.isPaused {
			defer time.AfterFunc(pausePoll, f.signal).Stop()
		}
		for _, t := range f.tables {
			if at := t.trouble.retryAt; at.After(wall.Now()) && at.Before(next) {
				next = at
			}
		}
		return f.follow(ctx, f.wake, func() bool {
			return f.signaled.Load() || f.probes.Pending() > probe || wall.Now().After(next)
		})
	}
	f.links.close()
	return f.follow(ctx, f.wake, func() bool {
		return !f.caughtUp || f.probes.Pending() > probe || wall.Now().After(next)
	})
}

// heartbeatInterval is the least time between two heartbeats, each of which costs the job a
// checkpoint.
const heartbeatInterval = 3 * time.Second

// nextHeartbeat returns the server's time in microseconds, or 0 unless a heartbeat is due.
func (f *feed) nextHeartbeat() (int64, error) {
	timed := f.filter(func(t *table) bool { return t.NeedsTimes })
	if len(timed) == 0 || wall.Now().Sub(f.heartbeat) < heartbeatInterval {
		return 0, nil
	}
	return f.conn.LoggedThrough()
}

// passHighMark is called when the log has caught up with the catalog, and with all chunks.
func (f *feed) passHighMark(ctx context.Context) error {
	for _, t := range f.tables {
		if t.wave == nil && t.at.Ledger.HasSpooled() { // an earlier session has left these changes
			if err := f.drain(ctx, t, math.MaxInt64); err != nil {
				return err
			}
		}
		if t.catalogAge == 1 && t.follows() {
			if err := f.recordBounds(ctx, t); err != nil {
				return err
			}
		}
		f.accountForColumns(t, func(int) bool { return true })
		if t.acceptsLosses() && t.follows() {
			t.recordCatalog()
			t.at.Resync, f.moved = false, true
		}
		if t.at.Phase == copied && t.wave == nil {
			t.at = progress{Shape: t.at.Shape, Ledger: t.at.Ledger, Repairs: t.at.Repairs, ZeroDates: t.at.ZeroDates,
				CreatedBy: t.at.CreatedBy}
			f.moved = true
		}
	}
	return nil
}
