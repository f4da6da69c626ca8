package run

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/cli/amount"
	"github.com/sabot-stream/sabot/internal/cli/command"
	"github.com/sabot-stream/sabot/internal/cli/preflight"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
	"github.com/sabot-stream/sabot/internal/cli/recovery"
	"github.com/sabot-stream/sabot/internal/telemetry"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/view"
)

// Exit codes.
const (
	exitDone    = 0
	exitFailed  = 1
	exitUsage   = 2
	exitSignals = 128 // plus the signal's number
)

// Option configures Main for a job with parameters P.
type Option[P any] func(*mainOptions[P])

type mainOptions[P any] struct {
	afterEnd func(context.Context, P, io.Writer) error
	about    string
	buckets  []objstore.Scheme
	query    view.QueryFunc
	tracer   TracerFunc
}

// AfterEnd makes Main call f once the job has finished and published all output, even if it
// finished in an earlier process. f writes after the job's summary. If f fails, the exit code is 1.
func AfterEnd[P any](f func(context.Context, P, io.Writer) error) Option[P] {
	return func(o *mainOptions[P]) { o.afterEnd = f }
}

// About sets the description that --help shows.
func About[P any](text string) Option[P] {
	return func(o *mainOptions[P]) { o.about = text }
}

// Buckets registers object stores, such as gcs.Scheme() and azure.Scheme(), for --bucket and for
// the job's sources and sinks. Folders, in-memory buckets and S3 are built in. Other stores are
// opt-in because their client libraries are large.
func Buckets[P any](schemes ...objstore.Scheme) Option[P] {
	return func(o *mainOptions[P]) { o.buckets = append(o.buckets, schemes...) }
}

// Queries enables the query tab of the job's web page. Pass sql.QueryJob. The tab is opt-in because it
// links the SQL planner.
func Queries[P any](f view.QueryFunc) Option[P] {
	return func(o *mainOptions[P]) { o.query = f }
}

// Tracing enables the flag --traces. Pass tracing.New from package run/tracing. Traces are opt-in because
// OpenTelemetry's libraries are large.
func Tracing[P any](f TracerFunc) Option[P] {
	return func(o *mainOptions[P]) { o.tracer = f }
}

