package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/control/fresh"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/view"
)

// maxAlignments bounds the attempts to find a checkpoint and a snapshot with the same transactions.
const maxAlignments = 50

// VerifyView compares a materialized view with the result of its query in the database that it reads.
// The job's Patience bounds the whole comparison.
func (j *Job) VerifyView(ctx context.Context, commits *view.Cache, name string) Result {
	c := viewComparison{Job: j, commits: commits, result: Result{View: name, Began: j.Store.Clock.Now()}}
	c.find = func(at *view.View) (*storedRows, error) { return materializedRows(at, name) }
	c.queryIn = func(p *plan.Plan) (*viewQuery, error) {
		return newViewQuery(p, j.Outline, p.Relation(plan.MaterializedRelation.ID(name)), plan.Target{Name: name})
	}
	return c.conclude(ctx)
}

// conclude runs the comparison, and returns its result.
func (c *viewComparison) conclude(ctx context.Context) Result {
	patience := cmp.Or(c.Patience, DefaultPatience)
	ctx, cancel := context.WithTimeoutCause(ctx, patience,
		fmt.Errorf("the comparison has exceeded its timeout of %s", patience))
	defer cancel()
	err := c.run(ctx)
	// A job that runs only until it is idle deletes earlier checkpoints whenever it has caught up. That
	// shows before the query runs.
	for attempt := 1; errors.Is(err, view.ErrStale) && attempt < maxAttempts; attempt++ {
		err = c.run(ctx)
	}
	r := c.result
	switch {
	case errors.Is(err, rowhash.ErrIncomparable):
		r.Verdict, r.Reason = Skipped, explain(err)
	case err != nil:
		r.Verdict, r.Reason = Failed, explain(cmp.Or(context.Cause(ctx), err))
	case r.Differing == 0:
		r.Verdict = Equal
	case c.query.doubt != "":
		r.Verdict, r.Reason = Unconfirmed, c.query.doubt
	default:
		r.Verdict, r.Reason = Different, strings.Join(c.rows.warnings, "; ")
	}
	return r
}

// viewComparison compares the job's result of a view with that of the database.
type viewComparison struct {
	*Job
	commits *view.Cache
	find    func(*view.View) (*storedRows, error)
	queryIn func(*plan.Plan) (*viewQuery, error) // takes the plan of a checkpoint at which find has succeeded

	result Result
	query  *viewQuery
	rows   *storedRows // as of the database's snapshot
	at     time.Time   // the value of now() in them
}

// viewCommit is a checkpoint at which a view serves.
type viewCommit struct {
	*view.View
	rows    *storedRows
	stopped error // why the job could not be asked to catch up, or nil
}

func (c *viewComparison) run(ctx context.Context) error {
	first, err := c.synced(ctx) // The job may have a migration to follow.
	if err != nil {
		return err
	}
	manifest := first.Manifest()
	p, err := checkpoint.PlanOf(manifest)
	if err != nil {
		return err
	}
	if c.query, err = c.queryIn(p); err != nil {
		return err
	}
	tables := c.query.tables
	db, err := tables[0].Source.OpenQuerier(ctx, c.envOf(manifest), tables)
	if err != nil {
		return err
	}
	defer db.Close()
	if err := c.query.lookUpFunctions(ctx, db); err != nil {
		return err
	}
	if err := c.align(ctx, db, first.rows); err != nil {
		return err
	}
	var readings []restatedQuery
	for reading := range parser.TiesLast + 1 {
		query, err := c.query.restate(db, c.at, reading)
		if err != nil {
			return err
		}
		readings = append(readings, query)
	}
	diff, err := newRowDiff(c.rows)
	if err != nil {
		return err
	}
	defer diff.close()
	// The view comes first, because the job keeps a checkpoint only for a while.
	if err := diff.addView(ctx); err != nil {
		return err
	}
	return c.compare(ctx, db, diff, readings)
}

