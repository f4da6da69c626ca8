package startup

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// auditSinks asks for more of Input.Audits.
type auditSinks struct {
	input *Input
	old   *pb.Manifest
	sinks []*plan.Node
}

func (auditSinks) String() string { return "audit the destinations whose rows are replaced" }

func (r auditSinks) audit(ctx context.Context, env *Env) {
	for _, sink := range r.sinks {
		r.input.Audits[sink.Name] = foreignRows(ctx, env, r.old, sink)
	}
}

// foreignRows describes the rows in a sink's destination that a manifest's run has not written, or returns nil.
// It also returns nil if the audit fails: the output stays guarded then, so the sink repeats the audit.
func foreignRows(ctx context.Context, env *Env, manifest *pb.Manifest, sink *plan.Node) *connectors.ForeignRowsError {
	req := connectors.InspectRequest{Env: env.ForConnectors(manifest.Run), Sink: sink.Name}
	req.Want = connectors.WantForeignRows
	_, err := judgeSink(ctx, sink.Impl, req)
	found, ok := errors.AsType[*connectors.ForeignRowsError](err)
	if err != nil && !ok {
		env.Log.Warn("checking a destination for rows of other writers failed", "sink", sink.Name, "error", err)
	}
	return found
}

// acceptForeignRows lets the waiting outputs of an edit delete rows that others have added since, and
// reports whether there are any. The other outputs stay guarded: the flag may be meant for another loss.
func acceptForeignRows(ctx context.Context, env *Env, p *plan.Plan, manifest *pb.Manifest) (accepted bool) {
	for _, o := range manifest.Outputs {
		sink := p.Node(o.Sink)
		if !o.Guarded || sink == nil {
			continue
		}
		if found := foreignRows(ctx, env, manifest, sink); found != nil {
			env.Notice(fmt.Sprintf("Sink %q: all rows in %s are deleted and written again, although %v.", sink.Label(),
				placeOf(sink), found))
			o.Guarded = false
			accepted = true
		}
	}
	return accepted
}