// flags are the engine's flags. They control execution and never change results.
type flags struct {
	Bucket         string          `help:"Bucket for state and checkpoints: a folder or URL (default ${default})." default:".sabot" placeholder:"URL"`
	As             string          `help:"Override the job's name. Required to run a clone." placeholder:"JOB"`
	Fresh          bool            `help:"Start a new run with empty state. Deletes the published output of earlier runs after confirmation."`
	Yes            bool            `help:"Do not ask before --fresh, --existing-output=replace or a restored job deletes published output, or before the recover command changes the job."`
	ExistingOutput string          `help:"Policy for an output folder that another run or job owns: refuse to start, adopt the folder and keep its files, or replace the files. For a table or compacted topic with a key, adopt keeps its rows after --fresh or a restore, and replace deletes them when a run begins. Both also accept a table or topic that has been replaced or restored." enum:"refuse,adopt,replace" default:"refuse"`
	AllowStateLoss bool            `help:"Resume a changed job even if that drops state or input positions. By default, the job lists the losses and exits."`
	Resnapshot     []string        `help:"Take a new snapshot of a captured source's table and correct the results, for example after a schema change or a lost replication slot. May be repeated." placeholder:"SOURCE"`
	UntilIdle      bool            `help:"Read the available input, publish all final results, then stop. Incomplete windows stay open for the next run."`
	Relist         time.Duration   `help:"For functions that receive S3 notifications: list watched S3 folders in full only this often." placeholder:"DURATION"`
	Drain          bool            `help:"Read no new input: process and publish everything committed, then stop. A changed job can then resume."`
	Checkpoint     time.Duration   `help:"Checkpoint interval (default 1s; in a large cluster, 1s for every eight workers)." placeholder:"DURATION"`
	Partitions     int             `help:"Number of keyed partitions of a new run (default 1024). A resumed run keeps its partition count." placeholder:"N"`
	Retain         int             `help:"Number of earlier checkpoints to retain as restore points (default ${default}); 0: none." default:"3" placeholder:"N"`
	RetainEvery    time.Duration   `help:"Time between retained checkpoints (default ${default})." default:"5m" placeholder:"DURATION"`
	Lanes          int             `help:"Number of goroutines per stage (default: one per CPU, or fewer if --memory is low)." placeholder:"N"`
	Rate           amount.Count    `help:"Maximum number of rows to read per second, such as 500 or 10k; 0: no limit." default:"0" placeholder:"ROWS"`
	DisableRule    []string        `help:"Turn off an optimization that the plan command lists. Results do not change." placeholder:"RULE"`
	Lease          time.Duration   `help:"Leader lease: how long an unresponsive process keeps the job before failover (default ${default})." default:"5s" placeholder:"DURATION"`
	TakeOver       bool            `help:"Take the job over from the process that is running it."`
	Wait           bool            `help:"If another process is running the job, wait as a standby instead of exiting."`
	OnBadRecord    string          `help:"Policy for bad records: continue (and write them to the dead letters) or fail." enum:"continue,fail" default:"continue"`
	MaxBad         percentage      `help:"Stop if more than this percentage of the recent records of a source or operator is bad, judged over at least 1,000 (default 10%, or as set by the job); 100%: never stop." placeholder:"PERCENT"`
	HTTP           string          `help:"Listen address for the web UI, /metrics, /livez, /readyz and, on a coordinator, /v1/scaling (default: none)." placeholder:"HOST:PORT"`
	HTTPTokenFile  string          `name:"http-token-file" help:"File with the bearer token for all HTTP endpoints except /livez and /readyz (default: the token itself in $SABOT_HTTP_TOKEN)." placeholder:"FILE"`
	Pprof          bool            `help:"Also serve /debug/pprof at the --http address."`
	Traces         string          `help:"OpenTelemetry collector for checkpoint and bucket request traces, such as http://localhost:4318 (default: none)." placeholder:"URL"`
	Memory         memorySize      `help:"Memory limit of the process, such as 512MiB. Up to 30% of it caches state; other state is read from the bucket on demand. 0 means no limit (default: two thirds of the container's or machine's memory)." default:"auto" placeholder:"SIZE"`
	CacheDir       string          `help:"Folder of the disk cache for state (default: sabot in the user's cache folder, or no cache if the bucket is local)." placeholder:"DIR"`
	CacheSize      byteSize        `help:"Size limit of the disk cache, such as 20GiB (default: 10GiB, but at most a quarter of the free space); 0: no cache." default:"auto" placeholder:"SIZE"`
	LogLevel       slog.Level      `help:"Minimum log level: debug, info, warn or error." default:"warn"`
	LogFormat      string          `help:"Format of log messages: text or json." enum:"text,json" default:"text"`
	Config         kong.ConfigFlag `help:"YAML file that maps flag names to values." placeholder:"FILE"`
}

// commandLine is the kong grammar of a job's binary.
type commandLine[P any] struct {
	Params P     `embed:""`
	Engine flags `embed:"" group:"Execution"`

	Run         struct{}               `cmd:"" default:"withargs" help:"Run the whole job in this process (the default)."`
	Healthcheck struct{}               `cmd:"" hidden:"" help:"Exit with 0 if the process at --http has started, otherwise with 1."`
	Coordinator coordinatorFlags       `cmd:"" help:"Run the job's coordinator. Its workers are separate processes."`
	Worker      workerFlags            `cmd:"" help:"Run a worker for the job's coordinator."`
	Plan        planFlags              `cmd:"" help:"Show the job's graph or, with --diff, which state the job would keep if it were started."`
	Check       checkFlags             `cmd:"" help:"Test the job's connections, permissions and server settings without changing anything. Exit code 2 if there are problems."`
	Preview     preflight.PreviewFlags `cmd:"" help:"Show the types and first rows of each operator. Writes nothing."`
	Recover     recovery.Flags         `cmd:"" help:"Find the newest intact state of a job whose bucket is damaged, and restore it after confirmation or with --yes."`
	DeadLetters deadLetterFlags        `cmd:"" help:"List, show and replay the job's dead letters."`
}

// Grammar returns the command line of Main as a grammar for github.com/alecthomas/kong, from which
// tools derive shell completion and documentation.
func Grammar[P any]() any { return &commandLine[P]{} }

