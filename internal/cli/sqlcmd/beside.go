package sqlcmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/sql/server"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// besideConnections limits the clients of a server that shares its process with a job.
const besideConnections = 100

// ServeBeside starts a server for the jobs in a bucket, in a process that also runs one of them. It creates
// the bucket if that is a folder. The caller must call stop.
//
// The server has no users, so the address must be loopback. Each statement has the limits of a server, but the
// job keeps control of the memory of the process.
func ServeBeside(ctx context.Context, listen, bucket string, p Process) (stop func() error, err error) {
	address, err := net.ResolveTCPAddr("tcp", listen)
	if err != nil {
		return nil, usage("--sql: %v", err)
	}
	if !address.IP.IsLoopback() {
		return nil, usage("other machines can reach %s: listen on 127.0.0.1, or run sabot sql --listen, which has "+
			"passwords and TLS", listen)
	}
	opt, err := Flags{Listen: listen}.options()
	if err != nil {
		return nil, err
	}
	opt.Log = slog.New(slog.NewTextHandler(p.Err, &slog.HandlerOptions{ReplaceAttr: secret.RedactAttr}))
	l, err := net.ListenTCP("tcp", address)
	if err != nil {
		return nil, usage("--sql: %v", err)
	}
	if opt.Bucket, err = bucketurl.Open(ctx, bucket, p.Buckets...); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	db := session.Open(opt)
	fmt.Fprintf(p.Err, "Serving SQL on %s\n", l.Addr())

	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		ended <- server.Serve(ctx, l, db, server.Options{Connections: besideConnections, Memory: opt.Memory, Log: opt.Log})
	}()
	return func() error {
		cancel()
		return errors.Join(<-ended, db.Close(), opt.Bucket.Close())
	}, nil
}
