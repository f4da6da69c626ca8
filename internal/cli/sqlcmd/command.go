// Package sqlcmd implements sabot sql: it runs a script, the shell or the server.
package sqlcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/term"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/base/envfile"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/cli/events"
	"github.com/sabot-stream/sabot/internal/cli/prompt"
	"github.com/sabot-stream/sabot/internal/cli/sqlshell"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/backend"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// Flags is the command line of sabot sql.
type Flags struct {
	Command []string          `short:"c" sep:"none" xor:"input" env:"-" help:"Run these statements (default: standard input, or the shell on a terminal)." placeholder:"TEXT"`
	File    string            `short:"f" xor:"input" env:"-" help:"Run the statements in this file, or with env:NAME in that variable." placeholder:"FILE"`
	CSV     bool              `xor:"format" help:"Print the results of queries as CSV with a header, and nothing else."`
	JSON    bool              `xor:"format" help:"Print each row of a query as a line of JSON, and nothing else."`
	Arrow   bool              `xor:"format" help:"Write the result of each query as an Arrow IPC stream, and nothing else."`
	Bucket  string            `help:"Bucket of jobs, a folder or URL. Each job is a database with its views (default: .sabot if that folder exists)." placeholder:"URL"`
	Param   map[string]string `help:"Parameters for the options of connectors." placeholder:"NAME=VALUE;..."`
	Timeout *time.Duration    `help:"Time limit of a statement. 0 means no limit (default: 0, or 1m with --listen)." placeholder:"DURATION"`
	Memory  string            `help:"Memory limit of a statement or a materialized view, such as 512MiB. From that size up, it also limits a whole server. 0 means no limit (default: a third of the container's or machine's memory, or an eighth with --listen)." placeholder:"SIZE"`

	Bind      []string `sep:"none" env:"-" help:"Value of the next parameter of the last statement, beginning with the first. May be repeated." placeholder:"VALUE"`
	BindType  []string `sep:"none" env:"-" help:"Type of the next parameter, such as bigint; unknown to infer it, which is the default; or null to replace its value with null. May be repeated." placeholder:"TYPE"`
	LogFormat string   `help:"Format of errors, warnings and log messages: text or json." enum:"text,json" default:"text"`

	DisableRule []string `env:"-" help:"Turn off an optimization of queries, such as index-scan." placeholder:"RULE"`

	Listen         string   `group:"Server" env:"-" help:"Serve Postgres clients at this address, after running -f or -c." placeholder:"HOST:PORT"`
	Security       Security `group:"Server" embed:""`
	MaxConnections int      `group:"Server" help:"Maximum number of clients (default ${default})." default:"250" placeholder:"N"`
	CacheDir       string   `group:"Server" help:"Folder of the disk cache for a remote bucket (default: sabot in the user's cache folder)." placeholder:"DIR"`
	CacheSize      string   `group:"Server" help:"Size limit of the disk cache, such as 20GiB (default: 10GiB, but at most a quarter of the free space); 0: no cache." placeholder:"SIZE"`
	HTTP           string   `group:"Server" help:"Listen address for /metrics, /livez, /readyz and /startupz (default: none)." placeholder:"HOST:PORT"`
	HTTPTokenFile  string   `group:"Server" name:"http-token-file" help:"File with the bearer token for /metrics (default: the token itself in $SABOT_HTTP_TOKEN)." placeholder:"FILE"`
}

// localBucket is the default bucket of sabot run.
const localBucket = ".sabot"

// Process is the environment of the command.
type Process struct {
	In         io.Reader
	Out, Err   io.Writer
	Buckets    []objstore.Scheme
	Connectors []option.Connector
}

// Run returns the exit code: 2 for a wrong command line or statement, and 1 for any other failure.
func Run(ctx context.Context, f Flags, p Process) int {
	err := f.run(ctx, p)
	if err == nil {
		return 0
	}
	code, state, prefix := 1, sqlstate.SystemError, "error: "
	if e, ok := errors.AsType[*session.Error](err); ok {
		err, state, prefix = e, e.State, "" // it begins with its position
		if e.WrongStatement() {
			code = 2
		}
	} else if sabot.KindOf(err) == sabot.Invalid {
		code, state = 2, sqlstate.InvalidParameter
	}
	if f.LogFormat == "json" {
		events.New(p.Err).Error(err, state)
	} else {
		fmt.Fprintf(p.Err, "%s%v\n", prefix, err)
	}
	return code
}