// Main parses the command line, runs the job returned by build, and exits. The fields of P become
// flags, and may have github.com/alecthomas/kong tags such as help, default and enum. Every flag
// can also be set in the environment (--max-bad is SABOT_MAX_BAD) or in the file named by --config.
func Main[P any](build func(P) *sabot.Job, opts ...Option[P]) {
	ctx, stop := signals()
	code := mainWith(ctx, os.Args, os.Stdout, os.Stderr, build, opts...)
	stop()
	os.Exit(code)
}

// signalError is the cause of a context that was canceled by a signal.
type signalError struct{ syscall.Signal }

func (e signalError) Error() string { return "stopped by signal: " + e.Signal.String() }

// signals returns a context that is canceled by the first SIGINT or SIGTERM. A second signal exits
// immediately, which is safe because uncommitted input is replayed.
func signals() (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	c := make(chan os.Signal, 2)
	signal.Notify(c, os.Interrupt, syscall.SIGTERM)
	go func() {
		first, ok := <-c
		if !ok {
			return
		}
		cancel(signalError{first.(syscall.Signal)})
		if second, ok := <-c; ok {
			os.Exit(exitSignals + int(second.(syscall.Signal)))
		}
	}()
	return ctx, func() {
		signal.Stop(c)
		close(c)
		cancel(nil)
	}
}

// mainWith is the testable core of Main. It returns the exit code.
func mainWith[P any](ctx context.Context, args []string, stdout, stderr io.Writer, build func(P) *sabot.Job,
	opts ...Option[P]) int {
	var o mainOptions[P]
	for _, opt := range opts {
		opt(&o)
	}
	var cl commandLine[P]
	parsed, code := parse(&cl, args, o.about, stdout, stderr)
	if parsed == nil {
		return code
	}
	if parsed.Command() == "healthcheck" { // before build, which may download a job file
		if err := telemetry.CheckStartup(ctx, cl.Engine.HTTP); err != nil {
			return failed(stderr, err)
		}
		return exitDone
	}
	job := build(cl.Params)
	if parsed.Command() == "run" && printsRows(job) { // keep the rows fit for a pipe
		stdout = stderr
	}
	opt := cl.Engine.options(stdout, stderr, o.buckets)
	opt.Query = o.query
	opt.NewTracer = o.tracer
	switch name, _, _ := strings.Cut(parsed.Command(), " "); name {
	case "check":
		return executeCheck(ctx, cl.Check, opt, secret.Writer(stdout), job)
	case "preview":
		return exitCode(stderr, executePreview(ctx, cl.Preview, opt, stdout, job))
	case "dead-letters":
		return exitCode(stderr, executeDeadLetters(ctx, cl.DeadLetters, parsed.Selected().Name, opt, stdout, job))
	case "recover":
		return exitCode(stderr, executeRecover(ctx, cl.Recover, opt, prompt.NewUser(stdout, cl.Engine.Yes), job))
	case "coordinator":
		return executeCoordinator(ctx, cl.Coordinator, opt, stdout, stderr, job)
	case "plan":
		return executePlan(ctx, cl.Plan, opt, secret.Writer(stdout), secret.Writer(stderr), job)
	case "worker":
		return executeWorker(ctx, cl.Worker, opt, stdout, stderr, job)
	}
	return o.execute(ctx, cl.Params, opt, stdout, stderr, job)
}

// printsRows reports whether a sink of the job writes to standard output.
func printsRows(job *sabot.Job) bool {
	if job == nil {
		return false
	}
	p, err := job.Plan()
	if err != nil {
		return false // Run reports it
	}
	for _, n := range p.Nodes {
		if s, ok := n.Impl.(interface{ UsesStdout() bool }); ok && s.UsesStdout() {
			return true
		}
	}
	return false
}

// parse parses a command line. After printing help or an error, it returns nil and the exit code.
func parse(into any, args []string, about string, stdout, stderr io.Writer) (parsed *kong.Context, code int) {
	return command.Parse(into, args[1:], stdout, stderr,
		kong.Name(filepath.Base(args[0])), kong.Description(about), kong.Configuration(loadConfig))
}

