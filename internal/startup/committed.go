package startup

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/rows/schemacodec"
)

// CommittedSchemas returns the manifest's source schemas by source name.
func CommittedSchemas(manifest *pb.Manifest) (map[string]*arrow.Schema, error) {
	out := map[string]*arrow.Schema{}
	for _, s := range manifest.Sources {
		schema, err := schemacodec.Decode(s.Schema)
		if err != nil {
			return nil, fmt.Errorf("source %q: %w", s.Name, err)
		}
		out[s.Name] = schema
	}
	return out, nil
}

// IsEmptied reports whether a recovery has discarded the state of old, which may be nil.
func IsEmptied(old *pb.Manifest) bool { return old.GetRecovery().GetFromStart() }

// knownOf returns a source's committed description, or nil.
func knownOf(manifest *pb.Manifest, source string) *connectors.Known {
	s := checkpoint.SourceOf(manifest, source)
	if s == nil {
		return nil
	}
	known := &connectors.Known{}
	if schema, err := schemacodec.Decode(s.Schema); err == nil { // CommittedSchemas reports the error
		known.Schema = schema
	}
	for _, sp := range s.Splits {
		known.Splits = append(known.Splits, splitOf(sp))
	}
	return known
}

// knownTable returns n's counterpart in another plan if it uses the same lookup table, or nil.
func knownTable(committed *plan.Plan, n *plan.Node) *plan.Node {
	for _, w := range committed.Nodes {
		isCounterpart := w.Name == n.Name || committed.Origins[w.Name].Written == n.Name
		if isCounterpart && w.Lookup != nil && w.Lookup.Identity == n.Lookup.Identity {
			return w
		}
	}
	return nil
}

// WithTables returns a copy of p with the lookup table schemas from recorded. It does not modify p,
// which may belong to the user.
func WithTables(p, recorded *plan.Plan) *plan.Plan {
	out := *p
	out.Nodes = slices.Clone(p.Nodes)
	for i, n := range out.Nodes {
		if n.Lookup == nil {
			continue
		}
		if w := knownTable(recorded, n); w != nil {
			out.Nodes[i] = planner.WithTable(n, w.Lookup.Columns, w.Lookup.Version)
		}
	}
	return &out
}

// splitOf converts a split from its manifest form to its connector form.
func splitOf(s *pb.Split) connectors.Split {
	after := make([]connectors.SplitID, len(s.After))
	for i, id := range s.After {
		after[i] = connectors.SplitID(id)
	}
	return connectors.Split{
		ID:          connectors.SplitID(s.Id),
		Version:     s.Version,
		After:       after,
		Bytes:       s.Bytes,
		Bounded:     s.Bounded,
		Ended:       s.Ended,
		Position:    connectors.Position(s.Position),
		Problem:     s.Problem,
		Interrupted: s.Interrupted,
	}
}

// storedSplits converts unread splits to their manifest form.
func storedSplits(splits []connectors.Split) (out []*pb.Split) {
	for _, s := range splits {
		x := &pb.Split{
			Id:       string(s.ID),
			Version:  s.Version,
			Bytes:    s.Bytes,
			Bounded:  s.Bounded,
			Position: string(s.Start),
			Ended:    s.Ended,
			Problem:  s.Problem,
			Replaces: string(s.Replaces),
			Warning:  s.Warning,

			FollowsGap: s.FollowsGap,
		}
		for _, id := range s.After {
			x.After = append(x.After, string(id))
		}
		out = append(out, x)
	}
	return out
}

// archivedSplits lists the splits that have left the manifest. store may be nil.
func archivedSplits(ctx context.Context, store *checkpoint.Store, manifest *pb.Manifest,
	src *pb.Source) iter.Seq2[connectors.Split, error] {
	if store == nil {
		return func(func(connectors.Split, error) bool) {}
	}
	return splitsOf(store.Archived(ctx, manifest, src))
}

func splitsOf(stored iter.Seq2[*pb.Split, error]) iter.Seq2[connectors.Split, error] {
	return func(yield func(connectors.Split, error) bool) {
		for s, err := range stored {
			if err != nil {
				yield(connectors.Split{}, err)
				return
			}
			if !yield(splitOf(s), nil) {
				return
			}
		}
	}
}

// hasProgress reports whether the run of a manifest, which may be nil, has committed any.
func hasProgress(manifest *pb.Manifest) bool {
	return manifest != nil && (checkpoint.Begun(manifest) || manifest.FinishedUs != 0)
}

// isUpsertSink reports whether n is a committed sink with an upsert key.
func isUpsertSink(n *plan.Node) bool {
	return n.Publishes() && len(connectors.OfSink(n.Impl).Key) > 0
}

// mustReconcile reports whether a restore has left a sink ahead of manifest that can undo that.
func mustReconcile(p *plan.Plan, manifest *pb.Manifest) bool {
	return slices.ContainsFunc(p.Nodes, func(n *plan.Node) bool {
		_, rewinds := n.Impl.(connectors.Rewinder)
		return (rewinds || isUpsertSink(n)) && slices.Contains(manifest.Rewound, n.Name)
	})
}
