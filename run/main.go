package run

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/cli/events"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
	"github.com/sabot-stream/sabot/internal/control/telemetry"
	"github.com/sabot-stream/sabot/internal/storage/anyfile"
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
	https    *tls.Config

	reconnectors []connectors.Reconnector
}

func collect[P any](opts []Option[P]) (o mainOptions[P]) {
	for _, opt := range opts {
		opt(&o)
	}
	return o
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

// Reconnect lets a job remove the resources of a source, such as its replication slot, after an edit has
// removed the last source that reaches them. Pass postgres.Reconnect or kinesis.Reconnect. Without it, the
// job only warns about such resources.
func Reconnect[P any](all ...connectors.Reconnector) Option[P] {
	return func(o *mainOptions[P]) { o.reconnectors = append(o.reconnectors, all...) }
}

// Queries enables the query tab of the job's web page. Pass querytab.Answer. The tab is opt-in because it
// links the SQL planner.
func Queries[P any](f view.QueryFunc) Option[P] {
	return func(o *mainOptions[P]) { o.query = f }
}

// Tracing enables the flag --traces. Pass tracing.New from package run/tracing. Traces are opt-in because
// OpenTelemetry's libraries are large.
func Tracing[P any](f TracerFunc) Option[P] {
	return func(o *mainOptions[P]) { o.tracer = f }
}

// HTTPS makes the page and the metrics at --http require TLS, unless config is nil. Beyond loopback,
// they then require a token too. Health checks and fresh reads still work without TLS.
func HTTPS[P any](config *tls.Config) Option[P] {
	return func(o *mainOptions[P]) { o.https = config }
}

// Main parses the command line, runs the job returned by build, and exits. The fields of P become
// flags, and may have github.com/alecthomas/kong tags such as help, default and enum. Every flag
// can also be set in the environment (--max-bad is SABOT_MAX_BAD) or in the file named by --config,
// except for one-time actions such as --fresh.
func Main[P any](build func(P) *sabot.Job, opts ...Option[P]) {
	ctx, stop := signals(context.Background())
	code := Command(ctx, os.Args, os.Stdout, os.Stderr, build, opts...)
	stop()
	os.Exit(code)
}

// Execute is like Main for a command line that is already parsed, and returns the exit code. It is
// intended for the sabot program, which has the commands of a job in its own command tree.
func Execute[P any](ctx context.Context, line jobcmd.Line[P], stdout, stderr io.Writer, build func(P) *sabot.Job,
	opts ...Option[P]) int {
	ctx, stop := signals(ctx)
	defer stop()
	return collect(opts).dispatch(ctx, line, stdout, stderr, build)
}

// signalError is the cause of a context that was canceled by a signal.
type signalError struct{ syscall.Signal }

func (e signalError) Error() string { return "stopped by signal: " + e.Signal.String() }

// signals returns a context that is canceled by the first SIGINT or SIGTERM. A second signal exits
// immediately, which is safe because uncommitted input is replayed.
func signals(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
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

// Command is like Main, but takes the command line and the outputs as arguments, and returns the exit
// code. args[0] is the name of the program. It handles no signals: cancel ctx to stop the job.
func Command[P any](ctx context.Context, args []string, stdout, stderr io.Writer, build func(P) *sabot.Job,
	opts ...Option[P]) int {
	o := collect(opts)
	var program jobcmd.Program[P]
	parsed, code := jobcmd.Parse(&program, args, o.about, stdout, stderr)
	if parsed == nil {
		return code
	}
	return o.dispatch(ctx, program.Line(parsed), stdout, stderr, build)
}

// dispatch executes a command line, and returns the exit code.
func (o mainOptions[P]) dispatch(ctx context.Context, line jobcmd.Line[P], stdout, stderr io.Writer,
	build func(P) *sabot.Job) int {
	if _, ok := line.Command.(jobcmd.Healthcheck); ok { // before build, which may download a job file
		return exitCode(stderr, telemetry.CheckStartup(ctx, line.Engine.HTTP))
	}
	if err := anyfile.Fetch(ctx, line.Engine.FetchFile, o.buckets); err != nil {
		return failed(stderr, err)
	}
	job := build(line.Params)
	if _, ok := line.Command.(jobcmd.Run); ok && printsRows(job) { // keep the rows fit for a pipe
		stdout = stderr
	}
	opt := optionsOf(line.Engine, stdout, stderr, o.buckets)
	opt.Query = o.query
	opt.https = o.https
	opt.onFailure = line.OnJobFailure
	if line.LocalPage {
		opt.HTTP = "127.0.0.1:0"
		opt.issuesToken = true
	}
	opt.NewTracer = o.tracer
	opt.Reconnectors = o.reconnectors
	switch c := line.Command.(type) {
	case jobcmd.Run:
		if c.CloudWatch {
			opt.Probes.Metrics = stdout
		}
	case jobcmd.Check:
		return executeCheck(ctx, c, opt, secret.Writer(stdout), job)
	case jobcmd.Preview:
		return exitCode(stderr, executePreview(ctx, c.PreviewFlags, opt, stdout, job))
	case jobcmd.ListLetters, jobcmd.ShowLetters, jobcmd.ReplayLetters:
		return exitCode(stderr, executeDeadLetters(ctx, c, opt, stdout, job))
	case jobcmd.Recover:
		return exitCode(stderr, executeRecover(ctx, c.Flags, opt, prompt.NewUser(stdout, line.Engine.Yes), job))
	case jobcmd.Repair:
		return exitCode(stderr, executeRepair(ctx, c.RepairFlags, opt, prompt.NewUser(stdout, line.Engine.Yes), job))
	case jobcmd.Verify:
		return executeVerify(ctx, c.Flags, opt, stdout, stderr, job)
	case jobcmd.Remove:
		return exitCode(stderr, executeRemove(ctx, c.Flags, opt, prompt.NewUser(stdout, line.Engine.Yes), job))
	case jobcmd.Coordinator:
		return executeCoordinator(ctx, c, opt, stdout, stderr, job)
	case jobcmd.Plan:
		return executePlan(ctx, c, opt, secret.Writer(stdout), secret.Writer(stderr), job)
	case jobcmd.Worker:
		return executeWorker(ctx, c, opt, stdout, stderr, job)
	}
	return o.execute(ctx, line, opt, stdout, stderr, job)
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

// execute runs a job as a standalone process and returns the exit code.
func (o mainOptions[P]) execute(ctx context.Context, line jobcmd.Line[P], opt Options, stdout, stderr io.Writer,
	job *sabot.Job) int {
	var report reporter
	var res Result
	var err error
	if line.Engine.LogFormat == "json" {
		log := events.New(stderr)
		report = log
		res, err = runWithEvents(ctx, job, opt, log)
	} else {
		report = textReporter{stdout, stderr}
		progress := func(ctx context.Context, stats func() (worker.Stats, bool)) { showProgress(ctx, stdout, stats) }
		res, err = runStandalone(ctx, job, opt, progress)
	}
	opt.reportIfFailed(ctx, job, err)
	onSignal := "Stopped " + res.position() + ". The next run resumes from there."
	onStop := "Drained " + res.position() + ". All output is published, and a changed job can resume."
	if len(res.Waiting) > 0 {
		onStop = "Drained " + res.position() + ", except for the rows above. A changed job can resume."
	}
	if !opt.Drain { // sabot stop or the web UI has asked for it
		onStop = onSignal
	}
	if opt.UntilIdle && !res.stopRequested {
		onStop = fmt.Sprintf("Read all available input: %s so far. The next run continues from checkpoint %d.",
			plural(res.RowsRead, "row"), res.Epoch)
	}
	if code := printResult(report, res, err, onSignal, onStop); code != exitDone || !res.Finished {
		return code
	}
	if o.afterEnd != nil {
		if err := o.afterEnd(ctx, line.Params, stdout); err != nil {
			report.Error(err, sqlstate.SystemError)
			return exitFailed
		}
	}
	return exitDone
}

func optionsOf(f jobcmd.Flags, stdout, stderr io.Writer, buckets []objstore.Scheme) Options {
	// In a flag, 0 disables the feature. In Options, 0 selects the default and -1 disables it.
	if f.Retain == 0 {
		f.Retain = -1
	}
	memory, autoMemory := f.MemoryLimit()
	return Options{
		Bucket:          f.Bucket,
		Buckets:         buckets,
		As:              f.As,
		Fresh:           f.Fresh,
		Existing:        f.ExistingOutput,
		Confirm:         confirmation{prompt.NewUser(stdout, f.Yes)}.confirm,
		Resnapshot:      f.Resnapshot,
		Rebuild:         f.Rebuild,
		Claim:           f.Claim,
		Forget:          f.Forget,
		AllowStateLoss:  f.AllowStateLoss,
		NoSelfHealing:   f.NoSelfHealing,
		Drain:           f.Drain,
		UntilIdle:       f.UntilIdle,
		Relist:          f.Relist,
		Checkpoint:      f.Checkpoint,
		MinCheckpoint:   f.MinCheckpoint,
		Retain:          f.Retain,
		RetainEvery:     f.RetainEvery,
		Partitions:      f.Partitions,
		Lanes:           f.Lanes,
		Rate:            int(f.Rate),
		DisableRules:    f.DisableRule,
		Memory:          memory,
		autoMemory:      autoMemory,
		CacheDir:        f.CacheDir,
		CacheSize:       f.CacheLimit(),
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
func printResult(report reporter, res Result, err error, onSignal, onStop string) int {
	warn := func() {
		if warnings := res.Warnings(); warnings != "" {
			report.Warning(strings.TrimSuffix(warnings, "\n"))
		}
	}
	sig, signaled := errors.AsType[signalError](err)
	if err == nil || signaled { // after an error, --drain may be refused too
		for _, w := range res.Waiting {
			report.Notice(w.String())
		}
	}
	if err == nil && res.Finished {
		report.Notice(res.summary())
		warn()
		return exitDone
	}
	for _, m := range res.Mirrors {
		report.Notice(m.String())
	}
	warn()
	if signaled {
		report.Notice(onSignal)
		return exitSignals + int(sig.Signal)
	}
	if err != nil {
		return reportFailure(report, err)
	}
	report.Notice(onStop)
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
func failed(stderr io.Writer, err error) int { return reportFailure(textReporter{stderr: stderr}, err) }

func logger(w io.Writer, level slog.Level, format string) *slog.Logger {
	o := &slog.HandlerOptions{Level: level, ReplaceAttr: secret.RedactAttr}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}
