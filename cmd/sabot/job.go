package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/cli/sqlcmd"
	jobrun "github.com/sabot-stream/sabot/run"
)

// usageError is a mistake in the command line that the parser cannot see.
type usageError string

func (e usageError) Error() string { return string(e) }

const errTwoJobs usageError = "the command line selects two jobs: give either one job file or one name"

// jobFlags are the flags of every command that can load a job.
type jobFlags struct{ jobcmd.Shared[jobs.Flags] }

// line returns a command of the job in file. If that is empty, the flags select the job.
func (f jobFlags) line(k *kong.Context, file string, c jobcmd.Command) (jobcmd.Line[jobs.Flags], error) {
	line := jobcmd.Line[jobs.Flags]{Params: f.Params, Engine: f.Engine, Command: c}
	if file != "" {
		if onCommandLine(k, "job-file") {
			return line, usageError(fmt.Sprintf("%s and --job-file both select a job: use one of them", file))
		}
		line.Params.JobFile = file
	}
	return line, nil
}

// executeFile runs the command that line returns.
func (f jobFlags) executeFile(ctx context.Context, k *kong.Context, file string, c jobcmd.Command) error {
	line, err := f.line(k, file, c)
	if err != nil {
		return err
	}
	return exitCode(jobrun.Execute(ctx, line, k.Stdout, k.Stderr, jobs.Flags.Build, jobs.Options("")...))
}

// onCommandLine reports whether one of the flags is an argument, rather than in the environment or
// in the configuration file.
func onCommandLine(k *kong.Context, flags ...string) bool {
	return slices.ContainsFunc(k.Path, func(p *kong.Path) bool {
		return p.Flag != nil && !p.Resolved && slices.Contains(flags, p.Flag.Name)
	})
}

// jobFile is the part of a command that needs the job's program.
type jobFile struct {
	File string `arg:"" optional:"" name:"job" help:"Job file, or a name for NAME.sql."`
	jobFlags
}

func (j jobFile) execute(ctx context.Context, k *kong.Context, c jobcmd.Command) error {
	return j.executeFile(ctx, k, fileOf(j.File), c)
}

type runCmd struct {
	jobFile
	Own jobcmd.Run `embed:""`
	SQL string     `name:"sql" env:"-" help:"Also serve Postgres clients at this address, even while the job has failed. The server's certificate also protects the page." placeholder:"HOST:PORT"`

	Security sqlcmd.Security `embed:""`
}

// Run runs the whole job.
func (c runCmd) Run(ctx context.Context, k *kong.Context) error {
	if c.SQL != "" {
		return c.runWithServer(ctx, k)
	}
	// In the environment, they may be meant for a SQL server or a coordinator.
	if onCommandLine(k, "password-file", "tls-cert", "tls-key") {
		return usageError("--password-file, --tls-cert and --tls-key have no effect without --sql")
	}
	return c.execute(ctx, k, c.Own)
}

func (c runCmd) runWithServer(ctx context.Context, k *kong.Context) error {
	if c.Engine.CacheSize > 0 { // The job and the server each have a disk cache.
		c.Engine.CacheSize /= 2
	}
	line, err := c.line(k, fileOf(c.File), c.Own)
	if err != nil {
		return err
	}
	memory, _ := c.Engine.MemoryLimit()
	server, err := sqlcmd.ListenBeside(ctx, sqlcmd.BesideOptions{
		Listen:    c.SQL,
		Security:  c.Security,
		Bucket:    c.Engine.Bucket,
		Memory:    memory,
		LogFormat: c.Engine.LogFormat,
		CacheDir:  c.Engine.CacheDir,
		CacheSize: c.Engine.CacheLimit(),
	}, sqlcmd.Process{Err: k.Stderr, Buckets: jobs.Buckets()})
	if sabot.KindOf(err) == sabot.Invalid {
		return usageError(err.Error())
	} else if err != nil {
		return err
	}
	line.LocalPage = !server.HasUsers() && c.Engine.HTTP == ""
	line.OnJobFailure = server.SetJobFailure
	buildAndServe := func(f jobs.Flags) *sabot.Job {
		job := f.Build()
		if name := cmp.Or(c.Engine.As, job.Name()); name != "" { // a job without a name is about to be refused
			server.UseMirrorsOf(job)
			server.Serve(ctx, name)
		}
		return job
	}
	options := append(jobs.Options(""), jobrun.HTTPS[jobs.Flags](server.TLS()))
	if line.LocalPage { // The readers of any other page have no access to the source database.
		options = append(options, jobrun.Queries[jobs.Flags](server.Query))
	}
	code := jobrun.Execute(ctx, line, k.Stdout, k.Stderr, buildAndServe, options...)
	if err := server.Close(); err != nil {
		fmt.Fprintln(k.Stderr, "error: stop the SQL server:", err)
	}
	return exitCode(code)
}

