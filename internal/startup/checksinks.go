package startup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
	"github.com/sabot-stream/sabot/internal/worker"
)

// sinkChecker validates the destinations of a job's sinks before rows are written to them, and
// compares their identities with the records of the resumed run.
type sinkChecker struct {
	basis
	env      *Env
	graph    *planner.Graph
	manifest *pb.Manifest // the first of this start

	mu        sync.Mutex            // guards inspected while checks run
	inspected map[string]inspection // by sink: the findings of the checks so far
	hasMissed atomic.Bool           // a destination could not be compared with the bucket
}

func newSinkChecker(env *Env, b basis, graph *planner.Graph, manifest *pb.Manifest) *sinkChecker {
	return &sinkChecker{basis: b, env: env, graph: graph, manifest: manifest, inspected: map[string]inspection{}}
}

// hasPublished reports whether a sink's destination should already contain rows from this run.
// manifest may be nil.
func hasPublished(manifest *pb.Manifest, sink string) bool {
	if manifest == nil {
		return false
	}
	rows := checkpoint.RowsInto(manifest, sink)
	for _, o := range manifest.Outputs {
		if o.Sink != sink {
			continue
		}
		if checkpoint.Reconciles(o) {
			return false
		}
		waiting, _ := checkpoint.SizeOf(o)
		rows -= waiting + o.Superseded
	}
	return rows > 0
}

// hasMoved reports whether a sink has another destination than in the stored plan, which may be nil.
func hasMoved(was *plan.Plan, sink *plan.Node) bool {
	if was == nil {
		return false
	}
	n := was.Node(sink.Name)
	return n == nil || n.Sink == nil || n.Sink.Identity != sink.Sink.Identity
}

// sinkCheck is the check of one sink.
type sinkCheck struct {
	run            func(context.Context) error
	numbersOutputs bool   // the destination skips the outputs whose numbers it has passed
	group          string // the checks of one group must not run together
}

// groupOf returns the sinkCheck.group of a sink. Destinations that consist of files are independent
// of one another. Other sinks may share things that a check creates or fences, such as a
// transactional id.
func groupOf(sink any) string {
	if _, isOwned := sink.(connectors.OwnedSink); isOwned {
		return connectors.OfSink(sink).Location
	}
	return ""
}

// runChecks calls do for each check, and returns the errors in the order of the checks.
func runChecks(checks []sinkCheck, do func(sinkCheck) error) error {
	errs := make([]error, len(checks))
	forEachInGroups(len(checks), func(i int) string { return checks[i].group }, func(i int) { errs[i] = do(checks[i]) })
	return errors.Join(errs...)
}

// checks returns the checks for the named sinks, or for all sinks if names is nil.
func (c *sinkChecker) checks(names map[string]bool) (all []sinkCheck) {
	if c.env.DryRun { // the check command reports each sink separately
		return nil
	}
	env := c.env.ForConnectors(c.run)
	env.Notice = c.env.noticeOnce
	for _, n := range c.graph.Nodes {
		_, ok := n.Spec.Impl.(connectors.Inspector)
		if !ok || n.Spec.Sink == nil || n.Spec.IsMirrorSink() || (names != nil && !names[n.Spec.Name]) {
			continue
		}
		numbers := connectors.OfSink(n.Spec.Impl).Transactional
		all = append(all, sinkCheck{group: groupOf(n.Spec.Impl), numbersOutputs: numbers, run: func(ctx context.Context) error {
			req := connectors.InspectRequest{
				Env:            env,
				Schema:         n.In[0].Columns,
				Published:      hasPublished(c.manifest, n.Spec.Name),
				Moved:          hasMoved(c.stored, n.Spec),
				ChangedColumns: edit.ChangedColumns(c.edited, n.Spec.Name, n.In[0].Columns),
			}
			found, err := c.inspect(ctx, c.graph.Plan, n.Spec, req)
			if err != nil {
				return fmt.Errorf("sink %q (%s): %w", n.Spec.Name, n.Spec.At, c.suggestFresh(ctx, n.Spec, req, err))
			}
			if !dryrun.Active(ctx) {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.inspected[n.Spec.Name] = found
			}
			return nil
		}})
	}
	if sink, ok := c.env.Job.DeadLetters.(connectors.Inspector); ok && names == nil {
		all = append(all, sinkCheck{group: groupOf(sink), run: func(ctx context.Context) error {
			if _, err := sink.Inspect(ctx, connectors.InspectRequest{Env: env, Schema: worker.DeadSchema}); err != nil {
				return fmt.Errorf("the dead-letter sink: %w", err)
			}
			return nil
		}})
	}
	return all
}

