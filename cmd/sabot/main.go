// Command sabot inspects and controls jobs, and runs job files. A job written in Go has its own
// binary; see package run.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/internal/cli/command"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/objstore"
)

type cli struct {
	Init    initCmd    `cmd:"" help:"Create a project with a job, sample data, a test and a Terraform configuration."`
	Inspect inspectCmd `cmd:"" help:"Show the progress of a job as of its last checkpoint."`
	Script  scriptCmd  `cmd:"" help:"Print the SQL that a job runs."`
	State   struct {
		Ls     stateLsCmd     `cmd:"" help:"List the tables of a job's keyed state."`
		Get    stateGetCmd    `cmd:"" help:"Show the rows of a key."`
		Scan   stateScanCmd   `cmd:"" help:"Show the rows of a table."`
		Export stateExportCmd `cmd:"" help:"Write a table to a Parquet, Arrow IPC, CSV or JSON lines file."`
	} `cmd:"" help:"Read keyed state."`
	Fsck   fsckCmd `cmd:"" help:"Check that all objects of a job's last checkpoint are present and intact. Exit code 1 if not."`
	Bucket struct {
		Create bucketCreateCmd `cmd:"" help:"Create a bucket unless it exists."`
	} `cmd:"" help:"Set up buckets."`
	UI        uiCmd        `cmd:"" name:"ui" help:"Serve a web UI for the running and stopped jobs in a bucket."`
	Status    statusCmd    `cmd:"" help:"Show the status of a job that runs as a cluster."`
	Drain     drainCmd     `cmd:"" help:"Checkpoint a worker and reassign its splits and partitions."`
	Rescale   rescaleCmd   `cmd:"" help:"Change the number of keyed partitions of a running job, without copying state."`
	Autoscale autoscaleCmd `cmd:"" help:"Start and stop local workers to match the load."`
	Stop      stopCmd      `cmd:"" help:"Stop a running job after a final checkpoint."`

	Savepoint savepointCmd `cmd:"" help:"Create, list, restore and remove savepoints."`
	Clone     cloneCmd     `cmd:"" help:"Create a job from another job's latest checkpoint, without copying state."`

	Run         runCmd         `cmd:"" help:"Run a job file in this process: sabot run job.yaml, or job.sql."`
	Coordinator coordinatorCmd `cmd:"" help:"Run the coordinator of a job file. Its workers are separate processes."`
	Worker      workerCmd      `cmd:"" help:"Run a worker for the coordinator of a job file."`
	Healthcheck healthcheckCmd `cmd:"" hidden:"" help:"Exit with 0 if the process at --http has started, otherwise with 1."`
	Plan        planCmd        `cmd:"" help:"Show the graph of a job file (sabot plan job.yaml) or, with --diff, which state the job would keep if it were started."`
	Check       checkCmd       `cmd:"" help:"Test the connections, permissions and server settings of a job file without changing anything: sabot check job.yaml. Exit code 2 if there are problems."`
	Preview     previewCmd     `cmd:"" help:"Show the types and first rows of each operator, and write nothing: sabot preview job.yaml."`
	Recover     recoverCmd     `cmd:"" help:"Find the newest intact state of a job whose bucket is damaged, and restore it after confirmation."`
	DeadLetters deadLettersCmd `cmd:"" help:"List, show and replay dead letters. Name the job with its job file, or with --job."`
	SQL         sqlCmd         `cmd:"" name:"sql" help:"Run SQL statements, open a SQL shell, or serve SQL to Postgres clients."`
	Nexmark     nexmarkCmd     `cmd:"" help:"Generate the events of the Nexmark benchmark."`
	Cost        costCmd        `cmd:"" help:"Estimate a job's monthly cost on AWS Lambda, ECS and Kubernetes."`
	Completion  completionCmd  `cmd:"" help:"Print the script for tab completion in bash, zsh or fish."`
	Version     versionCmd     `cmd:"" help:"Show the version."`
}

func main() {
	// The sabot image accepts the same commands as the image of a job written in Go.
	if len(os.Args) == 1 && os.Getenv("AWS_LAMBDA_RUNTIME_API") != "" {
		jobs.Serve()
	}
	if completing() {
		os.Exit(complete())
	}
	os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
}

// run is the testable core of main. It returns the exit code: 0 for success, 1 for a failure or a
// failed check, and 2 for a usage error.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	// Deployments start the roles of a cluster as "run coordinator" and "run worker". A command with an
	// argument cannot have subcommands, so the grammar cannot express these aliases.
	if len(args) > 1 && args[0] == "run" && (args[1] == "coordinator" || args[1] == "worker") {
		args = args[1:]
	}
	k, code := command.Parse(&cli{}, args, stdout, stderr, kong.Name("sabot"),
		kong.Description("Inspects, controls and runs Sabot jobs."), kong.BindTo(ctx, (*context.Context)(nil)),
		jobcmd.WithConfig())
	if k == nil {
		return code
	}
	var exit exitCode
	var usage usageError
	switch err := k.Run(); {
	case errors.As(err, &exit):
		return int(exit)
	case err == nil:
		return 0
	case errors.As(err, &usage):
		fmt.Fprintln(stderr, "error:", usage)
		return 2
	case errors.Is(err, errReported):
		return 1
	case errors.Is(err, objstore.ErrNotFound):
		fmt.Fprintf(stderr, "error: job not found: %v\n", err)
		return 1
	default:
		fmt.Fprintln(stderr, "error:", err)
		return 1
	}
}

type versionCmd struct{}

// Run prints the module version, commit and Go version from the embedded build information.
func (versionCmd) Run(w io.Writer) error {
	text := "sabot, version unknown"
	if info, ok := debug.ReadBuildInfo(); ok {
		text = describe(info)
	}
	_, err := fmt.Fprintln(w, text)
	return err
}

func describe(info *debug.BuildInfo) string {
	text := "sabot " + info.Main.Version
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			text += ", commit " + s.Value[:min(12, len(s.Value))]
		}
	}
	return fmt.Sprintf("%s, %s %s/%s", text, info.GoVersion, runtime.GOOS, runtime.GOARCH)
}
