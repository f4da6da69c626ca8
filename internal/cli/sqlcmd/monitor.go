package sqlcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/control/telemetry"
	"github.com/sabot-stream/sabot/internal/sql/server"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/storage/metered"
)

// monitor serves the health checks and metrics of a server.
type monitor struct {
	observer  server.Observer // nil without --http
	listening atomic.Bool
	stop      func()
}

// startMonitor listens at --http, and wraps opt.Bucket to count its requests. It precedes the startup
// script, which may take longer than a liveness probe would wait. The caller must call stop.
func (f Flags) startMonitor(ctx context.Context, opt *session.Options, log io.Writer) (*monitor, error) {
	m := &monitor{stop: func() {}}
	// A shell in the container of a server or a job inherits SABOT_HTTP, whose port is taken.
	if f.HTTP == "" || f.Listen == "" {
		return m, nil
	}
	token, err := secret.ReadOr(f.HTTPTokenFile, "SABOT_HTTP_TOKEN")
	if err != nil {
		return nil, err
	}
	metrics := telemetry.NewSQLServer(f.MaxConnections, clock.Real(), m.ready)
	address, stop, err := metrics.Serve(ctx, f.HTTP, telemetry.Endpoints{Token: token, Started: m.listening.Load})
	if err != nil {
		return nil, err
	}
	m.observer = metrics
	m.stop = stop
	if opt.Bucket != nil {
		opt.Bucket = metered.Wrap(opt.Bucket, clock.Real(), metrics.Observe, nil)
	}
	fmt.Fprintf(log, "Serving health checks and metrics on %s\n", address)
	return m, nil
}

// ready ignores the bucket. An outage affects all servers alike, and clients learn more from the error
// of a query than from a refused connection.
func (m *monitor) ready() error {
	if !m.listening.Load() {
		return errors.New("the server is running its startup script")
	}
	return nil
}
