package run

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// cluster runs the coordinator and the workers of a job in one process.
type cluster struct {
	t        testing.TB
	ctx      context.Context
	bucket   objstore.Bucket
	job      func() *sabot.Job
	opt      Options
	arrivals chan arrival // workers that connect to the coordinator
	ids      atomic.Int64
	wg       sync.WaitGroup

	calmCheckpoints uint64 // that precede the first failure of survive
}

func newCluster(t testing.TB, job func() *sabot.Job) *cluster {
	// This bounds a whole history, which may need a minute of CPU time while a dozen others run.
	ctx, cancel := context.WithTimeout(context.Background(), 4*tier.Timeout)
	c := &cluster{t: t, ctx: ctx, bucket: mem.New(), job: job, arrivals: make(chan arrival)}
	level := slog.LevelError
	if os.Getenv("SABOT_TEST_LOG") != "" {
		level = slog.LevelDebug
	}
	text := slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})
	c.opt = Options{Checkpoint: 20 * time.Millisecond, Lanes: 2, Partitions: 8, Rate: 20_000,
		Log: slog.New(noContradictions{text, t}).With("test", t.Name())}
	t.Cleanup(func() {
		cancel()
		c.wg.Wait()
	})
	return c
}

// noContradictions fails the test when the coordinator refuses a report that contradicts itself. The
// worker restarts from the last commit, so that the output would not show it.
type noContradictions struct {
	slog.Handler
	t testing.TB
}

func (h noContradictions) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelWarn || h.Handler.Enabled(ctx, l)
}

func (h noContradictions) Handle(ctx context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		reason := a.Value.String()
		if strings.HasPrefix(reason, checkpoint.BadContent.String()) {
			h.t.Errorf("a report was refused: %s", reason)
		}
		return true
	})
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h noContradictions) WithAttrs(as []slog.Attr) slog.Handler {
	return noContradictions{h.Handler.WithAttrs(as), h.t}
}

func (h noContradictions) WithGroup(name string) slog.Handler {
	return noContradictions{h.Handler.WithGroup(name), h.t}
}

// process is a coordinator or a worker of the cluster.
type process struct {
	abort  chan struct{}
	once   sync.Once
	ended  chan struct{}
	driver atomic.Pointer[coord.Driver] // set once a coordinator leads
	frozen atomic.Int64                 // Unix nanoseconds until which a worker's messages are delayed
	res    Result
	err    error
}

func (p *process) running() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

func (p *process) kill() {
	p.once.Do(func() { close(p.abort) })
	<-p.ended
}

func (c *cluster) coordinator() *process {
	p := &process{abort: make(chan struct{}), ended: make(chan struct{})}
	opt := c.opt
	opt.Store, opt.Abort = c.bucket, p.abort
	c.wg.Go(func() {
		defer close(p.ended)
		p.res, p.err = runCoordinator(c.ctx, c.job(), opt, node.Network{
			Accept: func(ctx context.Context, driver *coord.Driver, _ objstore.Leadership) error {
				p.driver.Store(driver)
				var hangUp []func()
				defer func() {
					for _, f := range hangUp {
						f()
					}
				}()
				for {
					select {
					case a := <-c.arrivals:
						hangUp = append(hangUp, a.hangUp)
						if !driver.Attach(ctx, coord.WorkerID(fmt.Sprint("w", c.ids.Add(1))), a.conn) {
							return nil
						}
					case <-ctx.Done():
						return nil
					}
				}
			}})
	})
	return p
}

// wait waits for a committed manifest that satisfies ok. It fails the test if the coordinator exits first.
func (c *cluster) wait(co *process, what string, ok func(*pb.Manifest) bool) {
	c.t.Helper()
	tier.Wait(c.t, what, func() bool {
		running := co.running()
		if manifest := c.manifest(); manifest != nil && ok(manifest) {
			return true
		}
		if !running {
			c.t.Fatalf("the coordinator exited with %v while waiting for %s: %s", co.err, what, c.stuck())
		}
		return false
	}, c.stuck)
}

// awaitDriver waits until a coordinator takes requests. A manifest does not show that, because its predecessor may
// have written it.
func (c *cluster) awaitDriver(co *process) {
	c.t.Helper()
	c.wait(co, "the coordinator to lead", func(*pb.Manifest) bool { return co.driver.Load() != nil })
}

// rescaleTo waits for n partitions. It keeps asking, because the coordinator refuses during a reassignment.
func (c *cluster) rescaleTo(co *process, n int) {
	c.t.Helper()
	c.wait(co, fmt.Sprint(n, " partitions"), func(manifest *pb.Manifest) bool {
		co.rescale(c.ctx, n)
		return checkpoint.CountOf(manifest.Stages[0]) == n
	})
}

// wire is a connection that either end can hang up.
type wire struct {
	ended chan struct{}
	once  sync.Once
}

func newWire() *wire { return &wire{ended: make(chan struct{})} }

func (l *wire) hangUp() { l.once.Do(func() { close(l.ended) }) }

var errHungUp = errors.New("the other end has hung up")