type coordinatorCmd struct {
	jobFile
	Own jobcmd.Coordinator `embed:""`
}

// Run runs the coordinator.
func (c coordinatorCmd) Run(ctx context.Context, k *kong.Context) error {
	return c.execute(ctx, k, c.Own)
}

type workerCmd struct {
	jobFile
	Own jobcmd.Worker `embed:""`
}

// Run runs a worker.
func (c workerCmd) Run(ctx context.Context, k *kong.Context) error { return c.execute(ctx, k, c.Own) }

type healthcheckCmd struct {
	jobFile
	Own jobcmd.Healthcheck `embed:""`
}

// Run asks another process whether it has started.
func (c healthcheckCmd) Run(ctx context.Context, k *kong.Context) error {
	return c.execute(ctx, k, c.Own)
}

type planCmd struct {
	jobFile
	Own jobcmd.Plan `embed:""`
}

// Run shows the plan.
func (c planCmd) Run(ctx context.Context, k *kong.Context) error { return c.execute(ctx, k, c.Own) }

type checkCmd struct {
	jobFile
	Own jobcmd.Check `embed:""`
}

// Help explains the exit code.
func (checkCmd) Help() string { return "It changes nothing. The exit code is 2 if there are problems." }

// Run tests whether the job can run.
func (c checkCmd) Run(ctx context.Context, k *kong.Context) error { return c.execute(ctx, k, c.Own) }

type previewCmd struct {
	jobFile
	Own jobcmd.Preview `embed:""`
}

// Run shows the first rows.
func (c previewCmd) Run(ctx context.Context, k *kong.Context) error { return c.execute(ctx, k, c.Own) }

// selection is either a job's program or a job in a bucket.
type selection struct {
	program bool
	file    string // of the program; empty if the flags select it
	target  target // unless program is set
}

// selectJob resolves an argument that is a job file, the name of a job, or empty. The command line
// overrides the environment.
func (f jobFlags) selectJob(k *kong.Context, arg string) (selection, error) {
	file, name := "", arg
	if isJobFile(arg) {
		file, name = arg, ""
	}
	programGiven := file != "" || onCommandLine(k, "job-file", "example")
	if programGiven && name != "" {
		return selection{}, errTwoJobs
	}
	if programGiven || (name == "" && f.Params.JobFile+f.Params.Example != "") {
		return selection{program: true, file: file}, nil
	}
	return selection{target: target{Bucket: f.Engine.Bucket, Arg: cmp.Or(name, f.Engine.As)}}, nil
}

// fileOf returns the job file for an argument, which may lack its extension.
func fileOf(arg string) string {
	for _, extension := range []string{"", ".sql"} {
		if info, err := os.Stat(arg + extension); arg != "" && err == nil && !info.IsDir() {
			return arg + extension
		}
	}
	return arg
}

// isJobFile reports whether an argument is the path or URL of a job file. A YAML file counts, so
// that it is refused with an explanation instead of being taken for the name of a job.
func isJobFile(arg string) bool {
	location, _, _ := strings.Cut(arg, "?")
	return slices.Contains([]string{".sql", ".yaml", ".yml"}, path.Ext(location))
}