// check validates the named sinks, or all sinks if names is nil, before their first use.
func (c *sinkChecker) check(ctx context.Context, names map[string]bool) error {
	// These checks may create their destinations, and the namespaces that those share, so they run
	// in turn.
	var errs []error
	for _, check := range c.checks(names) {
		errs = append(errs, check.run(ctx))
	}
	return errors.Join(errs...)
}

const (
	// recheckTimeout bounds the time that recheck adds to startup.
	recheckTimeout = 10 * time.Second
	// A server that has just restarted may not have loaded all topics or tables, so a sink is
	// rejected only after several failed checks.
	rechecks     = 4
	recheckPause = time.Second
)

// recheck validates the sinks of a resumed job, because a topic or table may have been deleted
// or a permission revoked. An unreachable destination is not an error: its rows stay in the bucket,
// and the job's status shows the cause.
func (c *sinkChecker) recheck(ctx context.Context) error {
	// All sinks share one deadline, so an outage delays startup by at most recheckTimeout.
	within, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	err := runChecks(c.checks(nil), func(check sinkCheck) error {
		err := check.run(within)
		// Confirm an Invalid error, because a restarting server may not have loaded its catalog
		// yet.
		for range rechecks - 1 {
			_, changed := errors.AsType[*connectors.ChangeError](err) // the server has shown another table
			if changed || base.KindOf(err) != base.Invalid || c.env.Clock.Sleep(within, recheckPause) != nil {
				break
			}
			err = check.run(within)
		}
		// After the deadline, any error may be a side effect of the cancellation, so it is not
		// fatal.
		isFatal := within.Err() == nil && base.KindOf(err) != base.Retry
		// In a running job, such a sink fails alone. A new term must not turn that into a stop.
		_, changed := errors.AsType[*connectors.ChangeError](err)
		if c.intent.isLaterTerm && !changed && base.KindOf(err) == base.Invalid {
			isFatal = false
		}
		if err == nil || ctx.Err() != nil || isFatal {
			return err
		}
		if check.numbersOutputs {
			c.hasMissed.Store(true)
		}
		c.env.Notice(fmt.Sprintf("Cannot be reached yet, so its rows wait in the bucket: %v", err))
		return nil
	})
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// try runs the checks of a changed job without changing a destination.
func (c *sinkChecker) try(ctx context.Context, changed map[string]bool) (*SinkTrial, error) {
	ctx = dryrun.With(ctx, nil)
	if err := c.check(ctx, changed); base.KindOf(err) == base.Invalid { // the real check reports other errors
		return &SinkTrial{Rejection: err}, nil
	}
	undrained, err := c.findUndrained(ctx)
	return &SinkTrial{Undrained: undrained}, err
}

// findUndrained returns a sink that rejects the older columns of a waiting output, or nil. After the
// commit, that output would stop the job at every start.
func (c *sinkChecker) findUndrained(ctx context.Context) (*edit.Item, error) {
	for _, n := range c.graph.Nodes {
		sink, ok := n.Spec.Impl.(connectors.Inspector)
		if !ok || !n.Spec.Publishes() || n.Spec.IsMirrorSink() {
			continue
		}
		checked := schemacodec.Encode(n.In[0].Columns)
		for _, o := range c.manifest.Outputs {
			if o.Sink != n.Spec.Name || o.Destination != "" || bytes.Equal(o.Schema, checked) {
				continue
			}
			columns, err := schemacodec.Decode(o.Schema)
			checked = o.Schema
			if err != nil {
				return nil, err
			}
			req := connectors.InspectRequest{Env: c.env.ForConnectors(c.run), Sink: o.Sink, Schema: columns}
			req.Identity = worker.RecordedIdentity(c.manifest, o.Sink, connectors.OfSink(sink))
			_, err = sink.Inspect(ctx, req)
			// This start forgets a dropped or renamed column, and a drain could not write it either.
			change, changed := errors.AsType[*connectors.ChangeError](err)
			if changed && (change.Kind == connectors.Dropped || change.Kind == connectors.Renamed) {
				req.Identity.Fields = nil
				_, err = sink.Inspect(ctx, req)
			}
			if base.KindOf(err) == base.Invalid {
				reason := fmt.Sprintf("it cannot publish the waiting rows with the old columns: %v", err)
				return &edit.Item{Kind: "sink", Name: o.Sink, Outcome: edit.Drain, Reason: reason}, nil
			}
		}
	}
	return nil, nil
}