// execute runs a job as a standalone process and returns the exit code.
func (o mainOptions[P]) execute(ctx context.Context, params P, opt Options, stdout, stderr io.Writer,
	job *sabot.Job) int {
	progress := func(ctx context.Context, stats func() (worker.Stats, bool)) { showProgress(ctx, stdout, stats) }
	res, err := runStandalone(ctx, job, opt, progress)
	onSignal := "Stopped " + res.position() + ". Run the same command again to resume."
	onStop := "Drained " + res.position() + ". All output is published, and a changed job can resume."
	if len(res.Waiting) > 0 {
		onStop = "Drained " + res.position() + ", except for the rows above. A changed job can resume."
	}
	if opt.UntilIdle {
		onStop = fmt.Sprintf("Read all available input: %s so far. The next run continues from checkpoint %d.",
			plural(res.RowsRead, "row"), res.Epoch)
	}
	if code := printResult(stdout, stderr, res, err, onSignal, onStop); code != exitDone || !res.Finished {
		return code
	}
	if o.afterEnd != nil {
		if err := o.afterEnd(ctx, params, stdout); err != nil {
			fmt.Fprintln(secret.Writer(stderr), "error:", err)
			return exitFailed
		}
	}
	return exitDone
}

func (f flags) options(stdout, stderr io.Writer, buckets []objstore.Scheme) Options {
	// In a flag, 0 disables the feature. In Options, 0 selects the default and -1 disables it.
	if f.Retain == 0 {
		f.Retain = -1
	}
	if f.CacheSize == 0 {
		f.CacheSize = -1
	} else if f.CacheSize == unsetSize {
		f.CacheSize = 0
	}
	return Options{
		Bucket:          f.Bucket,
		Buckets:         buckets,
		As:              f.As,
		Fresh:           f.Fresh,
		Existing:        f.ExistingOutput,
		Confirm:         confirmation{prompt.NewUser(stdout, f.Yes)}.confirm,
		Resnapshot:      f.Resnapshot,
		AllowStateLoss:  f.AllowStateLoss,
		Drain:           f.Drain,
		UntilIdle:       f.UntilIdle,
		Relist:          f.Relist,
		Checkpoint:      f.Checkpoint,
		Retain:          f.Retain,
		RetainEvery:     f.RetainEvery,
		Partitions:      f.Partitions,
		Lanes:           f.Lanes,
		Rate:            int(f.Rate),
		DisableRules:    f.DisableRule,
		Memory:          max(0, int64(f.Memory)),
		autoMemory:      f.Memory == memorySize(unsetSize),
		CacheDir:        f.CacheDir,
		CacheSize:       int64(f.CacheSize),
		Lease:           f.Lease,
		TakeOver:        f.TakeOver,
		Wait:            f.Wait,
		FailOnBadRecord: f.OnBadRecord == "fail",
		MaxBad:          float64(f.MaxBad),
		Log:             logger(stderr, f.LogLevel, f.LogFormat),
		Notice:          func(text string) { fmt.Fprintln(secret.Writer(stdout), text) },
		HTTP:            f.HTTP,
		HTTPToken:       f.HTTPTokenFile,
		Pprof:           f.Pprof,
		Traces:          f.Traces,
		ownsProcess:     true,
	}
}

// printResult reports how a run ended and returns the exit code. An unfinished job prints onSignal
// after a signal, and onStop after any other clean stop.
func printResult(stdout, stderr io.Writer, res Result, err error, onSignal, onStop string) int {
	stdout = secret.Writer(stdout)
	sig, signaled := errors.AsType[signalError](err)
	if err == nil || signaled { // after an error, --drain may be refused too
		for _, w := range res.Waiting {
			fmt.Fprintln(stdout, w)
		}
	}
	if err == nil && res.Finished {
		fmt.Fprint(stdout, res.String())
		return exitDone
	}
	fmt.Fprint(stdout, res.Warnings())
	if signaled {
		fmt.Fprintln(stdout, onSignal)
		return exitSignals + int(sig.Signal)
	}
	if err != nil {
		return failed(stderr, err)
	}
	fmt.Fprintln(stdout, onStop)
	return exitDone
}

// exitCode is like failed, but accepts a nil error.
func exitCode(stderr io.Writer, err error) int {
	if err == nil {
		return exitDone
	}
	return failed(stderr, err)
}

// failed prints an error and returns its exit code.
func failed(stderr io.Writer, err error) int {
	fmt.Fprintln(secret.Writer(stderr), "error:", err)
	if sabot.KindOf(err) == sabot.Invalid {
		return exitUsage
	}
	return exitFailed
}

func logger(w io.Writer, level slog.Level, format string) *slog.Logger {
	o := &slog.HandlerOptions{Level: level, ReplaceAttr: secret.RedactAttr}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}
