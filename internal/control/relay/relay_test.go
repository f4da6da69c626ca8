package relay

import (
	"context"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors/silence"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// rig is a relay with one sender.
type rig struct {
	t        *testing.T
	sender   net.Conn
	location atomic.Value // the result of Locate
	lookups  atomic.Int64
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t}
	r.location.Store("")
	relay := &Relay{Log: slog.New(slog.DiscardHandler), Locate: func() string {
		r.lookups.Add(1)
		return r.location.Load().(string)
	}}
	l := listen(t)
	ctx, stop := context.WithCancel(silence.WithLimit(context.Background(), 30*time.Millisecond))
	var serving sync.WaitGroup
	serving.Go(func() { relay.Serve(ctx, l) })
	t.Cleanup(func() {
		stop()
		serving.Wait()
	})
	r.sender = r.opened(net.Dial("tcp", l.Addr().String()))
	return r
}

func (r *rig) opened(c net.Conn, err error) net.Conn {
	if err == nil {
		err = c.SetDeadline(time.Now().Add(tier.Timeout))
	}
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { c.Close() })
	return c
}

// worker makes the source appear, and returns its end of the sender's connection.
func (r *rig) worker() net.Conn {
	l := listen(r.t)
	r.location.Store(l.Addr().String())
	return r.opened(l.Accept())
}

func (r *rig) awaitLookups(n int64) {
	n += r.lookups.Load()
	tier.Wait(r.t, "the relay to look for the source", func() bool { return r.lookups.Load() >= n })
}

func (r *rig) passes(from, to net.Conn) {
	r.t.Helper()
	if _, err := from.Write([]byte("text")); err != nil {
		r.t.Fatal(err)
	}
	got := make([]byte, 4)
	if _, err := io.ReadFull(to, got); err != nil || string(got) != "text" {
		r.t.Fatalf("read %q, %v", got, err)
	}
}

func (r *rig) closes(c net.Conn) {
	r.t.Helper()
	if _, err := c.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
		r.t.Fatalf("the connection is still open: %v", err)
	}
}

func TestConnectionWaitsForAWorkerAndItsCommit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.awaitLookups(2)
	worker := r.worker()
	r.passes(r.sender, worker)
	r.awaitLookups(6) // twice the limit on silence
	r.passes(worker, r.sender)
	r.sender.Close()
	r.closes(worker)
}

func TestSilentWorkerIsLeftWithItsSource(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.passes(r.sender, r.worker())
	r.location.Store("")
	r.closes(r.sender)
}
