package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
	"github.com/sabot-stream/sabot/plan"
)

// resolve completes r.plan if the job has deferred parts, such as SQL. A run that has progress continues
// from the decisions of old, which may be nil, so only the sources that an edit has added are described.
func (r *jobProcess) resolve(ctx context.Context, old *pb.Manifest) error {
	if r.job == nil {
		return nil
	}
	outline, err := r.job.Plan()
	if err != nil {
		return err
	}
	defer func() { r.plan.Program = outline.Digest() }()
	if !r.job.Deferred() {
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
	start := sabot.Start{Earlier: d.was.Decisions, Describe: d.describe, Resnapshot: r.opt.Resnapshot,
		DisabledRules: r.opt.DisableRules}
	if d.old != nil {
		start.Stored = upgrade.StoredColumns(d.old, d.was)
	}
	p, err := r.job.Resolve(start)
	if err == nil { // the use of JSON operators decides which types are inferred
		if d.req.Schemaless, d.req.JSONMembers = planner.Schemaless(p); len(d.req.Schemaless)+len(d.req.JSONMembers) > 0 {
			p, err = r.job.Resolve(start)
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
	if err != nil && d.failure == nil && d.old != nil {
		return r.explainRenames(*d, err)
	}
	if err != nil {
		return cmp.Or(d.failure, err) // the failure has kept its kind, and may be retried
	}
	return nil
}

// renameSearchTimeout bounds the delay of an error while explainRenames waits for a source.
const renameSearchTimeout = 10 * time.Second

// explainRenames adds the renamed columns of the sources to the error of an edited job, which may have used a
// new name. Deferred parts keep the columns of their first start.
func (r *jobProcess) explainRenames(d describer, err error) error {
	ctx, cancel := context.WithTimeout(d.ctx, renameSearchTimeout)
	defer cancel()
	d.ctx = ctx
	// Without its earlier decisions, the job asks for all sources again. Only their columns matter here.
	_, _ = r.job.Resolve(sabot.Start{Describe: func(n *plan.Node) (*arrow.Schema, error) {
		now, failure := d.describe(n)
		known := knownOf(d.old, n.Name)
		if failure != nil || known == nil || known.Schema == nil {
			return now, failure
		}
		recorded := connectors.IdentityOf(known.Schema)
		for _, f := range connectors.IdentityOf(now).Fields {
			for _, column := range known.Schema.Fields() {
				id, _ := recorded.IDOf(column.Name)
				if id == f.ID && len(f.Path) == 1 && !known.Schema.HasField(f.Path[0]) {
					err = fmt.Errorf("%w\nSource %q has renamed a column to %q, which the job still knows as %q: use "+
						"that name", err, n.Name, f.Path[0], column.Name)
				}
			}
		}
		return now, nil
	}})
	return err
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

// openStored returns the graph of a manifest, with the connectors and functions of job. It does no I/O.
func openStored(job *sabot.Job, manifest *pb.Manifest, disabledRules []string) (*planner.Graph, error) {
	schemas, err := committedSchemas(manifest)
	if err != nil {
		return nil, err
	}
	p, err := committedPlan(manifest)
	if err != nil {
		return nil, err
	}
	if p, err = job.Attach(p); err != nil {
		return nil, err
	}
	graph, err := planner.Open(p, schemas, disabledRules...)
	if err == nil && !graph.Matches(manifest) {
		err = sabot.WithKind(sabot.Invalid, errors.New("its functions have other columns or other state"))
	}
	return graph, err
}
