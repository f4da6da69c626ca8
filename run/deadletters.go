package run

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/cli/letters"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/plan"
)

type deadLetterFlags struct {
	Ls   letters.Filter `cmd:"" help:"List the dead letters."`
	Show struct {
		letters.Filter
		IDs []string `arg:"" name:"id" optional:"" help:"Dead letters to show (default: all)."`
	} `cmd:"" help:"Show dead letters with their records."`
	Replay letters.ReplayFlags `cmd:"" help:"Pass rejected source records through the job again, exactly once."`
}

// executeDeadLetters runs a subcommand of dead-letters.
func executeDeadLetters(ctx context.Context, f deadLetterFlags, verb string, o Options, stdout io.Writer,
	job *sabot.Job) error {
	p, err := job.Plan()
	if err != nil {
		return err
	}
	s, err := letters.Open(ctx, o.Bucket, cmp.Or(o.As, p.Job), verb == "replay", o.Buckets)
	if err != nil {
		return err
	}
	defer s.Bucket.Close()
	switch {
	case verb == "ls":
		return letters.List(ctx, stdout, s, f.Ls)
	case verb == "show":
		return letters.Show(ctx, stdout, s, f.Show.Filter, f.Show.IDs)
	case o.Fresh || o.Drain:
		return sabot.WithKind(sabot.Invalid, errors.New("a replay continues the current run: omit --fresh and --drain"))
	}
	if was, err := startup.CommittedPlan(s.Manifest); err != nil {
		return err
	} else if resolved, err := job.Attach(was); err == nil { // otherwise the job has changed, and Run decides
		p = resolved
	}
	// A job with bounded input runs to its end, so that it emits its final results.
	o.UntilIdle = o.UntilIdle || isEndless(s.Manifest, p)
	return letters.Replay(ctx, stdout, s, f.Replay, func() error {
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
