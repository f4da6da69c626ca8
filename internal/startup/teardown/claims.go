package teardown

import (
	"context"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
)

// claim is what a destination records about the job.
type claim struct {
	isClaimed bool     // a run of the job is among the owners
	isShared  bool     // so is another run
	outputs   []string // of the job's runs, if the sink can list them
}

func isOwn(req connectors.ReleaseRequest) func(connectors.Owner) bool {
	return func(o connectors.Owner) bool { return o.Job == req.Job && slices.Contains(req.Runs, o.Run) }
}

func examineClaim(ctx context.Context, sink connectors.Sink, req connectors.ReleaseRequest) (c claim, err error) {
	claimed, ok := sink.(connectors.ClaimedSink)
	if !ok {
		return c, nil
	}
	owners, _, err := claimed.Owners(ctx)
	if err != nil {
		return c, err
	}
	for _, o := range owners {
		if isOwn(req)(o) {
			c.isClaimed = true
		} else if !o.Fenced { // a fenced run was replaced with --fresh
			c.isShared = true
		}
	}
	if owned, ok := sink.(connectors.OwnedSink); ok {
		c.outputs, err = outputsOf(ctx, owned, req)
	}
	return c, err
}

// examineMirrored is examineClaim for the destination of a mirrored table, which records no owners.
func examineMirrored(ctx context.Context, sink connectors.Sink, req connectors.ReleaseRequest) (claim, error) {
	found, err := connectors.Inspect(ctx, sink,
		connectors.InspectRequest{Env: req.Env, Want: connectors.WantOtherWriter, EarlierRuns: req.Runs})
	return claim{isShared: found.HasOtherWriter}, err
}

func outputsOf(ctx context.Context, sink connectors.OwnedSink, req connectors.ReleaseRequest) ([]string, error) {
	var runs []connectors.Owner
	for _, run := range req.Runs {
		runs = append(runs, connectors.Owner{Job: req.Job, Run: run})
	}
	published, err := sink.Published(ctx, runs)
	var names []string
	for _, p := range published {
		names = append(names, p.Names...)
	}
	return names, err
}

// removeOutputs lists the outputs again, because several sinks of the job may share a destination.
func removeOutputs(ctx context.Context, sink connectors.OwnedSink, req connectors.ReleaseRequest) error {
	names, err := outputsOf(ctx, sink, req)
	if err != nil {
		return err
	}
	return sink.Remove(ctx, names)
}

func giveUpClaim(ctx context.Context, sink connectors.ClaimedSink, req connectors.ReleaseRequest) error {
	owners, version, err := sink.Owners(ctx)
	if err != nil || !slices.ContainsFunc(owners, isOwn(req)) {
		return err
	}
	isLeft := func(o connectors.Owner) bool { return isOwn(req)(o) || (o.Job == req.Job && o.Fenced) }
	return sink.SetOwners(ctx, slices.DeleteFunc(owners, isLeft), version)
}
