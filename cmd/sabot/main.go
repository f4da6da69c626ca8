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
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/cli/command"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/objstore"
)

type cli struct {
	Init   initCmd   `cmd:"" group:"Everyday" help:"Create a project with a job and a test, for sample data or a database."`
	Run    runCmd    `cmd:"" group:"Everyday" help:"Run a job in this process: sabot run job.sql."`
	SQL    sqlCmd    `cmd:"" name:"sql" group:"Everyday" help:"Run SQL, open a SQL shell, or serve Postgres clients."`
	Status statusCmd `cmd:"" group:"Everyday" help:"Show the progress and health of a running or stopped job."`
	UI     uiCmd     `cmd:"" name:"ui" group:"Everyday" help:"Show the jobs of a bucket in the browser."`
	Stop   stopCmd   `cmd:"" group:"Everyday" help:"Stop a running job after a final checkpoint."`

	Test    testCmd    `cmd:"" group:"Develop a job" help:"Test a SQL job without servers: sabot test job.sql job.slt."`
	Preview previewCmd `cmd:"" group:"Develop a job" help:"Show the types and first rows of each step, and write nothing."`
	Check   checkCmd   `cmd:"" group:"Develop a job" help:"Check a job's connections, permissions and server settings."`
	Plan    planCmd    `cmd:"" group:"Develop a job" help:"Show a job's graph or, with --diff, which state an edit keeps."`

	Ls          lsCmd          `cmd:"" group:"Operate jobs" help:"List the jobs in a bucket."`
	Remove      removeCmd      `cmd:"" name:"rm" group:"Operate jobs" help:"Remove a job, and what it has created in other systems."`
	Savepoint   savepointCmd   `cmd:"" group:"Operate jobs" help:"Create, list, restore and remove savepoints, or clone a job."`
	DeadLetters deadLettersCmd `cmd:"" group:"Operate jobs" help:"List, show and replay the records that a job has rejected."`

	Script  scriptCmd  `cmd:"" group:"Examine and repair" help:"Print the SQL that a job runs."`
	State   stateCmd   `cmd:"" group:"Examine and repair" help:"Read a job's keyed state."`
	Fsck    fsckCmd    `cmd:"" group:"Examine and repair" help:"Verify a job's last checkpoint. Exit code 1 if it is damaged."`
	Verify  verifyCmd  `cmd:"" group:"Examine and repair" help:"Compare views and mirrored tables with their source database."`
	Repair  repairCmd  `cmd:"" group:"Examine and repair" help:"Ask a job to take a new snapshot, rebuild a view or start over."`
	Recover recoverCmd `cmd:"" group:"Examine and repair" help:"Restore the newest intact state of a damaged job, after confirmation."`

	Coordinator coordinatorCmd `cmd:"" group:"Run a cluster" help:"Run a job's coordinator. Its workers are separate processes."`
	Worker      workerCmd      `cmd:"" group:"Run a cluster" help:"Run a worker for a job's coordinator."`
	Rescale     rescaleCmd     `cmd:"" group:"Run a cluster" help:"Change the number of partitions of a running job."`
	Retire      retireCmd      `cmd:"" group:"Run a cluster" help:"Move a worker's share to the other workers, and let it exit."`
	Autoscale   autoscaleCmd   `cmd:"" group:"Run a cluster" help:"Start and stop local workers to match the load."`

	Bucket     bucketCmd     `cmd:"" group:"Other" help:"Create a bucket."`
	Cost       costCmd       `cmd:"" group:"Other" help:"Estimate a job's monthly cost on Lambda, ECS and Kubernetes."`
	Completion completionCmd `cmd:"" group:"Other" help:"Print the script for tab completion in bash, zsh or fish."`
	Version    versionCmd    `cmd:"" group:"Other" help:"Show the version. So does --version."`

	// Without a group, a hidden command would get an empty heading in the help.
	Healthcheck healthcheckCmd `cmd:"" hidden:"" group:"Other" help:"Exit with 0 if the process at --http has started, otherwise with 1."`
}

type stateCmd struct {
	Ls     stateLsCmd     `cmd:"" help:"List the tables of a job's keyed state."`
	Get    stateGetCmd    `cmd:"" help:"Show the rows of a key."`
	Scan   stateScanCmd   `cmd:"" help:"Show the rows of a table."`
	Export stateExportCmd `cmd:"" help:"Write a table to a Parquet, Arrow IPC, CSV or JSON lines file."`
}

type bucketCmd struct {
	Create bucketCreateCmd `cmd:"" help:"Create a bucket unless it exists."`
}

func main() {
	// The sabot image accepts the same commands as the image of a job written in Go.
	if len(os.Args) == 1 && os.Getenv("AWS_LAMBDA_RUNTIME_API") != "" {
		jobs.Serve()
	}
	if completing() {
		os.Exit(complete())
	}
	stopWithParent()
	os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
}

// run is the testable core of main. It returns the exit code: 0 for success, 1 for a failure or a
// failed check, and 2 for a usage error.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if len(args) == 0 {
		args = []string{"--help"}
	} else if args[0] == "--version" { // as a flag, it would appear in the help of every command
		args = []string{"version"}
	}
	ctx, closeClients := connectors.WithProcessClients(ctx)
	defer closeClients()
	k, code := command.Parse(&cli{}, args, stdout, stderr, kong.Name("sabot"),
		kong.Description(about), kong.Help(printHelp), kong.BindTo(ctx, (*context.Context)(nil)),
		jobcmd.WithConfig(), jobcmd.WithScopes())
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
