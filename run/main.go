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
	"github.com/sabot-stream/sabot/internal/cli/amount"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/objstore"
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

// flags are the engine's flags. They control execution and never change results.
type flags struct {
	Bucket         string          `help:"Bucket for state and checkpoints: a folder or URL (default ${default})." default:".sabot" placeholder:"URL"`
	As             string          `help:"Run the job under this name instead of its own. A clone needs it." placeholder:"JOB"`
	Fresh          bool            `help:"Start a new run with empty state. This deletes the published output of earlier runs, after listing it and asking."`
	Yes            bool            `help:"Do not ask before --fresh, --existing-output=replace or a restored job deletes published output."`
	ExistingOutput string          `help:"How to treat an output folder that belongs to another run or job: refuse to start, adopt it and publish beside its files, or replace its files. For a table or compacted topic with a key, adopt keeps its rows after --fresh or a restore, and replace deletes them when a run begins." enum:"refuse,adopt,replace" default:"refuse"`
	AllowStateLoss bool            `help:"Resume a changed job even if that drops state or input positions. Without this flag, they are listed and the job does not start."`
	Resnapshot     []string        `help:"Read the table of a Postgres source again and correct the results, as after a schema change or a lost slot. May be repeated." placeholder:"SOURCE"`
	UntilIdle      bool            `help:"Read the input that there is, publish all final results, then stop. Windows that may get more rows stay open for the next run."`
	Drain          bool            `help:"Read no new input: process and publish everything committed, then stop. A changed job can then resume."`
	Checkpoint     time.Duration   `help:"Time between checkpoints (default ${default})." default:"1s" placeholder:"DURATION"`
	Partitions     int             `help:"Number of keyed partitions of a new run (default 8). A resumed run keeps its own." placeholder:"N"`
	Retain         int             `help:"Number of earlier checkpoints to retain, so that the job can be restored to them (default ${default}); 0: none." default:"3" placeholder:"N"`
	RetainEvery    time.Duration   `help:"Time between retained checkpoints (default ${default})." default:"5m" placeholder:"DURATION"`
	Lanes          int             `help:"Number of goroutines per stage (default: one per processor, or fewer if --memory is low)." placeholder:"N"`
	Rate           amount.Count    `help:"Maximum number of rows to read per second, such as 500 or 10k; 0: no limit." default:"0" placeholder:"ROWS"`
	DisableRule    []string        `help:"Turn off an optimization that the plan command lists. Results do not change." placeholder:"RULE"`
	Lease          time.Duration   `help:"Time after which another process may take over from one that does not respond (default ${default})." default:"5s" placeholder:"DURATION"`
	TakeOver       bool            `help:"Take the job over from the process that is running it."`
	Wait           bool            `help:"If another process is running the job, wait until it ends instead of exiting."`
	OnBadRecord    string          `help:"How to treat a bad record: continue and write it to the dead letters, or fail." enum:"continue,fail" default:"continue"`
	MaxBad         share           `help:"Stop if, after the first 1,000, more than this share of a source's records or an operator's rows is bad (default 10%, or as set by the job); 100%: never stop." placeholder:"PERCENT"`
	HTTP           string          `help:"Address at which to serve the job's page, /metrics, /livez and /readyz and, in a coordinator, /v1/scaling (default: none)." placeholder:"HOST:PORT"`
	HTTPTokenFile  string          `name:"http-token-file" help:"File with the token that HTTP requests must carry, except those to /livez and /readyz (default: the token itself in $SABOT_HTTP_TOKEN)." placeholder:"FILE"`
	Pprof          bool            `help:"Serve /debug/pprof at the --http address, too."`
	Traces         string          `help:"OpenTelemetry collector for traces of checkpoints and of requests to the bucket, such as http://localhost:4318 (default: none)." placeholder:"URL"`
	Memory         memorySize      `help:"Memory limit of the process, such as 512MiB. Up to 30% of it holds state; state beyond that is read from the bucket when it is used. 0 means no limit (default: two thirds of the container's or machine's memory)." default:"auto" placeholder:"SIZE"`
	CacheDir       string          `help:"Folder of the disk cache for state (default: sabot in the user's cache folder, or no cache if the bucket is local)." placeholder:"DIR"`
	CacheSize      byteSize        `help:"Size limit of the disk cache, such as 20GiB (default: 10GiB, but at most a quarter of the free space); 0: no cache." default:"auto" placeholder:"SIZE"`
	LogLevel       slog.Level      `help:"Lowest level of messages to log: debug, info, warn or error." default:"warn"`
	LogFormat      string          `help:"Format of log messages: text or json." enum:"text,json" default:"text"`
	Config         kong.ConfigFlag `help:"YAML file with flags by name." placeholder:"FILE"`
}

