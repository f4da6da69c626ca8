package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/telemetry/cloudwatch"
	"github.com/sabot-stream/sabot/internal/node"
)

// CoordinatorMain is like Main, but always runs the coordinator subcommand. It ignores AfterEnd.
func CoordinatorMain[P any](build func(P) *sabot.Job, opts ...Option[P]) {
	roleMain[jobcmd.Coordinator](build, opts)
}

// WorkerMain is like Main, but always runs the worker subcommand. It ignores AfterEnd.
func WorkerMain[P any](build func(P) *sabot.Job, opts ...Option[P]) {
	roleMain[jobcmd.Worker](build, opts)
}

func roleMain[R jobcmd.Command, P any](build func(P) *sabot.Job, opts []Option[P]) {
	var program jobcmd.RoleProgram[P, R]
	parsed, code := jobcmd.Parse(&program, os.Args, collect(opts).about, os.Stdout, os.Stderr)
	if parsed != nil {
		code = Execute(context.Background(), program.Line(), os.Stdout, os.Stderr, build, opts...)
	}
	os.Exit(code)
}

// executeCoordinator runs the coordinator subcommand and returns the exit code.
func executeCoordinator(ctx context.Context, f jobcmd.Coordinator, opt Options, stdout, stderr io.Writer,
	job *sabot.Job) int {
	opt.Wait, opt.MinWorkers, opt.MaxWorkers, opt.ScaleDown = true, f.MinWorkers, f.MaxWorkers, f.ScaleDown
	opt.ecsService = f.ECSService
	opt.tokenFile = f.Security.TokenFile
	opt.Notice = func(text string) { opt.Log.Warn(text) }
	if f.CloudWatch {
		opt.Probes.Metrics = stdout
	}
	endpoint := node.Endpoint{Address: f.Listen, Advertise: f.Advertise, Relays: f.Relay, Security: f.Security,
		OnLead: func(address string) { fmt.Fprintf(stdout, "Coordinating at %s.\n", address) }}
	if err := endpoint.Listen(); errors.Is(err, syscall.EADDRINUSE) {
		opt.Notice(fmt.Sprintf("%s is in use: this coordinator will listen there when it leads; "+
			"until then it cannot report its status", f.Listen))
	} else if err != nil {
		return failed(stderr, err)
	}
	res, err := Coordinate(ctx, job, opt, endpoint.Network())
	endpoint.Close(err)
	opt.reportIfFailed(ctx, job, err)
	return printResult(textReporter{stdout, stderr}, res, err,
		"Stopped. The job continues under another coordinator, or resumes when this one is started again.",
		"Stopped "+res.position()+". Start the coordinator and workers again to resume.")
}

// reportIfFailed writes the metric Failed for a process with --cloudwatch, unless it has ended
// cleanly, by a signal or by a takeover.
func (o *Options) reportIfFailed(ctx context.Context, job *sabot.Job, err error) {
	if o.Probes.Metrics != nil && err != nil && ctx.Err() == nil && sabot.KindOf(err) != sabot.Fenced {
		// A write error must not mask the job's error.
		_ = cloudwatch.Write(o.Probes.Metrics, cmp.Or(o.As, job.Name()), time.Now(), nil, cloudwatch.Failed(true))
	}
}

// executeWorker runs the worker subcommand and returns the exit code.
func executeWorker(ctx context.Context, f jobcmd.Worker, opt Options, stdout, stderr io.Writer, job *sabot.Job) int {
	opt.tokenFile = f.Security.TokenFile
	err := Work(ctx, job, opt, node.Membership{
		Name:           cmp.Or(f.Name, node.ProcessName()),
		Connect:        func(ctx context.Context) (node.Conn, error) { return control.Connect(ctx, f.Coordinator, f.Security) },
		UpgradeTimeout: f.UpgradeTimeout,
	})
	var sig signalError
	switch {
	case errors.As(context.Cause(ctx), &sig) && (err == nil || errors.As(err, &sig)):
		fmt.Fprintln(stdout, "Stopped. The other workers take over this worker's splits and partitions.")
		return exitSignals + int(sig.Signal)
	case err != nil:
		return failed(stderr, err)
	}
	fmt.Fprintln(stdout, "The coordinator has released this worker.")
	return exitDone
}
