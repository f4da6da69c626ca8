package run

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/cli/letters"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/outline"
)

// executeDeadLetters runs a subcommand of dead-letters.
func executeDeadLetters(ctx context.Context, command jobcmd.Command, o Options, stdout io.Writer,
	job *sabot.Job) error {
	p, err := job.Plan()
	if err != nil {
		return err
	}
	replay, replays := command.(jobcmd.ReplayLetters)
	s, err := letters.Open(ctx, o.Bucket, cmp.Or(o.As, p.Job), replays, o.Buckets)
	if err != nil {
		return err
	}
	defer s.Bucket.Close()
	switch c := command.(type) {
	case jobcmd.ListLetters:
		return letters.List(ctx, stdout, s, c.Filter)
	case jobcmd.ShowLetters:
		return letters.Show(ctx, stdout, s, c.Filter, c.IDs)
	}
	o.Drain = false // it may stem from a variable that is meant for the run command
	if was, err := checkpoint.PlanOf(s.Manifest); err != nil {
		return err
	} else if resolved, err := (*outline.Job)(job).Attach(was); err == nil { // otherwise the job has changed, and Run decides
		p = resolved
	}
	// A job with bounded input runs to its end, so that it emits its final results.
	o.UntilIdle = o.UntilIdle || isEndless(s.Manifest, p)
	return letters.Replay(ctx, stdout, s, replay.ReplayFlags, func() error {
		_, err := Run(ctx, job, o)
		return err
	})
}

// isEndless reports whether a job expects more input after the available input.
func isEndless(manifest *pb.Manifest, p *plan.Plan) bool {
	return slices.ContainsFunc(manifest.Sources, func(src *pb.Source) bool {
		return src.Live || slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return !s.Bounded && !s.Ended })
	}) || slices.ContainsFunc(p.Nodes, func(n *plan.Node) bool {
		return connectors.OfSource(n.Impl).DiscoverEvery > 0
	})
}
