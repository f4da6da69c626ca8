package main

import (
	"context"
	"fmt"
	"os"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/cli/sqlcmd"
)

type sqlCmd struct {
	Flags sqlcmd.Flags `embed:""`
}

// Run runs the statements, the shell or the server.
func (c sqlCmd) Run(ctx context.Context, k *kong.Context) error {
	memlimit.Ballast()
	return exitCode(sqlcmd.Run(ctx, c.Flags, sqlcmd.Process{
		In:         os.Stdin,
		Out:        k.Stdout,
		Err:        k.Stderr,
		Buckets:    jobs.Buckets(),
		Connectors: all.Connectors(),
	}))
}

// exitCode is the result of a command that has reported its own errors.
type exitCode int

func (c exitCode) Error() string { return fmt.Sprint("exit code ", int(c)) }
