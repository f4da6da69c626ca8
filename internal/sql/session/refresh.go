package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/control/fresh"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/view"
)

const (
	notFresh                        = sqlstate.WrongState // for a job or view that cannot catch up
	activeTransaction sqlstate.Code = "25001"
)

// refresh runs REFRESH MATERIALIZED VIEW.
func (x *execution) refresh(ctx context.Context, n *parser.Refresh) error {
	return x.locked(ctx, func() error {
		found, err := x.searchJobs(n.Name, func(job string) ([]*view.Materialized, bool, error) {
			return x.viewsAfterSync(ctx, job, n.Name, fresh.Options{})
		})
		job, v := found.job, found.view
		switch {
		case err != nil:
			return err
		case found.table != nil:
			return errNotAView(job, found.table)
		case v == nil:
			return x.refreshTemporary(ctx, n.Name)
		case x.jobs.IsFixed(job):
			return problem(activeTransaction, "this transaction has already read job %s, and keeps seeing those rows: "+
				"refresh before its first read, or after its end", job)
		}
		return x.checkFresh(job, v)
	})
}

// refreshTemporary refreshes a materialized view of the DB. The caller holds the lock.
func (x *execution) refreshTemporary(ctx context.Context, name []parser.Ident) error {
	r, err := x.lookup(name)
	if err != nil {
		return err
	}
	if r.materialized == nil {
		return problem(sqlstate.WrongObjectType, "%q is a %s, not a materialized view", r.name, r.kind())
	}
	_ = x.flush(ctx) // the failures of other views do not concern this statement
	return cmp.Or(context.Cause(ctx), r.failure())
}

// findToRead is like findInJobs for a relation whose rows the statement reads. It applies
// max_staleness.
func (x *execution) findToRead(ctx context.Context, name []parser.Ident) (jobRelation, error) {
	limit, mustBeFresh := x.Settings.MaxStaleness()
	if !x.readsRows() || (!mustBeFresh && x.pinned == nil) {
		return x.findInJobs(ctx, name)
	}
	found, err := x.searchJobs(name, func(job string) (views []*view.Materialized, exists bool, err error) {
		if x.jobs.IsFixed(job) {
			return x.viewsOf(ctx, job)
		}
		if mustBeFresh {
			views, exists, err = x.viewsAfterSync(ctx, job, name, fresh.Options{MaxStaleness: limit})
		} else {
			views, exists, err = x.viewsOf(ctx, job)
		}
		if err != nil || x.relationNamed(job, views, name[len(name)-1]) == (jobRelation{}) {
			return views, exists, err
		}
		x.jobs.Fix(job)
		delete(x.fetched, viewsOfJob(job))
		return x.viewsOf(ctx, job)
	})
	if found == (jobRelation{}) || !mustBeFresh {
		return found, err
	}
	x.watch(always) // a function commits nothing until a statement wakes it
	if found.view != nil {
		if err := x.checkFresh(found.job, found.view); err != nil {
			return jobRelation{}, err
		}
	} else if outage := x.synced[found.job].Outage; outage != nil {
		return jobRelation{}, x.explainSync(found.job, outage, false)
	}
	return found, nil
}

// readsRows reports false if the statement binds a query without running it.
func (x *execution) readsRows() bool {
	switch x.Tree.(type) {
	case *parser.Describe, *parser.Explain, *parser.CreateView, *parser.CreateFunction:
		return false
	}
	return !x.isPreparing
}

// syncOfJob is the key under which viewsAfterSync notes the sync of a job.
type syncOfJob string

