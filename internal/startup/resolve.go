package startup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// Resolve returns the plan that a start from last, which may be nil, would have without client views. It returns
// a plan even with an error; see resolve.
func Resolve(ctx context.Context, env *Env, intent Intent, last *pb.Manifest) (*plan.Plan, error) {
	facts := Facts{Outline: env.Job.Outline, Last: checkpoint.Head{Manifest: last}}
	err := resolve(ctx, env, intent, &facts)
	return facts.Resolved, err
}

// resolve sets Facts.Resolved to the plan of the job with its deferred parts, and without its failed results. A
// run that has progress continues from its stored plan, so only the sources that an edit has added are described.
//
// After an error, that is the outline. With a NoInputError, it includes the source without input.
func resolve(ctx context.Context, env *Env, intent Intent, facts *Facts) error {
	last := facts.Last.Manifest
	facts.Resolved = facts.Outline
	failed, err := LeftOut(facts.Outline, intent, last, env.Clock.Now())
	outline := withoutResults(facts.Outline, failed)
	if err != nil || !planner.IsDeferred(outline) {
		return err
	}
	if intent.amending != nil {
		facts.mirrors = intent.amending.mirrors
	} else if facts.mirrors, err = planMirrors(ctx, env, intent, last); err != nil {
		return err
	}
	mirrors := facts.mirrors
	if err := intent.clients.checkDefaults(mirrors); err != nil {
		return err
	}
	d := &describer{ctx: ctx, env: env, was: &plan.Plan{}, mirrors: mirrors, bytes: map[string]int64{}}
	d.isAmending = intent.amending != nil
	if hasProgress(last) && !intent.StartOver {
		d.old, d.was = last, facts.Stored
	}
	if d.was == nil { // the caller has not decoded it
		if d.was, err = checkpoint.PlanOf(last); err != nil {
			return err
		}
	}
	d.req = connectors.DescribeRequest{Env: env.ForConnectors(d.old.GetRun()), Starting: true, ColumnsOnly: true}
	req := planner.Start{Earlier: d.was, Describe: d.describe, Resnapshot: intent.Resnapshot, Rebuild: intent.Rebuild,
		SourceBytes: d.bytes, DisabledRules: intent.DisableRules, Mirrors: describeMirrors(mirrors), Types: facts.types,
		DescribeUnread: d.describeUnread}
	if d.old != nil {
		req.Dropped = intent.droppedColumns(d.was)
		req.Stored = edit.StoredTables(d.old, d.was)
		maps.DeleteFunc(req.Stored, func(source string, _ plan.StoredTable) bool {
			return slices.Contains(intent.retypedTables(d.was), d.was.TableReadBy(source))
		})
	}
	p, unbound, err := d.compile(env, intent, outline, req)
	if err == nil && d.hasAsked { // the use of JSON operators decides which types are inferred
		if d.req.Schemaless, d.req.JSONMembers = schemalessOf(p); len(d.req.Schemaless)+len(d.req.JSONMembers) > 0 {
			p, unbound, err = d.compile(env, intent, outline, req)
		}
	}
	var refusal error
	if err == nil {
		refusal = intent.checkNotWidened(d.was, p)
	}
	if refusal != nil {
		req.Describe = func(n *plan.Node) (*arrow.Schema, error) {
			now, err := d.describe(n)
			if err != nil || !intent.followsMigration(d.was, n) {
				return now, err
			}
			return withoutAddedColumns(now, recordedSchemas(d.was, n.TableName())...), nil
		}
		// The statements that are built again share one source, so this fails if they need different columns.
		if p, unbound, err = d.compile(env, intent, outline, req); err != nil {
			return cmp.Or(d.failure, refusal)
		}
		err = intent.checkNotWidened(d.was, p)
	}
	_, isFromClient := errors.AsType[planner.ClientErrors](err)
	switch {
	case err == nil:
		if err := checkQueriedTables(p, mirrors); err != nil {
			return err
		}
		p.Program = outline.Program
		facts.mirrors = recordViews(env, p, mirrors, unbound)
		facts.Resolved, facts.Unbound = withMirrors(p, facts.mirrors), unbound
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case isFromClient:
		return err
	case errors.Is(d.failure, connectors.ErrNoInput) && d.old == nil:
		missing := []*plan.Node{d.failed}
		facts.Resolved = &plan.Plan{Job: outline.Job, Nodes: slices.Concat(missing, facts.Outline.Nodes)}
		return &NoInputError{Sources: missing, Request: d.req, err: d.failure}
	case d.failure == nil && d.old != nil && !d.isAmending:
		return explainRenames(env.Job, *d, req.Mirrors, err)
	}
	return cmp.Or(d.failure, err) // the failure has kept its kind, and may be retried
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
						"that name", err, n.QualifiedName(), f.Path[0], column.Name)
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
	env *Env
	req connectors.DescribeRequest
	old *pb.Manifest // nil in a new run
	was *plan.Plan

	mirrors []plannedMirror

	bytes map[string]int64 // as in planner.Start.SourceBytes

	isAmending bool // it must not ask a connector
	hasAsked   bool // a connector has described its columns

	failed  *plan.Node // the first input that could not be described
	failure error
}

// describeUnread implements planner.Start.DescribeUnread.
func (d *describer) describeUnread(n *plan.Node) (*arrow.Schema, error) {
	if t := queriedTable(d.mirrors, n); t.Listing != nil && t.IsOnDemand() {
		return t.Listing.Columns, nil
	}
	return d.describe(n)
}

// capturedColumns returns the columns of a mirrored table if the job captures it, and it has not
// changed. Otherwise it returns nil.
func (d *describer) capturedColumns(n *plan.Node) *arrow.Schema {
	t := queriedTable(d.mirrors, n)
	if t.Listing == nil || !t.IsOnDemand() {
		return nil
	}
	for _, reader := range d.was.Nodes {
		if !reader.QueriesTable(n.Mirror.Name, t.MirrorTable) {
			continue
		}
		if known := knownOf(d.old, reader.Name); isListedAsKnown(t.Listing, known) {
			return known.Schema
		}
	}
	return nil
}

func (d *describer) describe(n *plan.Node) (schema *arrow.Schema, err error) {
	if d.failure != nil && d.failed.Name == n.Name {
		return nil, d.failure
	}
	if schema = d.capturedColumns(n); schema != nil {
		return schema, nil
	}
	req := d.req
	needsConnector := n.Source == nil || !n.Source.Constant
	if t := queriedTable(d.mirrors, n); d.isAmending && t.Listing != nil && t.IsOnDemand() {
		return t.Listing.Columns, nil // These suffice to find a mistake, and any new source needs a start.
	}
	d.hasAsked = d.hasAsked || needsConnector
	if d.isAmending && needsConnector {
		err = errNeedsStart
	} else if n.Lookup != nil {
		if schema, _, err = n.Impl.(connectors.Table).Describe(d.ctx, req); err == nil {
			return schema, nil
		}
	} else {
		if w := d.was.Node(n.Name); w != nil && w.Source != nil && w.Source.Identity == n.Source.Identity {
			req.Known = knownOf(d.old, n.Name)
		}
		var splits []connectors.Split
		if schema, splits, err = d.env.describeSource(d.ctx, n, req); err == nil {
			d.bytes[n.Name] = 0
			for _, s := range splits {
				d.bytes[n.Name] += s.Bytes
			}
			return connectors.KeepAnnotations(batch.NormalizeSchema(schema), schema), nil
		}
	}
	if d.failure == nil {
		d.failed, d.failure = n, fmt.Errorf("source %q (%s): %w", n.QualifiedName(), n.At, err)
	}
	return nil, err
}
