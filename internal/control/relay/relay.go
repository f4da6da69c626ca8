// Package relay gives a source that listens, such as an HTTP source, a fixed address in a cluster.
//
// Only the worker that reads the source listens, and the source moves as workers come and go. A
// load balancer cannot follow it: ECS replaces the tasks that fail a health check, and Kubernetes
// waits for them. So the coordinators, which know the worker, accept the connections and forward
// their bytes.
//
// The relay interprets nothing. TLS, the token and the acknowledgement after a commit remain
// between the sender and the source. If the relay cannot reach the worker, it closes the
// connection, and the sender retries as after any other lost connection.
package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	// A connection waits up to holdTimeout for a worker, which hides most moves from its sender.
	holdTimeout = 10 * time.Second
	// dialTimeout is shorter, because the source may have left a dead worker in the meantime.
	dialTimeout = 2 * time.Second
	// Bounds of the exponential backoff between dials.
	minPause = 20 * time.Millisecond
	maxPause = time.Second
	// commitTimeout is how long the source's worker may be silent. It answers only after a commit, so
	// this is the time after which a coordinator abandons a checkpoint.
	commitTimeout = 5 * time.Minute

	// With these limits, a relay needs about 100 MB at most.
	maxConnections = 4096
	bufferBytes    = 4 << 10
)

// Relay forwards the connections of one source.
type Relay struct {
	// Locate returns the address at which the source's worker listens, or "" if it has none. It must not
	// block, and must be safe for concurrent use.
	Locate func() string
	Log    *slog.Logger

	failing atomic.Bool // the last connection has found no worker
}

// Serve forwards connections until ctx is done. It then closes l and all connections.
func (r *Relay) Serve(ctx context.Context, l net.Listener) {
	var connections sync.WaitGroup
	defer connections.Wait()
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	slots := make(chan struct{}, connectionLimit())
	for {
		select { // further senders wait in the kernel's backlog
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		sender, err := l.Accept()
		if err != nil { // the process may be out of file descriptors for a moment
			<-slots
			if clock.Real().Sleep(ctx, maxPause) != nil {
				return
			}
			r.Log.Warn("accepting a connection failed", "error", err)
			continue
		}
		connections.Go(func() {
			defer func() { <-slots }()
			r.forward(ctx, sender)
		})
	}
}

// connectionLimit leaves most file descriptors to checkpoints and workers. A connection needs two.
func connectionLimit() int {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return maxConnections
	}
	return int(min(maxConnections, files.Cur/8))
}

// forward copies bytes in both directions, until either side ends or the worker is lost.
func (r *Relay) forward(ctx context.Context, sender net.Conn) {
	defer sender.Close()
	worker, address, err := r.dial(ctx)
	if err != nil {
		if ctx.Err() == nil && !r.failing.Swap(true) {
			r.Log.Warn("closing connections until the source's worker is reachable", "error", err)
		}
		return
	}
	r.failing.Store(false)
	s := &session{relay: r, address: address}
	s.moved.Store(new(time.Now()))
	silence.Of(worker).SetSession(s)

	ctx, end := context.WithCancel(ctx)
	var copies sync.WaitGroup
	defer copies.Wait()
	copies.Go(func() {
		defer end()
		s.copy(sender, worker)
	})
	copies.Go(func() {
		// A worker that refuses a request may stop reading it. Its answer must still reach the sender.
		if isSenderGone := s.copy(worker, sender); isSenderGone {
			end()
		}
	})
	<-ctx.Done()
	end()
	worker.Close()
	sender.Close()
}

// dial connects to the source's worker, and waits for one if necessary.
func (r *Relay) dial(ctx context.Context) (worker net.Conn, address string, err error) {
	dialer := &silence.Dialer{Dial: (&net.Dialer{Timeout: dialTimeout}).DialContext}
	began := time.Now()
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		if address = r.Locate(); address == "" {
			err = errors.New("no worker is known to read the source")
		} else if worker, err = dialer.DialContext(ctx, "tcp", address); err == nil {
			return worker, address, nil
		}
		if time.Since(began) > holdTimeout || clock.Real().Sleep(ctx, pause) != nil {
			return nil, "", fmt.Errorf("after %s: %w", holdTimeout, err)
		}
	}
}

// session is a connection to a worker. It implements silence.Session.
type session struct {
	relay   *Relay
	address string
	moved   atomic.Pointer[time.Time] // when bytes last moved
}

// State tells a worker that waits for a commit from one that the job has given up.
func (s *session) State(context.Context) silence.State {
	if s.relay.Locate() == s.address && time.Since(*s.moved.Load()) < commitTimeout {
		return silence.Working
	}
	return silence.Lost
}

// End does nothing, because the worker holds nothing that a retry would need.
func (*session) End(context.Context) {}

// copy runs until a read or write fails, and reports whether it was a read.
func (s *session) copy(to, from net.Conn) (isReadError bool) {
	buffer := make([]byte, bufferBytes)
	for {
		n, err := from.Read(buffer)
		if n > 0 {
			now := time.Now()
			s.moved.Store(&now)
			_ = to.SetWriteDeadline(now.Add(commitTimeout)) // for a sender that never reads its answers
			if _, err := to.Write(buffer[:n]); err != nil {
				return false
			}
		}
		if err != nil {
			return true
		}
	}
}
