package session

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/internal/worker/inline"
	"github.com/sabot-stream/sabot/view"
)

// A statement sees one state of the database behind a mirror: either that of the job's commit, or a snapshot
// that the statement takes itself. It needs the snapshot if the job does not store some columns that it scans.
// It then reads all tables of the mirror there, and cannot read a view that derives from any of them.
//
// The choice is made when a flow has been planned, and before it reads a row. A recursive query has several
// flows. If a later one needs the snapshot, the statement starts over.
//
// Some databases need all tables to be locked before the snapshot is taken. The tables of later flows are not
// planned yet, so the statement locks all that it names.

// errNeedsSnapshot means that a statement has read stored rows of a database that it must read directly.
var errNeedsSnapshot = errors.New("the statement must read all tables from their database")

// mirrorID identifies a mirror among those of all jobs.
type mirrorID struct{ job, name string }

// databaseReads records how a statement reads databases. The zero value is ready to use.
type databaseReads struct {
	snapshots *published.Snapshots // nil until a flow may need them
	// direct has the mirrors that are read in a snapshot, each with the reason that the stored rows do not suffice.
	direct map[mirrorID]error

	// The next fields describe the current attempt.
	bound  map[any]boundRelation // by the result of published.RelationOf
	stored map[mirrorID]bool     // a flow has read the job's copy of a table
	views  []jobRelation         // that a flow reads
	locks  []tableLock           // that have yet to be taken
}

// tableLock is the lock on a table that the statement names.
type tableLock struct {
	table  any // identifies the table
	lock   connectors.LockFunc
	name   string   // for errors
	mirror mirrorID // zero unless the table is needed only if this mirror is read directly
}

// addLock records a lock, unless the table needs none or has been named before.
func (d *databaseReads) addLock(l tableLock) {
	if l.lock != nil && !slices.ContainsFunc(d.locks, func(other tableLock) bool { return other.table == l.table }) {
		d.locks = append(d.locks, l)
	}
}

// boundRelation is a materialized view or a mirror's table that the statement names.
type boundRelation struct {
	jobRelation
	direct *published.DirectTable // nil unless the table can be read from its database
}

func (r boundRelation) mirror() mirrorID { return mirrorID{r.job, r.named.Target.Mirror} }

func (d *databaseReads) bind(relation any, r boundRelation) {
	if d.bound == nil {
		d.bound = map[any]boundRelation{}
	}
	d.bound[relation] = r
}

// startOver forgets the reads of an attempt, but keeps the snapshots and the choice to use them.
func (d *databaseReads) startOver() { d.bound, d.stored, d.views, d.locks = nil, nil, nil, nil }

// close ends the snapshots. Later reads of a database fail.
func (d *databaseReads) close() {
	if d.snapshots != nil {
		d.snapshots.Close()
	}
}

// awaitClient calls send, which passes rows to the client; see published.MaxStall.
func (d *databaseReads) awaitClient(send func() error) error {
	if d.snapshots == nil {
		return send()
	}
	return d.snapshots.AwaitClient(send)
}

// explainStall replaces the error of a read that has lost its snapshot in awaitClient. Err may be nil.
func (d *databaseReads) explainStall(err error) error {
	if _, ok := errors.AsType[*inline.SourceError](err); !ok || d.snapshots == nil || !d.snapshots.HasStalled() {
		return err
	}
	return problem(sqlstate.LimitExceeded, "the statement has given up its snapshot of a database, because its "+
		"rows were not fetched for %v: run it again, and fetch them without long pauses", published.MaxStall)
}

// chooseState decides which state of each database a flow reads, and waits for its turn to read directly.
func (x *execution) chooseState(ctx context.Context, flow *inline.Flow) error {
	d := &x.databases
	tables, err := x.noteScans(flow)
	if err != nil {
		return err
	}
	if err := x.checkOneState(tables); err != nil {
		return err
	}
	for _, t := range tables {
		if d.direct[t.mirror()] == nil {
			d.stored[t.mirror()] = true
		}
	}
	if len(d.direct) == 0 && len(x.inputs) == 0 {
		return nil
	}
	if d.snapshots == nil {
		d.snapshots = published.NewSnapshots(ctx)
	}
	flow.Statement = d.snapshots.Shared()
	if len(d.direct) > 0 {
		if err := d.snapshots.Admit(x.db.directReads, x.User); err != nil {
			return err
		}
	}
	return x.lockTables(ctx)
}