// commandLine is the kong grammar of a job's binary.
type commandLine[P any] struct {
	Params P     `embed:""`
	Engine flags `embed:"" group:"Execution"`

	Run         struct{}         `cmd:"" default:"withargs" help:"Run the whole job in this process (the default)."`
	Coordinator coordinatorFlags `cmd:"" help:"Run the job's coordinator. Its workers are separate processes."`
	Worker      workerFlags      `cmd:"" help:"Run a worker for the job's coordinator."`
	Plan        planFlags        `cmd:"" help:"Show the job's graph or, with --diff, which state the job would keep if it were started."`
}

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
	switch parsed.Command() {
	case "coordinator":
		return executeCoordinator(ctx, cl.Coordinator, cl.Engine.options(stdout, stderr, o.buckets), stdout, stderr,
			build(cl.Params))
	case "plan":
		return executePlan(ctx, cl.Plan, cl.Engine.options(stdout, stderr, o.buckets), stdout, stderr, build(cl.Params))
	case "worker":
		return executeWorker(ctx, cl.Worker, cl.Engine.options(stdout, stderr, o.buckets), stdout, stderr,
			build(cl.Params))
	}
	return execute(ctx, cl, stdout, stderr, build, o)
}

// parse parses a command line. After printing help or an error, it returns nil and the exit code.
func parse(into any, args []string, about string, stdout, stderr io.Writer) (parsed *kong.Context, code int) {
	exited := -1
	parser, err := kong.New(into, kong.Name(filepath.Base(args[0])), kong.Description(about),
		kong.Writers(stdout, stderr),
		kong.Exit(func(code int) { exited = code }), kong.DefaultEnvars("SABOT"), kong.Configuration(loadConfig),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, WrapUpperBound: 120}))
	if err != nil {
		fmt.Fprintln(stderr, "error: define the job's parameters:", err)
		return nil, exitUsage
	}
	parsed, err = parser.Parse(args[1:])
	if exited >= 0 {
		return nil, exited
	}
	if err != nil {
		fmt.Fprintf(stderr, "error: %v\nRun %s --help for a list of flags.\n", err, filepath.Base(args[0]))
		return nil, exitUsage
	}
	return parsed, exitDone
}

func execute[P any](ctx context.Context, cl commandLine[P], stdout, stderr io.Writer, build func(P) *sabot.Job,
	o mainOptions[P]) int {
	r := &runner{out: stdout, opt: cl.Engine.options(stdout, stderr, o.buckets)}
	r.opt.watch = func(ctx context.Context, stats func() (worker.Stats, bool)) {
		show(ctx, stdout, stats)
	}
	res, err := Run(ctx, build(cl.Params), r.opt)
	if err != nil || !res.Finished { // the closing message of a finished job includes the warnings
		fmt.Fprint(stdout, res.Warnings())
	}
	var sig signalError
	switch {
	case errors.As(err, &sig):
		fmt.Fprintf(stdout, "Stopped after checkpoint %d, %s rows read. Run the same command again to resume.\n",
			res.Epoch, grouped(res.RowsRead))
		return exitSignals + int(sig.Signal)
	case err != nil:
		return failed(stderr, err)
	}
	if !res.Finished && r.opt.UntilIdle {
		fmt.Fprintf(stdout, "Read all present input: %s rows so far. The next run continues from checkpoint %d.\n",
			grouped(res.RowsRead), res.Epoch)
		return exitDone
	}
	if !res.Finished { // drained
		fmt.Fprintf(stdout,
			"Drained after checkpoint %d, %s rows read. All output is published, and a changed job can resume.\n",
			res.Epoch, grouped(res.RowsRead))
		return exitDone
	}
	fmt.Fprint(stdout, res.String())
	if o.afterEnd != nil {
		if err := o.afterEnd(ctx, cl.Params, stdout); err != nil {
			fmt.Fprintln(stderr, "error:", err)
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
		Confirm:         f.consent(stdout).confirm,
		Resnapshot:      f.Resnapshot,
		AllowStateLoss:  f.AllowStateLoss,
		Drain:           f.Drain,
		UntilIdle:       f.UntilIdle,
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
		Notice:          func(text string) { fmt.Fprintln(stdout, text) },
		HTTP:            f.HTTP,
		HTTPToken:       f.HTTPTokenFile,
		Pprof:           f.Pprof,
		Traces:          f.Traces,
		program:         true,
	}
}

// failed prints an error and returns its exit code.
func failed(stderr io.Writer, err error) int {
	fmt.Fprintln(stderr, "error:", err)
	if sabot.KindOf(err) == sabot.Invalid {
		return exitUsage
	}
	return exitFailed
}

type runner struct {
	out io.Writer
	opt Options
}

func logger(w io.Writer, level slog.Level, format string) *slog.Logger {
	o := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}

// grouped formats n with a comma between groups of thousands.
func grouped(n int64) string {
	s := fmt.Sprint(n)
	var b strings.Builder
	for i, c := range s {
		if i > 0 && (len(s)-i)%3 == 0 && s[i-1] != '-' {
			b.WriteByte(',')
		}
		b.WriteRune(c)
	}
	return b.String()
}
