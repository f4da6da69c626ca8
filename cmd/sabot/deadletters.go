package main

import (
	"context"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/cli/letters"
)

type deadLettersCmd struct {
	jobFlags
	Ls struct {
		Arg string `arg:"" optional:"" name:"job" help:"Job file or name of the job."`
		jobcmd.ListLetters
	} `cmd:"" help:"List a job's dead letters: sabot dead-letters ls job.sql."`
	Show struct {
		Args []string `arg:"" optional:"" name:"job" help:"Job file or name of the job, and the ids of the dead letters to show (default: all)."`
		letters.Filter
	} `cmd:"" help:"Show dead letters with their records: sabot dead-letters show job.sql ID."`
	Replay struct {
		Arg string `arg:"" optional:"" name:"job" help:"Job file or name of the job."`
		jobcmd.ReplayLetters
	} `cmd:"" help:"Pass rejected records through the job again, or rejected rows to their sink, once: sabot dead-letters replay job.sql."`
}

// command returns the selected subcommand, and the argument that names the job.
func (c *deadLettersCmd) command(k *kong.Context) (command jobcmd.Command, job string) {
	switch k.Selected().Name {
	case "ls":
		return c.Ls.ListLetters, c.Ls.Arg
	case "replay":
		return c.Replay.ReplayLetters, c.Replay.Arg
	}
	ids := c.Show.Args
	// An id has a colon. So may the URL of a job file, but not the name of a job.
	if len(ids) > 0 && (isJobFile(ids[0]) || !strings.Contains(ids[0], ":")) {
		job, ids = ids[0], ids[1:]
	}
	return jobcmd.ShowLetters{Filter: c.Show.Filter, IDs: ids}, job
}

// Run runs the selected subcommand.
func (c *deadLettersCmd) Run(ctx context.Context, k *kong.Context) error {
	command, arg := c.command(k)
	selected, err := c.selectJob(k, arg)
	if err != nil {
		return err
	}
	if selected.program {
		return c.executeFile(ctx, k, selected.file, command)
	}
	bucket, job, err := selected.target.open(ctx)
	if err != nil {
		return err
	}
	bucket.Close()
	replay, replays := command.(jobcmd.ReplayLetters)
	s, err := letters.Open(ctx, selected.target.Bucket, job, replays, jobs.Buckets())
	if err != nil {
		return err
	}
	defer s.Bucket.Close()
	switch command := command.(type) {
	case jobcmd.ListLetters:
		return letters.List(ctx, k.Stdout, s, command.Filter)
	case jobcmd.ShowLetters:
		return letters.Show(ctx, k.Stdout, s, command.Filter, command.IDs)
	}
	return letters.Replay(ctx, k.Stdout, s, replay.ReplayFlags, nil)
}