// lockTables locks the tables that the statement may read from their databases.
func (x *execution) lockTables(ctx context.Context) error {
	d := &x.databases
	var due, rest []tableLock
	for _, l := range d.locks {
		if l.mirror == (mirrorID{}) || d.direct[l.mirror] != nil {
			due = append(due, l)
		} else {
			rest = append(rest, l)
		}
	}
	if len(due) == 1 {
		return nil // Its reader locks it, which saves a lookup some round trips.
	}
	d.locks = rest
	for _, l := range due {
		if err := d.snapshots.Lock(l.lock); err != nil {
			return x.explainDirectRead(ctx, l.name, err)
		}
	}
	return nil
}

// noteScans records the views that a flow reads, and the mirrors whose stored rows do not suffice for it. It
// returns the flow's tables of mirrors.
func (x *execution) noteScans(flow *inline.Flow) (tables []boundRelation, _ error) {
	d := &x.databases
	if d.direct == nil {
		d.direct = map[mirrorID]error{}
	}
	if d.stored == nil {
		d.stored = map[mirrorID]bool{}
	}
	isNoted := map[*view.Materialized]bool{}
	for _, r := range d.views {
		isNoted[r.view] = true
	}
	for _, n := range flow.Graph.Nodes {
		r, ok := d.bound[published.RelationOf(n.Spec.Impl)]
		switch {
		case !ok, isNoted[r.view]:
			continue
		case r.view != nil:
			isNoted[r.view] = true
			d.views = append(d.views, r.jobRelation)
			continue
		}
		tables = append(tables, r)
		switch err := r.table.CheckStored(operator.RowType{Columns: n.Out.Columns}.Names()...); {
		case err == nil:
		case !errors.Is(err, view.ErrNotCaptured) && !errors.Is(err, view.ErrIncomplete):
			return nil, err
		case r.direct == nil:
			return nil, x.explainNotStored(r.job, r.table, err)
		case !errors.Is(d.direct[r.mirror()], view.ErrNotCaptured): // Trying again would not remove that reason.
			d.direct[r.mirror()] = err
		}
	}
	return tables, nil
}

// checkOneState returns an error if the statement needs both a snapshot of a database and rows that the job has
// derived from that database.
func (x *execution) checkOneState(tables []boundRelation) error {
	d := &x.databases
	if len(d.direct) == 0 {
		return nil
	}
	for _, v := range d.views {
		for _, mirror := range mirrorsOf(v) {
			if reason := d.direct[mirror]; reason != nil {
				return errTwoStates(reason, fmt.Sprintf("view %s.%s", v.named.Schema, v.named.Name))
			}
		}
	}
	for _, t := range tables {
		if reason := d.direct[t.mirror()]; reason != nil && t.direct == nil {
			return errTwoStates(reason, "the stored rows of table "+t.table.Name)
		}
	}
	for mirror := range d.direct {
		if d.stored[mirror] {
			return errNeedsSnapshot
		}
	}
	return nil
}

// mirrorsOf returns the mirrors from whose tables a job computes a materialized view.
func mirrorsOf(v jobRelation) (mirrors []mirrorID) {
	p := v.catalog.Plan
	for _, n := range p.Nodes {
		if n.View == nil || n.View.Name != v.view.Name {
			continue
		}
		for _, source := range p.SourcesOf(n) {
			if source.Mirror != nil {
				mirrors = append(mirrors, mirrorID{v.job, source.Mirror.Name})
			}
		}
	}
	return mirrors
}

// errTwoStates returns the error for a statement that reads some stored rows, but lacks others for a reason.
func errTwoStates(reason error, stored string) error {
	if errors.Is(reason, view.ErrIncomplete) {
		return problem(sqlstate.SerializationFailure, "%v", reason)
	}
	return problem(outsideHistory, "%v. This statement cannot read them from the database, because it also reads %s, "+
		"which may show an earlier state: create a materialized view that selects them, or first copy them with "+
		"CREATE TEMPORARY TABLE AS", reason, stored)
}
