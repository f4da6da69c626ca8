// Package published presents the materialized views that jobs keep in a bucket as tables of a
// query.
//
// A table reads only the rows that its query demands, if it can find them by the view's key or in
// an index. The conditions become ranges of an index column by column, as in System R (Selinger et
// al., 1979): single values for the leading columns, and then any intervals. The query still
// filters and sorts, so a table may return too many rows, but never too few.
//
// Omitting the filter and the sort would be safe only if the index agreed with every comparison
// between different types.
package published

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/view"
)

// Jobs gives one statement one commit of each job: the result of view.Cache.Recent when it first
// asks for the job.
type Jobs struct {
	Bucket objstore.Bucket // nil: there are no jobs
	Only   string          // hides all other jobs; may be empty
	Cache  *view.Cache     // of Bucket; outlives the statement
	Pins   *Pins           // replaces the newest commits; may be nil
	Grants Grants          // hides all other views

	// NeedsNewest makes the statement see even the commits that view.Cache.Recent may lack.
	NeedsNewest bool

	opened map[string]*view.View // nil for a job that does not exist
	fixed  map[string]bool       // see Fix

	DatabaseViews *DatabaseViews
	describing    time.Duration // see maxDescribing
	OmitsViews    bool          // is set once DescribeView has had no time for a view
}

// Names lists the jobs of which the user may read anything.
func (j *Jobs) Names(ctx context.Context) ([]string, error) {
	switch {
	case j.Bucket == nil, j.Only != "" && !j.mayRead(j.Only):
		return nil, nil
	case j.Only != "":
		return []string{j.Only}, nil
	}
	jobs, err := checkpoint.ListJobs(ctx, j.Bucket)
	return slices.DeleteFunc(jobs, func(job string) bool { return !j.mayRead(job) }), err
}

// Catalog returns the catalog of a job, or nil if the user sees no such job.
func (j *Jobs) Catalog(ctx context.Context, job string) (*Catalog, error) {
	if _, known := j.opened[job]; !known && j.mayRead(job) {
		v, err := j.open(ctx, job)
		if err != nil {
			return nil, err
		}
		j.remember(job, v)
	}
	return j.CatalogOf(job, j.opened[job])
}

func (j *Jobs) mayRead(job string) bool {
	return j.Bucket != nil && (j.Only == "" || job == j.Only) && checkpoint.CheckName(job) == nil && j.Grants.mentions(job)
}

func (j *Jobs) remember(job string, v *view.View) {
	if j.opened == nil {
		j.opened = map[string]*view.View{}
	}
	j.opened[job] = v
}

// opensAtOnce limits the requests of OpenAll.
const opensAtOnce = 16

// OpenAll reads the commits of several jobs together, for later calls of Catalog. Those report any
// errors.
func (j *Jobs) OpenAll(ctx context.Context, jobs []string) {
	found := make([]*view.View, len(jobs))
	var reads errgroup.Group
	reads.SetLimit(opensAtOnce)
	for i, job := range jobs {
		if _, known := j.opened[job]; !known && j.mayRead(job) {
			reads.Go(func() (err error) {
				found[i], err = j.open(ctx, job)
				return err
			})
		}
	}
	_ = reads.Wait() // Catalog tries again
	for i, v := range found {
		if v != nil {
			j.remember(jobs[i], v)
		}
	}
}

// open returns the commit to read, or nil if there is no such job.
func (j *Jobs) open(ctx context.Context, job string) (*view.View, error) {
	if j.Pins != nil {
		if v, ok := j.Pins.load(job); ok {
			return v, nil
		}
	}
	find := j.Cache.Recent
	if j.NeedsNewest {
		find = j.Cache.Newest
	}
	v, err := find(ctx, job)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, err
	}
	if j.Pins != nil {
		v = j.Pins.loadOrStore(job, v)
	}
	return v, nil
}

// Fix keeps the commit of a job that has been opened, because the statement is about to read its rows.
// Until then, Advance may replace a commit that has only served to resolve names or to list views.
func (j *Jobs) Fix(job string) {
	if j.fixed == nil {
		j.fixed = map[string]bool{}
	}
	j.fixed[job] = true
	if j.Pins != nil { // another session with these pins may have advanced them
		j.remember(job, j.Pins.fix(job))
	}
}

// IsFixed reports whether Fix has been called for the job, by this statement or one with the same Pins.
func (j *Jobs) IsFixed(job string) bool {
	return j.fixed[job] || (j.Pins != nil && j.Pins.isFixed(job))
}

// Advance replaces the commit of a job with a newer one. It reports false if the commit is fixed.
func (j *Jobs) Advance(job string, commit *view.View) bool {
	if j.fixed[job] || (j.Pins != nil && !j.Pins.advance(job, commit)) {
		return false
	}
	j.remember(job, commit)
	return true
}

// View returns a job that Catalog has found.
func (j *Jobs) View(job string) *view.View { return j.opened[job] }

// Commit identifies the commit of a job that Catalog has opened. It is zero if there is none.
func (j *Jobs) Commit(job string) (id [3]uint64) {
	if v := j.opened[job]; v != nil {
		id = [3]uint64{uint64(v.Manifest().Term), v.Epoch(), uint64(v.Manifest().CommittedUs)}
	}
	return id
}

// OpenedNames returns the jobs whose commits the statement has opened.
func (j *Jobs) OpenedNames() (names []string) {
	for name, commit := range j.opened {
		if commit != nil {
			names = append(names, name)
		}
	}
	return names
}

// Opened returns the commit of a job that Catalog has found.
func (j *Jobs) Opened(job string) *view.View { return j.opened[job] }

// InUse reports whether the statement has found a job.
func (j *Jobs) InUse() bool {
	for _, v := range j.opened {
		if v != nil {
			return true
		}
	}
	return false
}

// Reset forgets the commits. Later calls see newer commits.
func (j *Jobs) Reset() { j.opened, j.fixed = nil, nil }
