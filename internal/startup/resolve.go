package startup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// Resolve returns the plan of the job with its deferred parts, and without its failed results. A
// run that has progress continues from the plan of last, which may be nil, so only the sources that
// an edit has added are described. stored is that plan, or nil if the caller has not decoded it.
//
// With an error, it returns the outline. With a NoInputError, that includes the source without input.
func Resolve(ctx context.Context, env *Env, flags Flags, last *pb.Manifest, stored *plan.Plan) (*plan.Plan, error) {
	job := env.Job
	failed, err := LeftOut(job.Outline, flags, last, env.Clock.Now())
	outline := withoutResults(job.Outline, failed)
	if err != nil || !planner.IsDeferred(outline) {
		return job.Outline, err
	}
	mirrors, err := planMirrors(ctx, env, flags, last)
	if err != nil {
		return job.Outline, err
	}
	d := &describer{ctx: ctx, was: &plan.Plan{}, bytes: map[string]int64{}}
	if hasProgress(last) && !flags.Fresh {
		if stored == nil {
			if stored, err = CommittedPlan(last); err != nil {
				return job.Outline, err
			}
		}
		d.old, d.was = last, stored
	}
	d.req = connectors.DescribeRequest{Env: env.ForConnectors(d.old.GetRun()), Starting: true, ColumnsOnly: true}
	req := planner.Start{Earlier: d.was, Describe: d.describe, Resnapshot: flags.Resnapshot, Rebuild: flags.Rebuild,
		SourceBytes: d.bytes, DisabledRules: flags.DisableRules, Mirrors: describeMirrors(mirrors)}
	if d.old != nil {
		req.Dropped = flags.droppedColumns()
		req.Stored = edit.StoredTables(d.old, d.was)
	}
	p, err := planner.Compile(outline, req)
	if err == nil { // the use of JSON operators decides which types are inferred
		if d.req.Schemaless, d.req.JSONMembers = planner.Schemaless(p); len(d.req.Schemaless)+len(d.req.JSONMembers) > 0 {
			p, err = planner.Compile(outline, req)
		}
	}
	switch {
	case err == nil:
		if err := checkQueriedTables(p, mirrors); err != nil {
			return job.Outline, err
		}
		p.Program = job.Outline.Program
		return withMirrors(p, mirrors), nil
	case ctx.Err() != nil:
		return job.Outline, context.Cause(ctx)
	case errors.Is(d.failure, connectors.ErrNoInput) && d.old == nil:
		missing := []*plan.Node{d.failed}
		p = &plan.Plan{Job: job.Outline.Job, Nodes: slices.Concat(missing, job.Outline.Nodes)}
		return p, &NoInputError{Sources: missing, Request: d.req, err: d.failure}
	case d.failure == nil && d.old != nil:
		return job.Outline, explainRenames(job, *d, req.Mirrors, err)
	}
	return job.Outline, cmp.Or(d.failure, err) // the failure has kept its kind, and may be retried
}

// renameSearchTimeout bounds the delay of an error while explainRenames waits for a source.
const renameSearchTimeout = 10 * time.Second

// explainRenames adds the renamed columns of the sources to the error of an edited job, which may have used a
// new name. Deferred parts keep the columns of their first start.
func explainRenames(job Job, d describer, mirrors []plan.Mirror, err error) error {
	ctx, cancel := context.WithTimeout(d.ctx, renameSearchTimeout)
	defer cancel()
	d.ctx = ctx
	d.req.ColumnsOnly = false // renames show in the identity
	// Without its earlier plan, the job asks for all sources again. Only their columns matter here.
	describe := func(n *plan.Node) (*arrow.Schema, error) {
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
	}
	_, _ = planner.Compile(job.Outline, planner.Start{Earlier: &plan.Plan{}, Mirrors: mirrors, Describe: describe})
	return err
}

// describer describes the inputs of deferred parts.
type describer struct {
	ctx context.Context
	req connectors.DescribeRequest
	old *pb.Manifest // nil in a new run
	was *plan.Plan

	bytes map[string]int64 // as in planner.Start.SourceBytes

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
		var splits []connectors.Split
		if schema, splits, err = n.Impl.(connectors.Source).Describe(d.ctx, req); err == nil {
			d.bytes[n.Name] = 0
			for _, s := range splits {
				d.bytes[n.Name] += s.Bytes
			}
			return connectors.KeepAnnotations(batch.NormalizeSchema(schema), schema), nil
		}
	}
	if d.failure == nil {
		d.failed, d.failure = n, fmt.Errorf("source %q (%s): %w", n.Name, n.At, err)
	}
	return nil, err
}