func usage(format string, args ...any) error {
	return sabot.WithKind(sabot.Invalid, fmt.Errorf(format, args...))
}

func (f Flags) run(ctx context.Context, p Process) (err error) {
	opt, err := f.options()
	if err != nil {
		return err
	}
	binding, err := f.binding()
	if err != nil {
		return err
	}
	if f.Arrow && prompt.IsTerminal(p.Out) {
		return usage("the output of --arrow is binary, so it must go to a file or a pipe")
	}
	opt.Connectors = p.Connectors
	ctx = bucketurl.With(ctx, p.Buckets...) // for the files that statements name
	if info, err := os.Stat(localBucket); err == nil && info.IsDir() && f.Bucket == "" {
		f.Bucket = localBucket
	}
	if f.Bucket != "" {
		if opt.Bucket, err = bucketurl.OpenExisting(ctx, f.Bucket, p.Buckets...); err != nil {
			return err
		}
		defer opt.Bucket.Close()
	}
	opt.Log = newLogger(p.Err, f.LogFormat)
	var heap int64
	if f.Listen != "" {
		heap = f.limitServer(&opt)
		size, err := f.cacheLimit()
		if err != nil {
			return err
		}
		defer openDisk(&opt, f.Bucket, f.CacheDir, size)()
	}
	m, err := f.startMonitor(ctx, &opt, p.Err)
	if err != nil {
		return err
	}
	defer m.stop()
	db := session.Open(opt)
	defer func() { err = errors.Join(err, db.Close()) }()
	r := &sqlshell.Runner{Session: backend.New(db.Session(), opt.Memory), Out: p.Out, Err: p.Err, Binding: binding}
	defer r.Session.Close()
	switch {
	case f.CSV:
		r.Format = session.CSV
	case f.JSON:
		r.Format = session.JSON
	case f.Arrow:
		r.Format = sqlshell.Arrow
	}
	in, ok := p.In.(*os.File)
	if ok && f.Command == nil && f.File == "" && f.Listen == "" && term.IsTerminal(int(in.Fd())) {
		return r.Shell(ctx)
	}
	if f.LogFormat == "json" {
		r.Events = events.New(p.Err)
	}
	if f.Listen == "" {
		return f.runScript(ctx, r, p.In)
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	return f.serve(ctx, db, r, opt, heap, m)
}

func newLogger(to io.Writer, format string) *slog.Logger {
	redacted := &slog.HandlerOptions{ReplaceAttr: secret.RedactAttr}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(to, redacted))
	}
	return slog.New(slog.NewTextHandler(to, redacted))
}

// options resolves the limits. A server has lower limits, because its clients share the machine.
func (f Flags) options() (session.Options, error) {
	opt := session.Options{Variables: f.Param, Memory: memlimit.Available() / 3, DisabledRules: f.DisableRule}
	for _, name := range f.DisableRule {
		if known := plan.QueryRules(); !slices.Contains(known, name) {
			return opt, usage("cannot disable the unknown rule %q: the rules are %s", name, strings.Join(known, ", "))
		}
	}
	if f.Listen != "" {
		opt.Timeout, opt.Memory = time.Minute, memlimit.Available()/8
	}
	if f.Timeout != nil {
		opt.Timeout = max(0, *f.Timeout)
	}
	if f.Memory != "" {
		bytes, err := humanize.ParseBytes(f.Memory)
		if opt.Memory = int64(bytes); err != nil || opt.Memory < 0 {
			return opt, usage("--memory: %q is not a size such as 512MiB", f.Memory)
		}
	}
	return opt, nil
}

// runScript runs the statements of -c, -f or the input.
func (f Flags) runScript(ctx context.Context, r *sqlshell.Runner, in io.Reader) (err error) {
	name, text := "<stdin>", []byte(nil)
	switch {
	case f.Command != nil:
		name, text = "<command>", []byte(strings.Join(f.Command, "\n;")) // a command may end with a comment
	case f.File != "" && f.File != "-":
		name = f.File
		text, err = envfile.Read(name)
	default:
		text, err = io.ReadAll(in)
	}
	if err != nil {
		return usage("%w", err)
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process
	return r.Script(ctx, name, string(text))
}