// viewsAfterSync is like viewsOf, but first syncs the job if it has a visible relation with the
// name. The caller holds the lock.
func (x *execution) viewsAfterSync(ctx context.Context, job string, name []parser.Ident, o fresh.Options) (
	_ []*view.Materialized, exists bool, _ error) {
	if x.db.syncs == nil {
		return nil, false, nil
	}
	// If the last sync has shown the view, the manifest need not be read both before and after this
	// one.
	id := name[len(name)-1]
	if known, _ := x.jobs.Visible(job, x.db.syncs.Last(job)); viewNamed(known, id) == nil {
		views, exists, err := x.viewsOf(ctx, job)
		if err != nil || x.relationNamed(job, views, id) == (jobRelation{}) {
			return views, exists, err
		}
	}
	names := x.namesIn(job, name)
	o.Awaits = func(r fresh.Result) string { return x.waitAmong(job, r, names) }
	_, err := fetch(x, syncOfJob(job), func() (struct{}, error) { return struct{}{}, x.syncJob(ctx, job, o) })
	if errors.Is(err, objstore.ErrNotFound) { // the job has been removed since the last sync
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	return x.viewsOf(ctx, job)
}

// namesIn returns the names by which the statement may refer to relations of a job, also through
// plain views. One commit must serve them all. The caller holds the lock.
func (x *execution) namesIn(job string, first []parser.Ident) []parser.Ident {
	names := []parser.Ident{first[len(first)-1]}
	seen := map[*relation]bool{}
	for refs := parser.NodesOf[*parser.TableRef](x.Tree); len(refs) > 0; refs = refs[1:] {
		name := refs[0].Name
		if len(name) == 1 || name[len(name)-2].Normalized() == job {
			names = append(names, name[len(name)-1])
		}
		if r, err := x.lookup(name); err == nil && r.view != nil && !seen[r] {
			seen[r] = true
			refs = append(refs, parser.NodesOf[*parser.TableRef](r.view.Query)...)
		}
	}
	return names
}

// waitAmong describes a build or an outage that holds up a relation with one of some names, or
// returns "".
func (x *execution) waitAmong(job string, synced fresh.Result, names []parser.Ident) string {
	commit := synced.Commit
	views, _ := x.jobs.Visible(job, commit) // viewsOf reports a damaged plan
	for _, id := range names {
		if v := viewNamed(views, id); v != nil {
			if why := synced.DescribeWait(v); why != "" {
				return why
			}
			continue
		}
		if synced.Outage == nil && !checkpoint.HasUnfinishedResults(commit.Manifest()) { // which saves listing the tables
			continue
		}
		tables, _ := commit.MirroredTables()
		if t := tableNamed(tables, id); t != nil && t.IsBeingRead() {
			return fmt.Sprintf("table %s is being read for a view", t.Name)
		} else if t != nil && synced.Outage != nil {
			return synced.DescribeOutage()
		}
	}
	return ""
}

// syncJob waits until a job has committed all earlier input. The statement then sees such a commit,
// unless it or its transaction has already read rows of the job. The caller must have checked the
// grants, and must not hold the lock.
//
// If the job is stopped, has failed or cannot be reached, the error matches fresh.ErrUnreachable.
func (x *execution) syncJob(ctx context.Context, job string, o fresh.Options) error {
	synced, err := x.db.syncs.Sync(ctx, job, o)
	if failure, ok := errors.AsType[*fresh.Error](err); ok {
		return x.explainSync(job, failure, o.Edit)
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	x.jobs.Advance(job, synced.Commit)
	if x.synced == nil {
		x.synced = map[string]fresh.Result{}
	}
	synced.Commit = nil // An idle session must not keep it alive.
	x.synced[job] = synced
	delete(x.fetched, viewsOfJob(job))
	return nil
}

// syncError has the text and the SQLSTATE of its first error, and matches the second too.
type syncError [2]error

func (e syncError) Error() string   { return e[0].Error() }
func (e syncError) Unwrap() []error { return e[:] }

// explainSync describes the failure of a sync as far as the session's grants allow.
func (x *execution) explainSync(job string, e *fresh.Error, edit bool) error {
	text := fmt.Sprintf("job %s %s", e.Job, e.State)
	switch {
	case e.Job != job && !x.grants.Covers(e.Job):
		text = fmt.Sprintf("job %s follows another job, which %s", job, e.State)
	case e.Detail != "":
		text += ": " + x.visibleCause(e.Job, e.Detail)
	}
	if errors.Is(e, fresh.ErrUnreachable) {
		if _, isRefresh := x.Tree.(*parser.Refresh); !isRefresh && !edit {
			text += ". To read its last rows instead, SET max_staleness = -1"
		}
		return syncError{problem(notFresh, "%s", text), fresh.ErrUnreachable}
	}
	// The context has ended, at a timeout or because the client has canceled the statement.
	state, reason := sqlstate.QueryCanceled, "the statement was canceled"
	if cause, ok := errors.AsType[*parser.Error](e.Cause); ok {
		state, reason = cause.State, cause.Message
	}
	x.interruptedSync = problem(state, "%s; %s", reason, text)
	return syncError{x.interruptedSync, e.Cause}
}

// checkFresh refuses a view that the last sync of its job has not advanced. The job has set it
// aside or is building it, or it depends on a source or another job that cannot be reached.
func (x *execution) checkFresh(job string, v *view.Materialized) error {
	if stale := x.synced[job].Stale[v.Name]; stale != nil {
		return x.explainSync(job, stale, false)
	}
	if v.Building != "" {
		return problem(notFresh, "view %s.%s was being built (%s) when this transaction first read its job: "+
			"read the view in a new transaction", job, v.Name, v.Building)
	}
	if v.Failure == "" {
		return nil
	}
	return problem(notFresh, "view %s.%s has failed, and so cannot be refreshed: %s", job, v.Name,
		x.visibleCause(job, v.Failure))
}
