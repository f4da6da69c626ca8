package main

import (
	"context"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	jobrun "github.com/sabot-stream/sabot/run"
)

type removeCmd struct {
	Arg string `arg:"" name:"job" help:"Job file or name of the job. A name stands for NAME.sql, if there is one."`
	jobFlags
	Own jobcmd.Remove `embed:""`
}

// Help says what the command needs.
func (removeCmd) Help() string {
	return "It lists what it will delete, and asks. A running or deployed job carries out its own removal, so run the " +
		"command before you destroy the deployment. It refuses a job that another job of the bucket follows. " +
		"If it is interrupted, repeat it."
}

// Run removes the job.
func (c removeCmd) Run(ctx context.Context, k *kong.Context) error {
	selected, err := c.selectJob(k, c.Arg)
	if err != nil {
		return err
	}
	if selected.program {
		return c.executeFile(ctx, k, selected.file, c.Own)
	}
	if file := fileOf(c.Arg); isJobFile(file) { // only the job file has the credentials of the sinks
		c.Engine.As = c.Arg
		return c.executeFile(ctx, k, file, c.Own)
	}
	return c.executeNamed(ctx, k, c.Arg, c.Own)
}

type repairCmd struct {
	Arg string `arg:"" optional:"" name:"job" help:"Job file or name of the job."`
	jobFlags
	Own jobcmd.Repair `embed:""`
}

// Help says when the job acts.
func (repairCmd) Help() string {
	return "It needs only the bucket. A running job acts within seconds, and the command prints the outcome. Otherwise " +
		"the request stays pending until the next start. Without a request, it shows the latest ones."
}

// Run stores, shows or withdraws a request.
func (c repairCmd) Run(ctx context.Context, k *kong.Context) error {
	if c.Own.Cancel && c.Arg != "" && !isJobFile(c.Arg) { // The bucket no longer lists a job that has been removed.
		return c.executeNamed(ctx, k, c.Arg, c.Own)
	}
	return c.executeStored(ctx, k, c.Arg, c.Own)
}

type verifyCmd struct {
	jobFile
	Own jobcmd.Verify `embed:""`
}

// Help explains the exit code.
func (verifyCmd) Help() string {
	return "It needs the job's bucket, sources and destinations, and takes no locks on rows. A difference is " +
		"confirmed only after the running job has caught up. --rate limits the rows that it reads per second. " +
		"The exit code is 1 if rows differ, and 2 if that is unknown for some table."
}

// Run compares the tables.
func (c verifyCmd) Run(ctx context.Context, k *kong.Context) error { return c.execute(ctx, k, c.Own) }

type recoverCmd struct {
	Arg string `arg:"" optional:"" name:"job" help:"Job file or name of the job."`
	jobFlags
	Own jobcmd.Recover `embed:""`
}

// Run restores the newest intact state of the job.
func (c recoverCmd) Run(ctx context.Context, k *kong.Context) error {
	return c.executeStored(ctx, k, c.Arg, c.Own)
}

// executeStored runs a command that needs only the bucket, for the job that arg selects.
func (f jobFlags) executeStored(ctx context.Context, k *kong.Context, arg string, c jobcmd.Command) error {
	selected, err := f.selectJob(k, arg)
	if err != nil {
		return err
	}
	if selected.program {
		return f.executeFile(ctx, k, selected.file, c)
	}
	bucket, job, err := selected.target.open(ctx)
	if err != nil {
		return err
	}
	bucket.Close()
	return f.executeNamed(ctx, k, job, c)
}

// executeNamed runs a command that can do without the job's program.
func (f jobFlags) executeNamed(ctx context.Context, k *kong.Context, job string, c jobcmd.Command) error {
	line := jobcmd.Line[jobs.Flags]{Engine: f.Engine, Command: c}
	line.Engine.As = job
	noProgram := func(jobs.Flags) *sabot.Job { return nil }
	return exitCode(jobrun.Execute(ctx, line, k.Stdout, k.Stderr, noProgram, jobs.Options("")...))
}