// until returns a context that is cancelled when the wire is hung up.
func (l *wire) until(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-l.ended:
			cancel(errHungUp)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// arrival is a worker's new connection to the coordinator.
type arrival struct {
	conn   coord.Conn
	hangUp func()
}

type coordinatorEnd struct {
	coord.Conn
	*wire
}

func (e coordinatorEnd) Recv(ctx context.Context) (*pb.FromWorker, error) {
	ctx, done := e.until(ctx)
	defer done()
	return e.Conn.Recv(ctx)
}

type workerEnd struct {
	coord.WorkerConn
	*wire
	t          testing.TB
	registered atomic.Bool
}

// Send fails the test if the worker sends anything before it has registered. A coordinator in another
// process refuses such a worker.
func (e *workerEnd) Send(ctx context.Context, m *pb.FromWorker) error {
	if m.GetRegister() == nil && !e.registered.Load() {
		e.t.Errorf("the first message of a worker is not its registration: %v", m)
	}
	e.registered.Store(true)
	return e.WorkerConn.Send(ctx, m)
}

func (e *workerEnd) Recv(ctx context.Context) (*pb.ToWorker, error) {
	ctx, done := e.until(ctx)
	defer done()
	return e.WorkerConn.Recv(ctx)
}

func (e *workerEnd) Close() error {
	e.hangUp()
	return nil
}

func (c *cluster) worker(name string) *process {
	p := &process{abort: make(chan struct{}), ended: make(chan struct{})}
	opt := c.opt
	opt.Store, opt.Abort = c.bucket, p.abort
	c.wg.Go(func() {
		defer close(p.ended)
		ctx, cancel := context.WithCancelCause(c.ctx)
		defer cancel(nil)
		connect := func(ctx context.Context) (node.Conn, error) {
			there, here := coord.NewPipe()
			l := newWire()
			select {
			case c.arrivals <- arrival{coordinatorEnd{there, l}, l.hangUp}:
			case <-time.After(50 * time.Millisecond):
				return nil, errors.New("no coordinator accepts connections")
			case <-p.abort:
				return nil, ErrAborted
			}
			return freezable{&workerEnd{WorkerConn: here, wire: l, t: c.t}, p}, nil
		}
		p.err = runWorker(ctx, c.job(), opt, node.Membership{Name: name, Connect: connect})
	})
	return p
}

// freezable is the connection of a worker that can be frozen.
type freezable struct {
	node.Conn
	p *process
}

func (p *process) freeze(d time.Duration) { p.frozen.Store(time.Now().Add(d).UnixNano()) }

func (f freezable) thaw(ctx context.Context) {
	if left := time.Until(time.Unix(0, f.p.frozen.Load())); left > 0 {
		_ = clock.Real().Sleep(ctx, left) // the next call sees the end of ctx
	}
}

func (f freezable) Send(ctx context.Context, m *pb.FromWorker) error {
	f.thaw(ctx)
	return f.Conn.Send(ctx, m)
}

func (f freezable) Recv(ctx context.Context) (*pb.ToWorker, error) {
	defer f.thaw(ctx)
	return f.Conn.Recv(ctx)
}

// rescale asks for n partitions. The request is lost if the coordinator dies first.
func (p *process) rescale(ctx context.Context, n int) {
	if d := p.driver.Load(); d != nil {
		// Refused during another rescaling and at the end of the job, which the tests accept.
		_ = d.Do(ctx, func(m *coord.Machine, now time.Time) { _ = m.Rescale(n, now) })
	}
}

// status formats the coordinator's view of its workers.
func (p *process) status(ctx context.Context) (text string) {
	if d := p.driver.Load(); d != nil {
		st, err := d.Status(ctx)
		if err != nil {
			return "" // the coordinator has ended
		}
		for _, w := range st.Workers {
			text += fmt.Sprintf("%+v\n", w)
		}
		text += fmt.Sprintln(st.Why())
	}
	return text
}

func (c *cluster) manifest() *pb.Manifest {
	store := checkpoint.Store{Bucket: c.bucket, Paths: checkpoint.NewPaths("meters")}
	manifest, _, err := store.Read(context.Background())
	if err != nil {
		return nil
	}
	return manifest
}

// stuck formats the parts of the last manifest that explain why a job makes no progress.
func (c *cluster) stuck() string {
	manifest := c.manifest()
	if manifest == nil {
		return "there is no manifest"
	}
	manifest = proto.Clone(manifest).(*pb.Manifest)
	manifest.Plan, manifest.Objects, manifest.Operators, manifest.OldRuns = nil, nil, nil, nil
	for _, s := range manifest.Sources {
		s.Schema = nil
	}
	for _, p := range checkpoint.Partitions(manifest) {
		p.Refs = nil
	}
	for _, o := range manifest.Outputs {
		o.Schema, o.Sections = nil, nil
	}
	return prototext.Format(manifest)
}

// fsck checks that the bucket is consistent and holds no garbage.
func (c *cluster) fsck() {
	c.t.Helper()
	rep, err := checkpoint.Fsck(context.Background(), c.bucket, "meters")
	if err != nil || !rep.OK() {
		c.t.Errorf("fsck: %+v, %v", rep, err)
	}
}
