package run

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/plan"
)

// sinkCheck validates a sink's destination before rows are written to it.
type sinkCheck func(context.Context, connectors.Env) error

// hasPublished reports whether a sink's destination should already contain rows from this run.
// manifest is nil for a new run.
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

// hasMoved reports whether a sink has another destination than in old, which may be nil.
func hasMoved(old *pb.Manifest, sink *plan.Node) bool {
	if old == nil {
		return false
	}
	was, err := committedPlan(old)
	if err != nil {
		return false // the start reports it
	}
	n := was.Node(sink.Name)
	return n == nil || n.Sink == nil || n.Sink.Identity != sink.Sink.Identity
}

// noticeOnce deduplicates notices, because a connector may be asked several times during startup.
func (r *jobProcess) noticeOnce(text string) {
	if _, shown := r.shownNotices.LoadOrStore(text, true); !shown {
		r.opt.Notice(text)
	}
}

// sinkChecks returns the checks for the named sinks, or for all sinks if names is nil.
func (r *jobProcess) sinkChecks(graph *planner.Graph, manifest *pb.Manifest, names map[string]bool) (all []sinkCheck) {
	if r.dryRun { // the check command reports each sink separately
		return nil
	}
	for _, n := range graph.Nodes {
		_, ok := n.Spec.Impl.(connectors.Checker)
		if !ok || n.Spec.Sink == nil || (names != nil && !names[n.Spec.Name]) {
			continue
		}
		all = append(all, func(ctx context.Context, env connectors.Env) error {
			found, err := r.inspect(ctx, graph.Plan, n.Spec, connectors.CheckRequest{
				Env:            env,
				Schema:         n.In[0].Columns,
				Published:      hasPublished(manifest, n.Spec.Name),
				Moved:          hasMoved(r.resumed, n.Spec),
				ChangedColumns: upgrade.ChangedColumns(r.upgraded, n.Spec.Name, n.In[0].Columns),
			})
			if err != nil {
				return fmt.Errorf("sink %q (%s): %w", n.Spec.Name, n.Spec.At, err)
			}
			if !dryrun.Active(ctx) {
				r.inspected[n.Spec.Name] = found
			}
			return nil
		})
	}
	if c, ok := r.job.DeadLetterSink().(connectors.Checker); ok && names == nil {
		all = append(all, func(ctx context.Context, env connectors.Env) error {
			if _, err := c.Check(ctx, connectors.CheckRequest{Env: env, Schema: worker.DeadSchema}); err != nil {
				return fmt.Errorf("the dead-letter sink: %w", err)
			}
			return nil
		})
	}
	return all
}

// checkSinks validates the named sinks, or all sinks if names is nil, before their first use.
func (r *jobProcess) checkSinks(ctx context.Context, env connectors.Env, graph *planner.Graph, manifest *pb.Manifest,
	names map[string]bool) error {
	env.Notice = r.noticeOnce
	var errs []error
	for _, check := range r.sinkChecks(graph, manifest, names) {
		errs = append(errs, check(ctx, env))
	}
	return errors.Join(errs...)
}

const (
	// recheckTimeout bounds the time that recheckSinks adds to startup.
	recheckTimeout = 10 * time.Second
	// A server that has just restarted may not have loaded all topics or tables, so a sink is
	// rejected only after several failed checks.
	rechecks     = 4
	recheckPause = time.Second
)

// recheckSinks validates the sinks of a resumed job, because a topic or table may have been deleted
// or a permission revoked. An unreachable destination is not an error: its rows stay in the bucket,
// and the job's status shows the cause. Failover skips the checks, since the job was just running.
func (r *jobProcess) recheckSinks(ctx context.Context, env connectors.Env, graph *planner.Graph,
	manifest *pb.Manifest) error {
	if r.standbyFingerprint != "" {
		return nil
	}
	env.Notice = r.noticeOnce
	// All sinks share one deadline, so an outage delays startup by at most recheckTimeout.
	within, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	var errs []error
	for _, check := range r.sinkChecks(graph, manifest, nil) {
		err := check(within, env)
		// Confirm an Invalid error, because a restarting server may not have loaded its catalog
		// yet.
		for range rechecks - 1 {
			_, changed := errors.AsType[*connectors.ChangeError](err) // the server has shown another table
			if changed || sabot.KindOf(err) != sabot.Invalid || r.opt.Clock.Sleep(within, recheckPause) != nil {
				break
			}
			err = check(within, env)
		}
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return context.Cause(ctx)
		// After the deadline, any error may be a side effect of the cancellation, so it is not
		// fatal.
		case within.Err() == nil && sabot.KindOf(err) != sabot.Retry:
			errs = append(errs, err)
		default:
			r.opt.Notice(fmt.Sprintf("Cannot be reached yet, so its rows wait in the bucket: %v", err))
		}
	}
	return errors.Join(errs...)
}

// checkWaiting fails if a sink rejects the older columns of a waiting output. After the commit, that
// output would stop the job at every start.
func (r *jobProcess) checkWaiting(ctx context.Context, env connectors.Env, graph *planner.Graph,
	manifest *pb.Manifest) error {
	env.Notice = nil
	for _, n := range graph.Nodes {
		sink, ok := n.Spec.Impl.(connectors.Checker)
		if !ok || !n.Spec.Publishes() {
			continue
		}
		checked := pack.EncodeSchema(n.In[0].Columns)
		for _, o := range manifest.Outputs {
			if o.Sink != n.Spec.Name || o.Destination != "" || bytes.Equal(o.Schema, checked) {
				continue
			}
			columns, err := pack.DecodeSchema(o.Schema)
			checked = o.Schema
			if err != nil {
				return err
			}
			req := connectors.CheckRequest{Env: env, Sink: o.Sink, Schema: columns}
			req.Identity = worker.RecordedIdentity(manifest, o.Sink, connectors.OfSink(sink))
			_, err = sink.Check(dryrun.With(ctx, nil), req)
			// This start forgets a dropped or renamed column, and a drain could not write it either.
			change, changed := errors.AsType[*connectors.ChangeError](err)
			if changed && (change.Kind == connectors.Dropped || change.Kind == connectors.Renamed) {
				req.Identity.Fields = nil
				_, err = sink.Check(dryrun.With(ctx, nil), req)
			}
			if sabot.KindOf(err) == sabot.Invalid {
				reason := fmt.Sprintf("it cannot publish the waiting rows with the old columns: %v", err)
				r.decision.Items = append(r.decision.Items,
					upgrade.Item{Operator: o.Sink, Outcome: upgrade.Drain, Reason: reason})
				return r.checkUpgrade(*r.decision)
			}
		}
	}
	return nil
}
