package lane

import (
	"context"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/stateless"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// splits creates a lane's source inputs and assigns the group's splits round-robin. Ended splits
// need a lane too, because every report must cover them.
func (b *builder) splits(ctx context.Context, st *planner.Stage, l *sourceLane, heads map[int][]target) error {
	// Each lane repeats this walk in the same order, so all lanes agree on the owner of a split.
	// Ended splits do not advance k, because they would skew the balance of the remaining work.
	k, twinLane := 0, map[checkpoint.TwinKey]int{}
	for index, src := range st.Sources {
		impl, ok := src.Spec.Impl.(connectors.Source)
		if !ok {
			return fmt.Errorf("source %q: %T does not implement connectors.Source",
				src.Spec.Name, src.Spec.Impl)
		}
		in := &sourceInput{
			name:         src.Spec.Name,
			table:        src.Spec.TableName(),
			label:        b.opt.Graph.UserNames().Of(src.Spec.Name),
			index:        index,
			component:    b.components[src.Spec.Name],
			positioned:   src.Positioned,
			spec:         src.Spec.Source,
			impl:         impl,
			recorder:     newRecorder(src),
			pacer:        b.pacer.of(src),
			sharedClient: b.set.clients.Of(src.Spec.Name),
			schema:       src.Out.Columns,
			where:        src.Where,
			dictionaries: src.Enabled.Has(operator.EmitDictionaries),
			flow:         b.opt.Flows[src.Spec.Name],
			to:           heads[src.Spec.ID],
			sent:         base.NoTime,
			peers:        b.peers[src.Spec.Name],
			mirror:       src.Spec.Mirror,
		}
		if src.Spec.IsMirrored() {
			in.copying = impl.Capabilities().Capture.Copying
		} else {
			in.capture = impl.Capabilities().Capture
			p := b.opt.Graph.Plan
			in.downstream = func() []*plan.Node { return p.Downstream(p.Node(in.name)) }
			in.hidden = onlyBuilds(b.manifest, in)
		}
		var err error
		if in.time, err = stateless.NewTimeAssigner(src.Spec.TimeSpec(), src.Out.Columns); err != nil {
			return fmt.Errorf("source %q: %w", in.label, err)
		}
		in.router = l.newRouter(ctx, b.opt.Graph, in)
		l.connectAssigners(in, src.Watermarks)
		// The source has its own committed watermark, because the splits that raised it may be
		// gone.
		committed := checkpoint.SourceOf(b.manifest, src.Spec.Name)
		in.live, in.high = committed.GetLive(), checkpoint.WatermarkOf(committed)
		in.sequential, in.twins = committed.GetSequential(), committed.GetTwins()
		in.twinsDiffer = committed.GetTwinsDiffer()
		in.truncated = committed.GetTruncated()
		in.schemas = newSchemaUses(committed.GetSchemas())
		in.parallel, in.truncations = !in.sequential && len(committed.GetSplits()) > 1, committed.GetTruncations()
		if err := in.setColumns(committed.GetSchema()); err != nil {
			return err
		}
		l.inputs = append(l.inputs, in)
		for _, s := range committed.GetSplits() {
			if s.Group != b.set.group {
				continue
			}
			owner := k % b.stages[st.ID].n
			if _, captures := connectors.AsCapture(impl); in.sequential || captures { // tables may share a reader
				owner = sequentialLane
			}
			owner = withTwins(twinLane, committed, s, owner)
			if !s.Ended {
				k++
			}
			if owner == l.index {
				l.splits = append(l.splits, resumed(in, s))
			}
		}
	}
	shareReads(l.inputs)
	linkTwins(l.splits)
	l.showSplits()
	return nil
}
