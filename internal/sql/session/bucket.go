package session

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/view"
)

// listJobViews describes the views of all jobs. It lists all objects of the bucket.
func (x *execution) listJobViews(ctx context.Context) (all []pgcatalog.Relation, err error) {
	if x.jobs.Bucket == nil {
		return nil, nil
	}
	x.watch(always)
	type jobNames struct{}
	names, err := fetch(x, jobNames{}, func() ([]string, error) {
		names, err := x.jobs.Names(ctx)
		x.jobs.OpenAll(ctx, names)
		return names, err
	})
	if err != nil {
		return nil, err
	}
	for _, job := range names {
		views, _, err := x.viewsOf(ctx, job)
		if kind := base.KindOf(err); err != nil && kind != base.Invalid && kind != base.Corrupt {
			return nil, err // a single unreadable job fails only the queries that name it
		}
		var shares map[string]float64
		if len(views) > 0 && x.grants.Covers(job) { // a share also reveals the load of the other views
			shares = checkpoint.WorkShares(x.jobs.View(job).Manifest())
		}
		for _, v := range views {
			var cpuShare *float64
			if share, ok := shares[v.Name]; ok {
				cpuShare = &share
			}
			freshness := func() (view.Freshness, error) {
				f, err := x.freshnessOf(ctx, job)
				f.Error = x.visibleCause(job, f.Error)
				return f.Of(v), err
			}
			all = append(all, pgcatalog.Relation{Schema: job, Name: v.Name, Kind: "materialized view",
				Columns: v.Schema, Query: v.Query, Building: v.Building, Indexes: v.Indexes(), Freshness: freshness,
				Key: v.UniqueKey(), Comments: v.Comments, Rows: v.Rows, Bytes: &v.Bytes, Modifiers: v.TypeModifiers,
				Failure: x.visibleCause(job, v.Failure), Watermark: x.visibleWatermark(job, v), Omitted: v.Omitted,
				StateWarnings: x.visibleStateWarnings(job, v), CPUShare: cpuShare})
		}
		all = append(all, x.listMirrored(job)...)
	}
	return all, nil
}

// jobView returns the view or the mirrored table of a job that a name denotes, or nil if the name is
// not in the schema of a job.
func (x *execution) jobView(ctx context.Context, name []parser.Ident) (*algebra.Table, error) {
	found, err := x.findToRead(ctx, name)
	if found.table != nil {
		return x.tableOfMirror(ctx, found.job, found.table)
	}
	job, v := found.job, found.view
	if v == nil {
		return nil, err
	}
	if err := x.checkHasServed(job, v); err != nil {
		return nil, err
	}
	x.warnOfView(ctx, job, v)
	if x.subscription != nil {
		return x.subscription.table(job, v)
	}
	return published.Table(v), x.checkOnce(job, v.Name)
}

// jobRelation is a view or a mirrored table of a job. The zero value is neither.
type jobRelation struct {
	job   string
	view  *view.Materialized
	table *view.MirroredTable
}

// findInJobs is like jobView, but returns the relation itself. It never refreshes its job.
func (x *execution) findInJobs(ctx context.Context, name []parser.Ident) (jobRelation, error) {
	return x.searchJobs(name, func(job string) ([]*view.Materialized, bool, error) { return x.viewsOf(ctx, job) })
}

// findJobView is like findInJobs, but refuses a mirrored table.
func (x *execution) findJobView(ctx context.Context, name []parser.Ident) (string, *view.Materialized, error) {
	found, err := x.findInJobs(ctx, name)
	if found.table != nil {
		return "", nil, errNotAView(found.job, found.table)
	}
	return found.job, found.view, err
}

// searchJobs resolves a name in each job of the search path: among the views that viewsOf returns, and
// then among the mirrored tables of the commit that it has opened.
func (x *execution) searchJobs(name []parser.Ident,
	viewsOf func(job string) (_ []*view.Materialized, exists bool, _ error)) (jobRelation, error) {
	id, schemas := name[len(name)-1], append(x.Settings.SearchPath(), x.db.opt.Job)
	if len(name) > 1 {
		schemas = []string{name[len(name)-2].Normalized()}
	}
	var missing error
	for _, job := range schemas {
		if job == "public" {
			if _, err := x.lookup(name); err == nil {
				return jobRelation{}, nil
			}
		}
		if (job == "public" && len(name) == 1 && x.db.opt.Job != job) || len(name) > 2 {
			continue
		}
		views, exists, err := viewsOf(job)
		if err != nil {
			return jobRelation{}, err
		}
		if found := x.relationNamed(job, views, id); exists && found != (jobRelation{}) {
			x.foundIn(job, name)
			return found, nil
		}
		var names []string
		for _, v := range views {
			names = append(names, v.Name)
		}
		if exists && (len(name) > 1 || job == x.db.opt.Job) {
			missing = problem(sqlstate.UndefinedTable, "job %s has no view %q among %q%s", job, id.Name, names,
				base.DidYouMean(id.Name, names))
		}
	}
	return jobRelation{}, missing
}

// relationNamed returns the view or the mirrored table that an identifier denotes in a job that viewsOf
// has opened.
func (x *execution) relationNamed(job string, views []*view.Materialized, id parser.Ident) jobRelation {
	if v := viewNamed(views, id); v != nil {
		return jobRelation{job: job, view: v}
	}
	tables, _ := x.jobs.MirroredTables(job) // viewsOf has reported a damaged plan
	if t := tableNamed(tables, id); t != nil {
		return jobRelation{job: job, table: t}
	}
	return jobRelation{}
}

