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
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/telemetry/cloudwatch"
)

type coordinatorFlags struct {
	Listen     string           `help:"Listen address for workers and the sabot command (default ${default})." default:"127.0.0.1:7070" placeholder:"HOST:PORT"`
	Advertise  []string         `help:"Addresses at which standbys reach this coordinator (default: the --listen address, or this machine's addresses if it listens on all interfaces)." placeholder:"HOST:PORT"`
	MinWorkers int              `help:"Minimum number of workers that /v1/scaling recommends (default ${default})." default:"1" placeholder:"N"`
	MaxWorkers int              `help:"Maximum number of workers that /v1/scaling recommends; 0: the number of partitions." default:"0" placeholder:"N"`
	ScaleDown  time.Duration    `help:"Stabilization window before /v1/scaling recommends fewer workers (default ${default}). The cooldown between increases is a tenth of it." default:"10m" placeholder:"DURATION"`
	CloudWatch bool             `name:"cloudwatch" help:"Write metrics to standard output in CloudWatch's embedded metric format."`
	Security   control.Security `embed:""`
}

type workerFlags struct {
	Coordinator    []string         `help:"Addresses of the job's coordinator and its standbys (default ${default})." default:"127.0.0.1:7070" placeholder:"HOST:PORT,..."`
	Name           string           `help:"Name of this worker in status and logs (default: host name and process id)." placeholder:"NAME"`
	UpgradeTimeout time.Duration    `help:"How long to wait for a coordinator with the same version of the job (default ${default})." default:"3s" placeholder:"DURATION"`
	Security       control.Security `embed:""`
}

// roleLine is the command line of a program that has a single role.
type roleLine[P, R any] struct {
	Params P     `embed:""`
	Engine flags `embed:"" group:"Execution"`
	Role   R     `embed:"" group:"Network"`
}

// CoordinatorMain is like Main, but always runs the coordinator subcommand. It ignores AfterEnd.
func CoordinatorMain[P any](build func(P) *sabot.Job, opts ...Option[P]) {
	roleMain(build, opts, executeCoordinator)
}

// WorkerMain is like Main, but always runs the worker subcommand. It ignores AfterEnd.
func WorkerMain[P any](build func(P) *sabot.Job, opts ...Option[P]) {
	roleMain(build, opts, executeWorker)
}

func roleMain[P, R any](build func(P) *sabot.Job, opts []Option[P],
	execute func(context.Context, R, Options, io.Writer, io.Writer, *sabot.Job) int) {
	var o mainOptions[P]
	for _, opt := range opts {
		opt(&o)
	}
	ctx, stop := signals()
	var cl roleLine[P, R]
	parsed, code := parse(&cl, os.Args, o.about, os.Stdout, os.Stderr)
	if parsed != nil {
		opt := cl.Engine.options(os.Stdout, os.Stderr, o.buckets)
		opt.Query = o.query
		opt.NewTracer = o.tracer
		code = execute(ctx, cl.Role, opt, os.Stdout, os.Stderr, build(cl.Params))
	}
	stop()
	os.Exit(code)
}

// executeCoordinator runs the coordinator subcommand and returns the exit code.
func executeCoordinator(ctx context.Context, f coordinatorFlags, opt Options, stdout, stderr io.Writer,
	job *sabot.Job) int {
	opt.Wait, opt.MinWorkers, opt.MaxWorkers, opt.ScaleDown = true, f.MinWorkers, f.MaxWorkers, f.ScaleDown
	opt.tokenFile = f.Security.TokenFile
	opt.Notice = func(text string) { opt.Log.Warn(text) }
	if f.CloudWatch {
		opt.metrics = stdout
	}
	endpoint := node.Endpoint{Address: f.Listen, Advertise: f.Advertise, Security: f.Security,
		OnLead: func(address string) { fmt.Fprintf(stdout, "Coordinating at %s.\n", address) }}
	if err := endpoint.Listen(); errors.Is(err, syscall.EADDRINUSE) {
		opt.Notice(fmt.Sprintf("%s is in use: this coordinator will listen there when it leads; "+
			"until then it cannot report its status", f.Listen))
	} else if err != nil {
		return failed(stderr, err)
	}
	res, err := runCoordinator(ctx, job, opt, endpoint.Network())
	endpoint.Close(err)
	if f.CloudWatch && err != nil && ctx.Err() == nil && sabot.KindOf(err) != sabot.Fenced {
		// A write error must not mask the job's error.
		_ = cloudwatch.Write(stdout, cmp.Or(opt.As, job.Name()), time.Now(), nil, cloudwatch.Failed(true))
	}
	return printResult(stdout, stderr, res, err,
		"Stopped. The job continues under another coordinator, or resumes when this one is started again.",
		"Stopped "+res.position()+". Start the coordinator and workers again to resume.")
}

// executeWorker runs the worker subcommand and returns the exit code.
func executeWorker(ctx context.Context, f workerFlags, opt Options, stdout, stderr io.Writer, job *sabot.Job) int {
	opt.tokenFile = f.Security.TokenFile
	err := runWorker(ctx, job, opt, node.Membership{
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
