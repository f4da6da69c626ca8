package lookups

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/sql/server"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/file"
)

// memory is the server's --memory. It gets more for each subscriber, or the benchmark would measure
// the collections of a heap that is at its limit.
const memory, subscriberMemory = 512 << 20, 100 << 10

// request is the argument of the child process.
type request struct {
	Bucket, Profile string
	Network         *fault.Model // between the server and the bucket; may be nil
	Subscribers     int64
}

// Serve is the entry point of the child process. It serves the bucket of the JSON request in arg until
// in ends. It writes its address to w, and then its usage for each line of in.
func Serve(ctx context.Context, arg string, in io.Reader, w io.Writer) error {
	var r request
	if err := json.Unmarshal([]byte(arg), &r); err != nil {
		return err
	}
	folder, err := file.Open(r.Bucket, file.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	var requests atomic.Int64
	bucket := objstore.Bucket(folder)
	if r.Network != nil {
		bucket = fault.NewNetwork(*r.Network).Bucket(bucket)
	}
	bucket = metered.Wrap(bucket, clock.Real(), func(metered.Call) { requests.Add(1) }, nil)
	limit := memory + r.Subscribers*subscriberMemory
	heap, shared := server.LimitProcess(limit)
	db := session.Open(session.Options{Bucket: bucket, Memory: limit, Shared: shared, Timeout: time.Hour})
	defer db.Close()
	opt := server.Options{Connections: math.MaxInt, Memory: limit, Heap: heap, Log: slog.Default()}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Fprintln(w, l.Addr())
	ctx, stop := context.WithCancel(ctx)
	go func() {
		defer stop()
		for lines := bufio.NewScanner(in); lines.Scan(); {
			fmt.Fprintln(w, requests.Load(), process.PeakRSS())
		}
	}()
	return process.Profiled(r.Profile, func() error { return server.Serve(ctx, l, db, opt) })
}

// child is a process that runs Serve, with a connection to it.
type child struct {
	client
	cmd *exec.Cmd
	in  io.WriteCloser
	out io.Reader
}

func startServer(ctx context.Context, program []string, r request) (*child, error) {
	arg, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	c := &child{cmd: exec.CommandContext(ctx, program[0], append(slices.Clone(program[1:]), string(arg))...)}
	c.cmd.Stderr = os.Stderr
	if c.in, err = c.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if c.out, err = c.cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	if err := c.cmd.Start(); err != nil {
		return nil, err
	}
	c.pid = c.cmd.Process.Pid
	var address string
	if _, err = fmt.Fscanln(c.out, &address); err == nil {
		c.conn, err = pgx.Connect(ctx, "postgres://sabot@"+address+"?sslmode=disable&search_path=shop")
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start the server: %w", err), c.in.Close(), c.cmd.Wait())
	}
	return c, nil
}

// usage returns the number of requests that the server has sent to its bucket, and its peak memory in bytes.
func (c *child) usage() (requests, peak int64, err error) {
	if _, err = fmt.Fprintln(c.in); err == nil {
		_, err = fmt.Fscanln(c.out, &requests, &peak)
	}
	return requests, peak, err
}

func (c *child) stop(ctx context.Context) error {
	return errors.Join(c.conn.Close(ctx), c.in.Close(), c.cmd.Wait())
}
