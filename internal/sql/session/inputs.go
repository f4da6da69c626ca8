package session

import (
	"context"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
)

// Changed reports whether another run may have a different result. It is always true for a query
// that reads the clock, the list of jobs, or a connector other than files. It is also true if an
// input cannot be checked, so that the next run reports the error.
func (in *Inputs) Changed(ctx context.Context) bool {
	return slices.ContainsFunc(in.changed, func(changed func(context.Context) bool) bool { return changed(ctx) })
}

func always(context.Context) bool { return true }

// watch adds an input, if the caller of the statement asks for them.
func (x *execution) watch(changed func(context.Context) bool) {
	if x.Inputs != nil {
		x.Inputs.changed = append(x.Inputs.changed, changed)
	}
}

// watchTables adds all relations of the DB. The caller holds the lock.
func (x *execution) watchTables() {
	db, version := x.db, x.db.version
	x.watch(func(ctx context.Context) bool {
		if db.lock(ctx) != nil {
			return true
		}
		defer db.unlock()
		return db.version != version || slices.ContainsFunc(db.relations, (*relation).isBehind)
	})
}

// watchJob adds a job that the statement has opened, or has found missing.
func (x *execution) watchJob(job string) {
	db, commit := x.db, x.jobs.Commit(job)
	x.watch(func(ctx context.Context) bool {
		jobs := db.jobs()
		_, err := jobs.Catalog(ctx, job)
		return err != nil || jobs.Commit(job) != commit
	})
}

// watchSource adds a source. It must precede the description of the source, or it could miss a
// change.
func (x *execution) watchSource(ctx context.Context, source connectors.Source) {
	files, ok := source.(file.Source)
	if !ok || x.Inputs == nil {
		x.watch(always)
		return
	}
	before, failure := files.Versions(ctx)
	same := func(a, b connectors.Split) bool { return a.ID == b.ID && a.Version == b.Version }
	x.watch(func(ctx context.Context) bool {
		now, err := files.Versions(ctx)
		return failure != nil || err != nil || !slices.EqualFunc(before, now, same)
	})
}