// compare runs the readings of the query, which are indexed by parser.Reading, until one decides.
func (c *viewComparison) compare(ctx context.Context, db rowhash.Querier, diff *rowDiff,
	readings []restatedQuery) error {
	var reportErr error
	open := readings[parser.AsWritten]
	queries := func(yield func(rowhash.Query) bool) {
		for i, query := range readings {
			reading := parser.Reading(i)
			variesOrder := reading == parser.Sorted || reading == parser.Reversed
			if (variesOrder && !open.hasOpenOrder) || (reading >= parser.TiesFirst && open.ties == "") {
				continue
			}
			diff.begin(reading)
			if !yield(query.Query) {
				return
			}
			if reading <= parser.Sorted { // Its result is a right one.
				if reportErr = diff.report(ctx, &c.result); reportErr != nil || c.result.Differing == 0 {
					return
				}
			}
		}
	}
	err := cmp.Or(db.Run(ctx, queries, diff.addExpected), reportErr)
	if err != nil && (len(diff.readings) <= 1 || ctx.Err() != nil) {
		return err
	}
	if c.result.Differing == 0 || len(diff.readings) == 1 {
		return nil
	}
	doubt := "an aggregate has its values in another order"
	if open.ties != "" {
		doubt = open.ties + " may choose among rows that tie in its order"
	}
	if err != nil {
		c.query.doubt = fmt.Sprintf("%s, which could not be checked: %s", doubt, explain(err))
		return nil
	}
	found, err := diff.reportUnexplained(ctx, &c.result, aggregatesChoices(c.query.plan, c.query.node))
	if !found {
		c.query.doubt = doubt
	}
	return err
}

func (c *viewComparison) newest(ctx context.Context) (commit viewCommit, err error) {
	if commit.View, err = c.commits.Newest(ctx, c.Store.Paths.Job()); err != nil {
		return commit, err
	}
	commit.rows, err = c.find(commit.View)
	return commit, err
}

// synced is like newest, but first lets the job catch up if it is running.
func (c *viewComparison) synced(ctx context.Context) (viewCommit, error) {
	stopped := c.Sync(ctx, false)
	if stopped != nil && !errors.Is(stopped, fresh.ErrUnreachable) {
		return viewCommit{}, stopped
	}
	commit, err := c.newest(ctx)
	commit.stopped = stopped
	return commit, err
}

// align sets c.rows, and gives db the matching snapshot. The view must still have the planned definition.
func (c *viewComparison) align(ctx context.Context, db rowhash.Querier, planned *storedRows) error {
	for range maxAlignments {
		var commit viewCommit
		found, err := db.Align(ctx, func(ctx context.Context) (rowhash.Checkpoint, error) {
			next, err := c.synced(ctx)
			if err != nil {
				return rowhash.Checkpoint{}, err
			}
			commit = cmp.Or(commit, next)
			return c.checkpointOf(next), nil
		})
		switch {
		case err != nil:
			return err
		case commit.rows.definition != planned.definition:
			return errReplaced
		case found:
			c.rows, c.at = commit.rows, time.UnixMicro(commit.Manifest().ClockUs)
			if commit.stopped != nil { // Nothing has flushed the log, or checked for DDL.
				c.query.doubt = explain(commit.stopped)
			}
			return nil
		case commit.stopped != nil:
			return fmt.Errorf("its tables have changed since the last checkpoint, and %w", commit.stopped)
		}
	}
	return fmt.Errorf("none of %d checkpoints has matched a snapshot of the database, because too many transactions "+
		"commit at once: verify the view at a quieter time", maxAlignments)
}

func (c *viewComparison) checkpointOf(commit viewCommit) rowhash.Checkpoint {
	at, manifest := rowhash.Checkpoint{IsFresh: commit.stopped == nil}, commit.Manifest()
	if manifest.Transaction != nil { // Readers get the rows of an earlier checkpoint.
		return at
	}
	for _, source := range c.query.plan.SourcesOf(c.query.node) {
		if source.Source.Constant {
			continue
		}
		for _, split := range checkpoint.SourceOf(manifest, source.Name).GetSplits() {
			at.Positions = append(at.Positions, connectors.Position(split.Position))
		}
	}
	return at
}