// tableNamed returns the mirrored table that an identifier denotes, or nil.
func tableNamed(tables []*view.MirroredTable, id parser.Ident) *view.MirroredTable {
	if found := binder.Find(tables, func(t *view.MirroredTable) string { return t.Name }, id.Identifier); len(found) == 1 {
		return tables[found[0]]
	}
	return nil
}

// viewNamed returns the view that an identifier denotes, or nil.
func viewNamed(views []*view.Materialized, id parser.Ident) *view.Materialized {
	if found := binder.Find(views, func(v *view.Materialized) string { return v.Name }, id.Identifier); len(found) == 1 {
		return views[found[0]]
	}
	return nil
}

// checkHasServed refuses to read a view that has failed without rows.
func (x *execution) checkHasServed(job string, v *view.Materialized) error {
	if v.Failure == "" || v.Earlier != nil {
		return nil
	}
	return problem(outsideHistory, "view %s.%s has failed before it was built: %s", job, v.Name,
		x.visibleCause(job, v.Failure))
}

// warnOfView notes all that the reader of a view's current rows must know. The caller holds the lock.
func (x *execution) warnOfView(ctx context.Context, job string, v *view.Materialized) {
	if x.subscription == nil { // a subscription reports them with each checkpoint
		x.warnOfOmissions(job, v.Name, v.Omitted)
	}
	x.warnOfClock(job, v)
	switch {
	case v.Earlier == nil: // its rows are current
	case v.Failure != "":
		reason, _, _ := strings.Cut(x.visibleCause(job, v.Failure), "\n")
		x.warn(fmt.Sprintf("view %s.%s has failed, and has its rows as of %s until it is built again: %s",
			job, v.Name, v.Earlier.Committed.UTC().Format(time.RFC3339), reason))
	case !v.Earlier.Redefined:
		x.warn(fmt.Sprintf("view %s.%s is still being built (%s), and has its rows as of %s until then",
			job, v.Name, v.Building, v.Earlier.Committed.UTC().Format(time.RFC3339)))
	default:
		x.warn(fmt.Sprintf("view %s.%s has the rows of its earlier definition as of %s, until the new one is built (%s)",
			job, v.Name, v.Earlier.Committed.UTC().Format(time.RFC3339), v.Building))
	}
	x.checkForFailure(ctx, job, v.Name)
}

// warnOfOmissions notes that the statement reads a view which lacks some rows.
func (x *execution) warnOfOmissions(job, name string, omitted view.Omitted) {
	for _, message := range x.describeOmissions(job, name, omitted) {
		x.warn(message)
	}
}

func (x *execution) describeOmissions(job, name string, omitted view.Omitted) []string {
	omitted.Reason = x.visibleCause(job, omitted.Reason)
	return omitted.Warnings(fmt.Sprintf("view %s.%s", job, name))
}

// checkOnce refuses a statement that would have to follow the changes of a job's view.
func (x *execution) checkOnce(job, name string) error {
	if c, ok := x.Tree.(*parser.CreateView); ok && c.Materialized {
		return problem(sqlstate.Unsupported, "a materialized view cannot follow %s.%s, which is in the bucket: "+
			"use CREATE VIEW, or create the materialized view in the job, as in CREATE MATERIALIZED VIEW %[1]s.name", job, name)
	}
	return nil
}

// checkFollowable refuses an input of a subscription that has no checkpoints.
func (x *execution) checkFollowable(input string) error {
	if x.subscription == nil {
		return nil
	}
	return problem(sqlstate.Unsupported, "SUBSCRIBE follows the views of one job, and cannot read %s: add the "+
		"query to a job, or repeat it, as with \\watch in psql", input)
}

// viewsOfJob is the key under which viewsOf keeps its result.
type viewsOfJob string

// viewsOf is published.Jobs.Views for a caller that holds the lock.
func (x *execution) viewsOf(ctx context.Context, job string) (_ []*view.Materialized, exists bool, _ error) {
	if x.jobs.Bucket == nil {
		return nil, false, nil
	}
	type jobViews struct {
		views  []*view.Materialized
		exists bool
	}
	found, err := fetch(x, viewsOfJob(job), func() (j jobViews, err error) {
		j.views, j.exists, err = x.jobs.Views(ctx, job)
		x.watchJob(job)
		return j, err
	})
	return found.views, found.exists, err
}

// maxHeldBytes is the size up to which the result of a query over a job is held back.
const maxHeldBytes = 16 << 20

// heldOutput delays a result, because a statement can start over only as long as it has sent
// nothing.
type heldOutput struct {
	Output
	jobs     *published.Jobs
	columns  *[]Column // nil before Begin
	batches  []arrow.RecordBatch
	bytes    int64
	released bool
}

func (h *heldOutput) Begin(columns []Column) error {
	h.columns = &columns
	if !h.jobs.InUse() {
		return h.release()
	}
	return nil
}

func (h *heldOutput) Rows(rows arrow.RecordBatch) error {
	if h.released {
		return h.Output.Rows(rows)
	}
	copies, all := make([]arrow.Array, rows.NumCols()), operator.Iota(int(rows.NumRows()))
	for i, c := range rows.Columns() {
		copies[i] = batch.Take(c, all)
	}
	h.batches = append(h.batches, array.NewRecordBatch(rows.Schema(), copies, rows.NumRows()))
	if h.bytes += batch.Bytes(copies) + rows.NumRows(); h.bytes > maxHeldBytes {
		return h.release()
	}
	return nil
}

func (h *heldOutput) release() error {
	if h.released || h.columns == nil {
		return nil
	}
	h.released = true
	err := h.Output.Begin(*h.columns)
	for i := 0; i < len(h.batches) && err == nil; i++ {
		err = h.Output.Rows(h.batches[i])
	}
	h.batches = nil
	return err
}
