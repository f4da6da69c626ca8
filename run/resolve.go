package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/plan"
)

// resolve completes r.plan if the job has deferred parts, such as SQL. A run that has progress continues
// from the decisions of old, which may be nil, so only the sources that an edit has added are described.
func (r *jobProcess) resolve(ctx context.Context, old *pb.Manifest) error {
	if r.job == nil || !r.job.Deferred() {
		return nil
	}
	d := &describer{ctx: ctx, was: &plan.Plan{}}
	d.req = connectors.DescribeRequest{Env: connectors.Env{Job: r.plan.Job, Log: r.opt.Log, Now: r.opt.Clock.Now},
		Starting: true}
	if old != nil && !r.opt.Fresh && (checkpoint.Begun(old) || old.FinishedUs != 0) {
		var err error
		if d.was, err = committedPlan(old); err != nil {
			return err
		}
		d.old, d.req.Run = old, old.Run
	}
	p, err := r.job.Resolve(d.was.Decisions, d.describe)
	if err == nil { // the use of JSON operators decides which types are inferred
		if d.req.Schemaless, d.req.JSONMembers = p.Schemaless(); len(d.req.Schemaless)+len(d.req.JSONMembers) > 0 {
			p, err = r.job.Resolve(d.was.Decisions, d.describe)
		}
	}
	switch {
	case err == nil:
		p.Job, r.plan = r.plan.Job, p
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case errors.Is(d.failure, connectors.ErrNoInput) && d.old == nil:
		r.plan = &plan.Plan{Job: r.plan.Job, Nodes: append([]*plan.Node{d.failed}, r.plan.Nodes...)}
		return &noInputError{d.failure, []string{d.failed.Name}, d.req}
	}
	if err != nil {
		return cmp.Or(d.failure, err) // the failure has kept its kind, and may be retried
	}
	return nil
}

// describer describes the inputs of deferred parts.
type describer struct {
	ctx context.Context
	req connectors.DescribeRequest
	old *pb.Manifest // nil in a new run
	was *plan.Plan

	failed  *plan.Node // the first input that could not be described
	failure error
}

func (d *describer) describe(n *plan.Node) (schema *arrow.Schema, err error) {
	if d.failure != nil && d.failed.Name == n.Name {
		return nil, d.failure
	}
	req := d.req
	if n.Lookup != nil {
		if schema, _, err = n.Impl.(connectors.Table).Describe(d.ctx, req); err == nil {
			return schema, nil
		}
	} else {
		if w := d.was.Node(n.Name); w != nil && w.Source != nil && w.Source.Identity == n.Source.Identity {
			req.Known = knownOf(d.old, n.Name)
		}
		if schema, _, err = n.Impl.(connectors.Source).Describe(d.ctx, req); err == nil {
			return connectors.KeepAnnotations(batch.NormalizeSchema(schema), schema), nil
		}
	}
	if d.failure == nil {
		d.failed, d.failure = n, fmt.Errorf("source %q (%s): %w", n.Name, n.At, err)
	}
	return nil, err
}

// resolveAs returns the plan of a job as the process that committed was has built it. It does no I/O.
func resolveAs(job *sabot.Job, was *plan.Plan) (*plan.Plan, error) {
	p, err := job.Plan()
	if job.Deferred() {
		p, err = job.Resolve(was.Decisions, func(*plan.Node) (*arrow.Schema, error) {
			return nil, errors.New("the committed job does not read it: use the same job as the coordinator")
		})
	}
	if err == nil {
		p.Job = was.Job
	}
	return p, err
}
