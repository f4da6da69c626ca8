package session

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/internal/worker/inline"
	"github.com/sabot-stream/sabot/view"
)

// describeJobView returns the entry of pg_catalog for a materialized view, without its name.
func (x *execution) describeJobView(ctx context.Context, job string, v *view.Materialized) pgcatalog.Relation {
	freshness := func() (view.Freshness, error) {
		f, err := x.freshnessOf(ctx, job)
		f.Error = x.visibleCause(job, f.Error)
		return f.Of(v), err
	}
	return pgcatalog.Relation{JobView: v.Name, Kind: "materialized view",
		Columns: v.Schema, Query: v.Query, Building: v.Building, Indexes: v.Indexes(), Freshness: freshness,
		Key: v.UniqueKey(), Comments: v.Comments, Rows: v.Rows, Bytes: &v.Bytes, Modifiers: v.TypeModifiers,
		Failure: x.visibleCause(job, v.Failure), Watermark: x.visibleWatermark(job, v), Omitted: v.Omitted,
		StateWarnings: x.visibleStateWarnings(job, v)}
}

// entryOf returns a relation of a job for the binder.
func (s *snapshot) entryOf(found jobRelation) (entry binder.Entry, err error) {
	if s.firstJob == nil {
		s.firstJob = found.catalog
	}
	switch found.named.Kind {
	case namespace.PlainView:
		s.inlinesView = true
		if entry.View, err = s.plainView(found.catalog, found.named); err == nil {
			entry.View = s.inside(found, *entry.View)
		}
	case namespace.DatabaseView:
		entry.View = s.databasesOf(found.catalog).View(found.named.Target)
	case namespace.Table:
		entry.Table, err = s.tableOfMirror(s.ctx, found)
		t := found.named.Target
		listed, _ := found.catalog.Plan.MirrorOf(t.Mirror).Table(t.Schema, t.Name)
		if err == nil {
			entry.Table.Collation = listed.Collation
		}
		entry.HasChildren = listed.HasChildren
		entry.Excluded = listed.Excluded
	default:
		entry.Table, err = s.tableOfView(s.ctx, found)
	}
	if entry.Table == nil || err != nil {
		return entry, err
	}
	database := found.job
	if found.named.Schema != found.job { // otherwise the name is the same either way
		database, err = s.database(s.ctx)
	}
	name := listedName(database, found.job, found.named)
	entry.Table.OID = s.oidOf(name[0], name[1])
	return entry, err
}

// tableOfView returns the rows of a job's materialized view.
func (x *execution) tableOfView(ctx context.Context, found jobRelation) (*algebra.Table, error) {
	job, v := found.job, found.view
	if err := x.checkHasServed(job, v); err != nil {
		return nil, err
	}
	x.warnOfView(ctx, job, v)
	if x.subscription != nil {
		return x.subscription.table(job, v)
	}
	x.databases.bind(v, boundRelation{jobRelation: found})
	return published.Table(v, x.advisorFor(found)), x.checkOnce(job, v.Name)
}

// maxAdvice limits the indexes that one session is advised to create.
const maxAdvice = 100

// advisorFor warns of the missing indexes of a view, once for each index and session.
func (x *execution) advisorFor(found jobRelation) published.Advisor {
	return func(columns string) {
		schema, name := strfunc.QuoteIdentifier(found.named.Schema), strfunc.QuoteIdentifier(found.named.Name)
		remedy := fmt.Sprintf("run CREATE INDEX ON %s.%s (%s)", schema, name, columns)
		if found.named.Statement == nil {
			remedy = fmt.Sprintf("add this to its job: CREATE INDEX ON %s (%s)", name, columns)
		}
		advice := fmt.Sprintf("this query scans all of view %s.%s. To read only the rows that it needs, %s", schema, name,
			remedy)
		if len(x.advice) < maxAdvice && !slices.Contains(x.advice, advice) {
			x.advice = append(x.advice, advice)
			x.warn(advice)
		}
	}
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
		for _, message := range describeViolations(job+"."+v.Name, v.Indexes()) {
			x.warn(message)
		}
	}
	x.warnOfClock(job, v)
	if v.NameWarning != "" {
		x.warn(fmt.Sprintf("view %s.%s has changed its meaning: %s", job, v.Name, x.visibleCause(job, v.NameWarning)))
	}
	x.warnOfEarlierRows(job, v)
	x.checkForStall(ctx, job, v.Name)
}

// warnOfEarlierRows notes that a view has stopped following its input, if it has.
func (x *execution) warnOfEarlierRows(job string, v *view.Materialized) {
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

// maxHeldBytes is the size up to which the result of a query over a job is held back.
const maxHeldBytes = 16 << 20

// heldOutput delays a result, because a statement can start over only as long as it has sent
// nothing.
type heldOutput struct {
	Output
	jobs     *published.Jobs
	share    *inline.Share // may be nil
	columns  *[]Column     // nil before Begin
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
	if !h.share.Offer(batch.Bytes(rows.Columns()) + rows.NumRows()) {
		if err := h.release(); err != nil {
			return err
		}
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
