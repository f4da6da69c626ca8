package iceberg

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/apache/iceberg-go/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/lake"
	"github.com/sabot-stream/sabot/connectors/iceberg/internal/scan"
	"github.com/sabot-stream/sabot/connectors/internal/endprobe"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// follower turns the snapshots of a table into a changelog, in steps from one snapshot to another. It runs in a
// goroutine of its own, so that the engine does not wait for the catalog or the storage.
//
// A table has no log of its changes, and row lineage exists only in format 3. The difference
// between two snapshots works for every writer and every kind of delete. For copy-on-write, it
// includes the unchanged rows of a rewritten file, which cancel out in the engine.
type follower struct {
	source  Source
	req     connectors.CapturedTable
	maxRows int
	pace    connectors.Pace
	env     connectors.Env
	log     *slog.Logger

	table  *lake.Table // nil after a failure
	loaded time.Time
	cache  scan.Cache
	at     logPosition // where to continue
	warned bool        // of equality deletes that need a scan

	events   chan logEvent
	probes   *endprobe.Tracker // counts events
	notify   func()
	caughtUp atomic.Bool
	expires  atomic.Pointer[time.Time] // as in connectors.Lag; set before caughtUp
	outage   atomic.Pointer[connectors.Outage]
}

// logEvent is a chunk, or the error with which a follower has ended.
type logEvent struct {
	chunk  connectors.Chunk
	inside bool // the chunk does not end a step
	err    error
}

const (
	queuedChunks = 4
	firstBackoff = 100 * time.Millisecond
	lastBackoff  = 5 * time.Second
)

// settings returns s, also through a pointer or a type that embeds it.
func (s Source) settings() Source { return s }

func newFollower(req connectors.LogRequest, t connectors.CapturedTable, at logPosition, notify func()) *follower {
	return &follower{
		source:  t.Source.(interface{ settings() Source }).settings(),
		req:     t,
		maxRows: req.MaxRows,
		pace:    req.Pace,
		env:     req.Env,
		log:     cmp.Or(req.Log, slog.New(slog.DiscardHandler)).With("source", t.Name),
		at:      at,
		events:  make(chan logEvent, queuedChunks),
		probes:  endprobe.New(),
		notify:  notify,
	}
}

// run polls the table until ctx ends, or an error proves permanent.
func (f *follower) run(ctx context.Context) {
	defer f.disconnect()
	var retries connectors.Retries
	backoff := firstBackoff
	for wait := time.Duration(0); f.probes.Sleep(ctx, wait) == nil; {
		before, probe := f.at, f.probes.Begin()
		err := f.source.explain(f.poll(ctx))
		if err == nil || f.at != before {
			retries.Reset()
			backoff = firstBackoff
		}
		f.expires.Store(new(silence.Overdue(ctx, f.source.Watch)))
		f.caughtUp.Store(err == nil)
		if err == nil {
			f.outage.Store(nil)
			f.probes.Answer(probe)
			f.notify()
			wait = f.source.Watch
			continue
		}
		now := clock.Real().Now()
		if final := retries.GiveUp(now, err); final != nil || ctx.Err() != nil {
			_ = f.send(ctx, logEvent{err: cmp.Or(final, err)}) // fails only if the reader is being closed
			return
		}
		outage := connectors.Outage{Since: now, Err: err}
		if earlier := f.outage.Load(); earlier != nil {
			outage.Since = earlier.Since
		} else {
			f.log.Warn("cannot read the table; retrying", "error", err)
		}
		f.outage.Store(&outage)
		f.disconnect()
		wait, backoff = backoff, min(2*backoff, lastBackoff)
	}
}

func (f *follower) disconnect() {
	if f.table != nil {
		_ = f.table.Close() // it has only been read
		f.table = nil
	}
}

func (f *follower) load(ctx context.Context) (err error) {
	if f.table == nil {
		if f.table, err = f.source.open(ctx); err != nil {
			return err
		}
	}
	f.loaded = clock.Real().Now()
	if err := f.table.Load(ctx); err != nil {
		return err
	}
	if f.at.Table != "" && f.at.Table != f.table.TableUUID().String() {
		return replacedError(f.table, f.at.Table)
	}
	return nil
}

