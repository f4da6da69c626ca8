package postgres

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/plancheck"
)

// A copy that has failed, as while a migration locks its table, is tried again
// later. The other tables continue meanwhile.
const (
	minPostponement = 250 * time.Millisecond
	maxPostponement = 30 * time.Second
)

// postponement describes the failed attempts to copy a table. The zero value means that there are
// none.
type postponement struct {
	connectors.Outage
	until time.Time
}

// postpone handles an error in publishing or copying a table. It returns nil if the feed can
// continue without the table for now.
func (f *feed) postpone(t *capture, err error) error {
	mayPass := sqlState(err) == lockNotAvailable || isRedefined(err) || errors.Is(err, errNoFreeSlot)
	if !mayPass && t.source.mirror == nil { // no listing would report the problem
		return plancheck.Blame(t.Name, err)
	}
	needsLog := len(f.tables) > 1 || t.at.hasAllRows() // During a refresh, the table's results advance.
	if f.queries.IsClosed() || !needsLog {
		return retry("%v", err)
	}
	now := wall.Now()
	if t.postponed.Err == nil {
		t.postponed.Since = now
	}
	wait := min(max(now.Sub(t.postponed.Since), minPostponement), maxPostponement)
	t.postponed.Err, t.postponed.until = retry("%v", err), now.Add(wait)
	t.due = false
	f.log.Warn("copying a table failed; retrying", "table", t.source.Table, "wait", wait, "error", err)
	return nil
}

// postponeAll is postpone for an error that concerns several tables.
func (f *feed) postponeAll(tables []*capture, err error) error {
	for _, t := range tables {
		if err := f.postpone(t, err); err != nil {
			return err
		}
	}
	return nil
}

// isDue reports whether the copy of a table may begin or continue.
func (t *capture) isDue(othersFollow bool) bool {
	if !t.at.Copying || wall.Now().Before(t.postponed.until) {
		return false
	}
	if othersFollow && t.isClearing && t.delivered.awaitsTruncation() {
		return t.Clear()
	}
	return true
}

// beginClearing reports whether a copy must wait until the engine has retracted the table's earlier
// rows. It is called once a snapshot has returned rows. Any earlier, a sink could lack the table for
// as long as the snapshot waits for a lock.
func (f *feed) beginClearing(t *capture, turn *copyTurn) bool {
	t.isClearing = t.Clear != nil && t.at.awaitsTruncation() && f.takesTurns(turn) && !t.Clear()
	return t.isClearing
}

// markDue selects the tables that a session copies, and reports whether there are any.
func (f *feed) markDue() bool {
	othersFollow := len(f.followingTables()) > 0
	for _, t := range f.tables {
		t.due = t.isDue(othersFollow)
	}
	return len(f.dueTables()) > 0
}

func (f *feed) dueTables() []*capture {
	return slices.DeleteFunc(slices.Clone(f.tables), func(t *capture) bool { return !t.due || f.awaitsLookups(t) })
}

// awaitsLookups reports whether t may be a stream that looks up a postponed table. Its rows would miss their
// matches if it were copied first.
func (f *feed) awaitsLookups(t *capture) bool {
	if t.source.takesUpserts() || !t.wantsRows() {
		return false
	}
	return slices.ContainsFunc(f.tables, func(other *capture) bool {
		return other.CopyPriority > t.CopyPriority && other.at.Copying && !other.due
	})
}

// followUntilDue follows the log until a postponed copy is due, and then returns errRestart.
func (f *feed) followUntilDue(ctx context.Context) error {
	var next *postponement
	var outage *connectors.Outage
	var waiting []*capture
	followsLog := len(f.publications(true)) > 0
	for _, t := range f.tables {
		if !t.at.Copying || f.awaitsLookups(t) {
			continue
		}
		waiting = append(waiting, t)
		if next == nil || t.postponed.until.Before(next.until) {
			next = &t.postponed
		}
		// A long wait counts as an outage, so that a run with --until-idle ends.
		if t.postponed.Err != nil && wall.Now().Sub(t.postponed.Since) >= lockTimeout {
			outage = new(t.postponed.Outage)
			outage.OfCopy = followsLog // Otherwise no probe is answered, so rounds must skip the tables.
		}
	}
	f.waiting.Store(outage)
	if next == nil {
		return f.follow(ctx, nil, nil)
	}
	var err error
	if !followsLog { // no table depends on the log
		err = wall.Sleep(ctx, next.until.Sub(wall.Now()))
	} else {
		isDue := func(t *capture) bool { return t.isDue(true) }
		err = f.follow(ctx, nil, func() bool { return slices.ContainsFunc(waiting, isDue) })
	}
	if err != nil {
		return err
	}
	return f.restart(ctx)
}
