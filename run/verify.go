package run

import (
	"context"
	"io"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/cli/verification"
	"github.com/sabot-stream/sabot/internal/control/verify"
)

// executeVerify runs the verify subcommand, and returns the exit code.
func executeVerify(ctx context.Context, f verification.Flags, o Options, stdout, stderr io.Writer, job *sabot.Job) int {
	code := verification.ExitUnknown
	ctx, end := o.forConnectors(ctx)
	defer end()
	err := withStartedJob(ctx, &o, job, func(store *checkpoint.Store) error {
		program, err := startupJob(job, o.As)
		if err != nil {
			return err
		}
		store.Cache = new(checkpoint.Cache)
		c := verification.Command{Flags: f, Job: verify.Job{Store: store, Outline: program.Outline, Log: o.Log},
			Rate: o.Rate, Out: stdout}
		code, err = c.Run(ctx)
		return err
	})
	if err != nil {
		failed(stderr, err)
	}
	return code
}
