package run

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/plan"
)

// sourceInfo is the result of a source's Describe.
type sourceInfo struct {
	schema *arrow.Schema
	splits []connectors.Split
	// The identity in schema continues the recorded one. These are the two from which it derives.
	recorded, found connectors.Identity
}

func schemasOf(now map[string]sourceInfo) map[string]*arrow.Schema {
	schemas := map[string]*arrow.Schema{}
	for name, d := range now {
		schemas[name] = d.schema
	}
	return schemas
}

// describe returns the schema and splits of each source, and records lookup table schemas in the
// plan. It reports all failures at once. known is the manifest to resume from, or nil.
func (r *jobProcess) describe(ctx context.Context, env connectors.Env,
	known *pb.Manifest) (map[string]sourceInfo, error) {
	out := map[string]sourceInfo{}
	var errs []error
	var missing []string // sources that have no input yet
	req := connectors.DescribeRequest{Env: env}
	req.Schemaless, req.JSONMembers = planner.Schemaless(r.plan)
	was := &plan.Plan{}
	if known != nil {
		var err error
		if was, err = committedPlan(known); err != nil {
			return nil, err
		}
	}
	for _, n := range r.plan.Nodes {
		if n.Source == nil {
			continue
		}
		// The committed description applies only if the source still reads the same input.
		req.Known = nil
		from, w := known, was.Node(n.Name)
		if s := checkpoint.SuspendedOf(known.GetSuspended(), n.Name, n.Source.Identity); w == nil && s.GetSource() != nil {
			from, w = &pb.Manifest{Job: known.Job, Objects: known.Objects, Sources: []*pb.Source{s.Source}}, n
		}
		if w != nil && w.Source != nil && w.Source.Identity == n.Source.Identity && !r.rereads(n) {
			req.Known = knownOf(from, n.Name)
		}
		if req.Known != nil {
			req.Known.Archived = r.archivedSplits(ctx, from, checkpoint.SourceOf(from, n.Name))
		}
		req.Starting, req.SkipLost, req.Warn = true, n.Source.SkipLost, r.warnOf(n.Name)
		schema, splits, err := n.Impl.(connectors.Source).Describe(ctx, req)
		// A replay does not need the input that the job has finished.
		if err != nil && r.replays && req.Known != nil && req.Known.Schema != nil {
			r.opt.Notice(fmt.Sprintf("Source %q keeps its committed columns: %v", n.Name, err))
			schema, splits, err = req.Known.Schema, req.Known.Splits, nil
		}
		// A resumed run can start during a source outage.
		if sabot.KindOf(err) == sabot.Retry && req.Known != nil && req.Known.Schema != nil {
			r.opt.Notice(fmt.Sprintf("Source %q cannot be reached yet: %v", n.Name, err))
			schema, splits, err = req.Known.Schema, req.Known.Splits, nil
		}
		if err != nil {
			// Waiting for a source that an edit has added would silently pause the other sources.
			if errors.Is(err, connectors.ErrNoInput) && (known == nil || req.Known != nil) {
				missing = append(missing, n.Name)
			}
			errs = append(errs, fmt.Errorf("source %q (%s): %w", n.Name, n.At, connectors.OfSource(n.Impl).Advise(err, n.Name)))
			continue
		}
		info := sourceInfo{schema: connectors.KeepAnnotations(batch.NormalizeSchema(schema), schema), splits: splits}
		if req.Known != nil && !slices.Contains(r.opt.Resnapshot, n.Name) {
			info.follow(connectors.IdentityOf(req.Known.Schema))
		}
		out[n.Name] = info
	}
	req.Known = nil
	r.plan = r.plan.KeepChangelogs(was)
	errs = append(errs, r.describeTables(ctx, req, was)...)
	if len(errs) > 0 && ctx.Err() != nil { // interrupted while waiting for a source
		return nil, context.Cause(ctx)
	}
	if len(errs) > 0 && len(missing) == len(errs) {
		return out, &noInputError{errors.Join(errs...), missing, req}
	}
	return out, errors.Join(errs...)
}

// warnOf returns the connectors.Env.Warn of a source.
func (r *jobProcess) warnOf(source string) func(string) {
	return func(text string) { r.noticeOnce(fmt.Sprintf("Warning: source %q: %s.", source, text)) }
}

// knownOf returns a source's committed description, or nil.
func knownOf(manifest *pb.Manifest, source string) *connectors.Known {
	s := checkpoint.SourceOf(manifest, source)
	if s == nil {
		return nil
	}
	known := &connectors.Known{}
	if schema, err := pack.DecodeSchema(s.Schema); err == nil { // committedSchemas reports the error
		known.Schema = schema
	}
	for _, sp := range s.Splits {
		known.Splits = append(known.Splits, splitOf(sp))
	}
	return known
}
