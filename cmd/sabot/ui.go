package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"

	"golang.org/x/term"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/cmd/internal/jobs"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/lobby"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/web"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

type uiCmd struct {
	coordinator `embed:""`
	Arg         string `arg:"" optional:"" name:"job" help:"Job file or name of the only job to show (default: all jobs in the bucket)."`
	Bucket      string `help:"Bucket of the jobs: a folder or URL." default:".sabot" placeholder:"URL"`
	Listen      string `help:"Listen address (default ${default}). Port 0 picks a free port." default:"127.0.0.1:8600" placeholder:"HOST:PORT"`
	HTTPToken   string `name:"http-token-file" help:"File with the token for read access (default: the token itself in $SABOT_HTTP_TOKEN). Without a token, only local clients have access." placeholder:"FILE"`
	Open        bool   `help:"Open a browser when run from a terminal." default:"true" negatable:""`
}

// Run serves the web UI until it is interrupted.
func (c uiCmd) Run(ctx context.Context, w io.Writer) error {
	only, err := target{Arg: c.Arg}.name()
	if err != nil {
		return err
	}
	read, err := secret.ReadOr(c.HTTPToken, "SABOT_HTTP_TOKEN")
	if err != nil {
		return err
	}
	act, err := secret.ReadOr(c.Security.TokenFile, "SABOT_TOKEN")
	if err != nil {
		return err
	}
	// A mistyped path must fail instead of creating an empty bucket.
	bucket, err := bucketurl.OpenExisting(ctx, c.Bucket, jobs.Buckets()...)
	if err != nil {
		return err
	}
	defer bucket.Close()
	page := web.New(web.Options{
		Bucket:       bucket,
		URL:          c.Bucket,
		Job:          only,
		Control:      func(job string) web.Control { return jobControl{coordinator{c.Coordinator, c.Security, job}} },
		Query:        session.QueryJob,
		ReadToken:    read,
		ControlToken: act,
		Clock:        clock.Real(),
	})
	defer page.Close()
	// Listen before printing the address or opening a browser, so that the port is known and an
	// early request is queued rather than refused.
	l, err := net.Listen("tcp", c.Listen)
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w: choose another address with --listen", err)
	}
	if err != nil {
		return sabot.WithKind(sabot.Invalid, fmt.Errorf("serve the web UI: %w", err))
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	srv := lobby.NewHTTPServer(page)
	// Serve takes no context, so only closing the server ends it.
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	address := "http://" + l.Addr().String() + "/"
	fmt.Fprintf(w, "The jobs of %s are at %s\nPress Ctrl-C to stop.\n", c.Bucket, address)
	if f, ok := w.(*os.File); ok && c.Open && term.IsTerminal(int(f.Fd())) {
		openBrowser(ctx, address)
	}
	if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the web UI: %w", err)
	}
	return nil
}

// openBrowser opens a URL in the user's browser. It ignores errors, since the URL has been printed.
func openBrowser(ctx context.Context, address string) {
	command := "xdg-open"
	if runtime.GOOS == "darwin" {
		command = "open"
	}
	_ = exec.CommandContext(ctx, command, address).Start()
}

// jobControl forwards the web UI's requests to one job's coordinator.
type jobControl struct{ coordinator }

// Status implements web.Control.
func (c jobControl) Status(ctx context.Context, in *controlpb.StatusRequest) (*controlpb.StatusReply, error) {
	return callJob(ctx, c, in, control.Remote.Status)
}

// Savepoint implements web.Control.
func (c jobControl) Savepoint(ctx context.Context, in *controlpb.SavepointRequest) (*controlpb.SavepointReply, error) {
	return callJob(ctx, c, in, control.Remote.Savepoint)
}

// Rescale implements web.Control.
func (c jobControl) Rescale(ctx context.Context, in *controlpb.RescaleRequest) (*controlpb.RescaleReply, error) {
	return callJob(ctx, c, in, control.Remote.Rescale)
}

// Drain implements web.Control.
func (c jobControl) Drain(ctx context.Context, in *controlpb.DrainRequest) (*controlpb.DrainReply, error) {
	return callJob(ctx, c, in, control.Remote.Drain)
}

// Stop implements web.Control.
func (c jobControl) Stop(ctx context.Context, in *controlpb.StopRequest) (*controlpb.StopReply, error) {
	return callJob(ctx, c, in, control.Remote.Stop)
}

// callJob sends a request to the job's leader.
func callJob[In, Out any](ctx context.Context, c jobControl, in In,
	do func(control.Remote, context.Context, In) (Out, error)) (out Out, err error) {
	err = c.call(ctx, func(ctx context.Context, client *control.Client) error {
		out, err = do(control.Remote{Client: client}, ctx, in)
		return err
	})
	return out, err
}