// poll emits the changes up to the current snapshot.
func (f *follower) poll(ctx context.Context) error {
	if err := f.load(ctx); err != nil {
		return err
	}
	for f.at.Phase != atSnapshot || f.at.From.ID != snapshotID(f.table.CurrentSnapshot()) {
		f.caughtUp.Store(false)
		err := f.advance(ctx)
		if errors.Is(err, objstore.ErrNotFound) {
			err = f.recoverFromMissingFile(ctx, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func snapshotID(s *table.Snapshot) int64 {
	if s == nil {
		return 0
	}
	return s.SnapshotID
}

// hasExpired reports whether the loaded table lacks a snapshot. The empty table before the first one is always
// known.
func (f *follower) hasExpired(m lake.Mark) bool {
	return m.ID != 0 && f.table.SnapshotByID(m.ID) == nil
}

// recoverFromMissingFile reads the table again if the file may have been deleted with an expired snapshot.
func (f *follower) recoverFromMissingFile(ctx context.Context, missing error) error {
	updated := f.table.LastUpdatedMillis()
	if err := f.load(ctx); err != nil {
		return err
	}
	switch {
	case f.at.To.ID == 0 && f.table.LastUpdatedMillis() != updated:
		// No step to a snapshot has begun, and the new version of the table may offer another one.
	case f.hasExpired(f.at.From), f.hasExpired(f.at.To):
		f.readAgain()
	default:
		return invalidf("%w: restore the file, or remove it from the table with another engine and start the job "+
			"with --resnapshot %s", missing, cmp.Or(f.req.Declared, f.req.Name))
	}
	return nil
}

// readAgain replaces the job's rows. If a step has begun, the new read completes its transaction.
func (f *follower) readAgain() {
	f.env.ReportNewCopy(cmp.Or(f.req.Declared, f.req.Name),
		"a snapshot has expired before its changes were read; keep snapshots longer to avoid that")
	f.at = logPosition{Table: f.at.Table, Phase: truncating}
}

// advance takes the next action, or completes the step that has begun.
func (f *follower) advance(ctx context.Context) error {
	t := f.table
	switch f.at.Phase {
	case atSnapshot:
		to, err := t.Mark(ctx, f.nextSnapshot())
		if err == nil {
			f.at = logPosition{Table: t.TableUUID().String(), From: f.at.From, To: to, Phase: deleting}
		}
		return err
	case truncating:
		to, err := t.Mark(ctx, t.CurrentSnapshot())
		if err != nil {
			return err
		}
		next := logPosition{Table: t.TableUUID().String(), To: to, Phase: inserting}
		return f.emit(ctx, changeRows(f.req.Schema, connectors.OpTruncate, nil), next)
	}
	diff, known, err := f.diff(ctx)
	if err != nil {
		return err
	} else if !known {
		f.readAgain()
		return nil
	}
	if err := f.emitStep(ctx, diff); err != nil {
		return err
	}
	return f.emit(ctx, connectors.Chunk{}, logPosition{Table: f.at.Table, From: f.at.To})
}

// nextSnapshot returns the child of the job's snapshot on the branch main. It returns the current snapshot if
// there is none: at the start, after a rollback, or if snapshots in between have expired.
func (f *follower) nextSnapshot() *table.Snapshot {
	history := slices.Collect(f.table.Ancestors(f.table.CurrentSnapshot()))
	if i := slices.IndexFunc(history, f.isChild); i >= 0 {
		return history[i]
	}
	return f.table.CurrentSnapshot()
}

func (f *follower) isChild(s *table.Snapshot) bool {
	return s != nil && f.at.From.ID != 0 && s.ParentSnapshotID != nil && *s.ParentSnapshotID == f.at.From.ID
}

// diff returns the files that the current step adds and removes, and reports whether they are still known. It
// returns none for a compaction.
func (f *follower) diff(ctx context.Context) (diff lake.Diff, known bool, err error) {
	t := f.table
	from, to := t.SnapshotByID(f.at.From.ID), t.SnapshotByID(f.at.To.ID)
	switch {
	case f.hasExpired(f.at.To):
		return diff, false, nil
	case !f.isChild(to) && f.hasExpired(f.at.From):
		return diff, false, nil
	case !f.isChild(to):
		diff, err = t.Diff(ctx, from, to)
		return diff, true, err
	case f.hasExpired(f.at.From):
		// A table that has been idle for long loses the job's snapshot with its next commit. The manifests of
		// that commit still list its changes.
		if known, err = t.Continues(ctx, to, f.at.From); !known || err != nil {
			return diff, false, err
		}
	}
	if diff, err = t.Changes(ctx, to); err != nil {
		return diff, false, err
	}
	compacts, err := t.IsCompaction(ctx, to, diff)
	if compacts {
		diff = lake.Diff{}
	}
	return diff, true, err
}

func (f *follower) send(ctx context.Context, e logEvent) error {
	select {
	case f.events <- e:
		f.probes.Queued(1)
		f.notify()
		return nil
	case <-ctx.Done():
		if e.chunk.Rows != nil {
			e.chunk.Rows.Release()
		}
		return ctx.Err()
	}
}
