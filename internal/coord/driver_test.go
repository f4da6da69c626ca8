package coord

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// recording is a bucket that records every request.
type recording struct {
	objstore.Bucket
	mu  sync.Mutex
	log []string
}

func (b *recording) note(op, key string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := strings.Index(key, "/packs/"); i >= 0 && len(key) > i+40 {
		key = key[:i+7+33] // without the random part
	}
	b.log = append(b.log, op+" "+key)
}

// requests returns the requests since the last call, sorted, because some of them are concurrent.
func (b *recording) requests() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	log := b.log
	b.log = nil
	slices.Sort(log)
	return strings.Join(log, "\n")
}

func (b *recording) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	b.note("GET", key)
	return b.Bucket.Get(ctx, key)
}

func (b *recording) Put(ctx context.Context, key string, body []byte) error {
	b.note("PUT", key)
	return b.Bucket.Put(ctx, key, body)
}

func (b *recording) PutIf(ctx context.Context, key string, body []byte, v objstore.Version) (objstore.Version, error) {
	b.note("PUT-IF", key)
	return b.Bucket.PutIf(ctx, key, body, v)
}

func (b *recording) Delete(ctx context.Context, key string) error {
	b.note("DELETE", key)
	return b.Bucket.Delete(ctx, key)
}

func (b *recording) List(ctx context.Context, prefix string) iter.Seq2[objstore.Object, error] {
	b.note("LIST", prefix)
	return b.Bucket.List(ctx, prefix)
}

// hand is a worker that the test controls.
type hand struct {
	t        *testing.T
	ctx      context.Context
	conn     WorkerConn
	bucket   *recording
	paths    checkpoint.Paths
	manifest *pb.Manifest
	done     chan struct{}
	last     *pb.Manifest
	err      error
	driver   *Driver
}

// begin starts a driver on the bucket and registers a worker.
func begin(t *testing.T, b *recording, body *pb.Manifest, v objstore.Version) *hand {
	ctx, cancel := context.WithTimeout(context.Background(), tier.Timeout)
	t.Cleanup(cancel)
	there, here := NewPipe()
	h := &hand{t: t, ctx: ctx, conn: here, bucket: b, paths: checkpoint.NewPaths("job"), done: make(chan struct{})}
	store := &checkpoint.Store{Bucket: b, Paths: h.paths, Clock: clock.Real()}
	h.driver = NewDriver(Options{Interval: time.Millisecond}, store)
	go func() {
		defer close(h.done)
		h.last, h.err = h.driver.Run(ctx, body, v)
	}()
	h.driver.Attach(ctx, "w", there)
	h.send(&pb.FromWorker{Message: &pb.FromWorker_Register{Register: &pb.Register{Worker: "w"}}})
	return h
}

func (h *hand) send(m *pb.FromWorker) {
	h.t.Helper()
	if err := h.conn.Send(h.ctx, m); err != nil {
		h.t.Fatal(err)
	}
}

func (h *hand) recv() *pb.ToWorker {
	h.t.Helper()
	m, err := h.conn.Recv(h.ctx)
	if err != nil {
		h.t.Fatal(err)
	}
	switch m := m.Message.(type) {
	case *pb.ToWorker_Assignment:
		h.manifest = m.Assignment.Manifest
	case *pb.ToWorker_Committed:
		h.manifest = m.Committed.Manifest
	}
	return m
}

func (h *hand) progress(rows int64, ended bool) {
	h.t.Helper()
	h.send(&pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: &pb.Progress{
		Generation: h.manifest.Generation,
		Rows:       rows,
		Ended:      ended,
	}}})
}

// snapshot answers a snapshot with one row of state. With expire, it drops the existing state.
func (h *hand) snapshot(rows int64, ended, expire bool) {
	h.t.Helper()
	c := h.recv().GetSnapshot()
	if c == nil {
		h.t.Fatal("no snapshot was requested")
	}
	o := &pb.Object{Key: h.paths.Pack(c.Term, c.Snapshot, fmt.Sprintf("%016d", c.Snapshot)), Size: 1}
	if err := h.bucket.Put(h.ctx, o.Key, []byte("x")); err != nil {
		h.t.Fatal(err)
	}
	p := &pb.ReportPartition{Stage: 1, Hi: checkpoint.HashSpace}
	if expire {
		p.Expired = []*pb.Expiry{{Table: "w", BeforeUs: 10}}
	} else {
		p.Refs = []*pb.Reference{{Table: "w", Length: 1, PeriodHi: 10, Hi: checkpoint.HashSpace, Crc: 0xa93c5f93}}
	}
	h.send(&pb.FromWorker{Message: &pb.FromWorker_Report{Report: &pb.Report{
		Term:       c.Term,
		Generation: c.Generation,
		Run:        h.manifest.Run,
		Snapshot:   c.Snapshot,
		Objects:    []*pb.Object{o},
		Ended:      ended,
		Splits:     []*pb.ReportSplit{{Source: "src", Id: "a", Rows: rows, Ended: ended}},
		Partitions: []*pb.ReportPartition{p},
	}}})
}

func (h *hand) committed() {
	h.t.Helper()
	if h.recv().GetCommitted() == nil {
		h.t.Fatal("the worker was not sent the committed manifest")
	}
}

// pins changes pins through the machine.
func (h *hand) pins(f func(*Machine, time.Time) error) {
	h.t.Helper()
	var refused error
	if err := h.driver.Do(h.ctx, func(m *Machine, now time.Time) { refused = f(m, now) }); err != nil ||
		refused != nil {
		h.t.Fatal(err, refused)
	}
}

// savepoint creates a savepoint and waits until it can be used.
func (h *hand) savepoint(id string) {
	h.t.Helper()
	h.pins(func(m *Machine, now time.Time) error { return m.Savepoint(id, id, now) })
	for p := checkpoint.PinOf(h.manifest, id); p == nil || !p.Written; p = checkpoint.PinOf(h.manifest, id) {
		h.committed()
	}
}

func (h *hand) wait() {
	h.t.Helper()
	<-h.done
	if h.err != nil {
		h.t.Fatal(h.err)
	}
}

func wantRequests(t *testing.T, what string, b *recording, want ...string) {
	t.Helper()
	if got := b.requests(); got != strings.Join(want, "\n") {
		t.Errorf("%s: requests\n%s\nwant\n%s", what, got, strings.Join(want, "\n"))
	}
}

func firstManifest() *pb.Manifest {
	return checkpoint.FreshManifest(nil, checkpoint.Start{Job: "job", Run: "run", Now: time.Now(),
		Sources: []*pb.Source{{Name: "src", Splits: []*pb.Split{{Id: "a", Bounded: true}}}},
		Stages:  []*pb.Stage{{Id: 1, Partitions: checkpoint.EvenPartitions(1)}}})
}

// TestRequests lists every request in the life of a job: at the start, for a snapshot, while idle, at a
// stop and at a restart.
func TestRequests(t *testing.T) {
	defer goleak.VerifyNone(t)
	synctest.Test(t, testRequests)
}

func testRequests(t *testing.T) {
	const pack1, pack2 = "job/packs/0000000000000001-0000000000000001", "job/packs/0000000000000001-0000000000000002"
	b := &recording{Bucket: mem.New()}
	h := begin(t, b, firstManifest(), objstore.Absent)
	h.recv()
	wantRequests(t, "first start", b, "PUT job/BACKUP", "PUT-IF job/CURRENT")
	h.progress(5, false)
	h.snapshot(5, false, false)
	h.committed()
	wantRequests(t, "steady snapshot", b, "PUT "+pack1, "PUT-IF job/CURRENT")
	for range 50 {
		h.progress(5, false)
	}
	time.Sleep(5 * time.Millisecond) // several intervals in which nothing may happen
	wantRequests(t, "idle", b)
	h.savepoint("s1")
	wantRequests(
		t, "savepoint", b, "PUT job/copies/0000000000000001-0000000000000001-s1", "PUT-IF job/CURRENT",
		"PUT-IF job/CURRENT")
	h.pins(func(m *Machine, now time.Time) error { return m.RemovePin("s1", now) })
	for checkpoint.PinOf(h.manifest, "s1") != nil {
		h.committed()
	}
	h.progress(6, false)
	h.snapshot(6, false, true)
	h.committed()
	h.driver.RequestStop()
	if h.recv().GetStop() == nil {
		t.Error("the worker was not told to stop")
	}
	h.wait()
	wantRequests(
		t, "removal of the savepoint, snapshot that drops a pack, and stop", b,
		"DELETE job/copies/0000000000000001-0000000000000001-s1", "DELETE "+pack1, "DELETE "+pack2, "PUT job/BACKUP",
		"PUT "+pack2, "PUT-IF job/CURRENT", "PUT-IF job/CURRENT")

	store := checkpoint.Store{Bucket: b, Paths: h.paths, Clock: clock.Real()}
	manifest, v, err := store.Read(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	h = begin(t, b, checkpoint.TakeOver(manifest), v)
	h.recv()
	h.progress(0, true)
	h.snapshot(6, true, false)
	if h.recv().GetStop() == nil {
		t.Error("the worker was not told to stop")
	}
	h.wait()
	wantRequests(
		t, "resume and end", b, "GET job/CURRENT", "LIST job/", "PUT job/BACKUP", "PUT job/BACKUP",
		"PUT job/packs/0000000000000002-0000000000000003", "PUT-IF job/CURRENT", "PUT-IF job/CURRENT")
	if h.last.FinishedUs == 0 || h.last.Term != 2 || h.last.Epoch != 3 {
		t.Errorf("last manifest %v", h.last)
	}
	rep, err := checkpoint.Fsck(context.Background(), b, "job")
	if err != nil || !rep.OK() || rep.GarbageBytes != 0 {
		t.Errorf("%+v, %v", rep, err)
	}
}

func TestDriverFenced(t *testing.T) {
	defer goleak.VerifyNone(t)
	b := &recording{Bucket: mem.New()}
	h := begin(t, b, firstManifest(), objstore.Absent)
	h.recv()
	store := checkpoint.Store{Bucket: b, Paths: h.paths, Clock: clock.Real()}
	manifest, v, err := store.Read(h.ctx)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Commit(h.ctx, checkpoint.TakeOver(manifest), v); err != nil {
		t.Fatal(err)
	}
	h.progress(5, false)
	h.snapshot(5, false, false)
	if h.recv().GetStop() == nil {
		t.Error("the worker was not told to stop")
	}
	<-h.done
	if base.KindOf(h.err) != base.Fenced {
		t.Errorf("error %v, want a Fenced one", h.err)
	}
	second := begin(t, b, firstManifest(), objstore.Absent)
	<-second.done
	if base.KindOf(second.err) != base.Fenced || second.last != nil {
		t.Errorf("a start on an outdated version: manifest %v, error %v", second.last, second.err)
	}
}

func TestDriverStopsWithContext(t *testing.T) {
	defer goleak.VerifyNone(t)
	store := &checkpoint.Store{Bucket: mem.New(), Paths: checkpoint.NewPaths("job"), Clock: clock.Real()}
	ctx, cancel := context.WithCancelCause(context.Background())
	cause := errors.New("enough")
	d := NewDriver(Options{}, store)
	done := make(chan error)
	go func() {
		_, err := d.Run(ctx, firstManifest(), objstore.Absent)
		done <- err
	}()
	cancel(cause)
	if err := <-done; err == nil {
		t.Error("no error")
	}
}

// jumping is a clock that jumps by an hour between two readings once it is armed.
type jumping struct {
	clock.Clock
	mu    sync.Mutex
	armed bool
	by    time.Duration
}

func (c *jumping) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.armed {
		c.armed, c.by = false, c.by+time.Hour
	}
	return c.Clock.Now().Add(c.by)
}

func TestDeleterChecksLeaderAfterPause(t *testing.T) {
	for _, deposed := range []bool{false, true} {
		ctx := context.Background()
		b := &recording{Bucket: mem.New()}
		clk := &jumping{Clock: clock.Real()}
		store := &checkpoint.Store{Bucket: b, Paths: checkpoint.NewPaths("job"), Clock: clk}
		manifest := firstManifest()
		v, err := store.Commit(ctx, manifest, objstore.Absent)
		if err != nil {
			t.Fatal(err)
		}
		if deposed {
			if _, err := store.Commit(ctx, checkpoint.TakeOver(manifest), v); err != nil {
				t.Fatal(err)
			}
		}
		d := newDeleter(store, clk, NewDriver(Options{}, store).opt.Log, func() *pb.Manifest { return manifest })
		x := batch{deleter: d, keys: []string{"job/packs/a"}, alive: clk.Now()}
		b.requests()
		clk.armed = true
		failed, err := x.work(ctx, false)
		if deposed {
			if !errors.Is(err, errDeposed) || len(failed) != 1 {
				t.Errorf("deposed: failed %q, error %v", failed, err)
			}
			wantRequests(t, "deposed", b, "GET job/CURRENT")
		} else {
			if err != nil || len(failed) != 0 {
				t.Errorf("failed %q, error %v", failed, err)
			}
			wantRequests(t, "still leading", b, "DELETE job/packs/a", "GET job/CURRENT")
		}
	}
}

func TestPipeKeepsTheLastProgress(t *testing.T) {
	ctx := context.Background()
	there, here := NewPipe()
	for i := range 1000 {
		m := &pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: &pb.Progress{Rows: int64(i)}}}
		if i == 500 {
			m = &pb.FromWorker{Message: &pb.FromWorker_Failed{Failed: &pb.Failed{Error: "x"}}}
		}
		if err := here.Send(ctx, m); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for range 3 {
		m, err := there.Recv(ctx)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, fmt.Sprintf("%d %s", m.GetProgress().GetRows(), m.GetFailed().GetError()))
	}
	if want := []string{"499 ", "0 x", "999 "}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	if _, err := there.Recv(ended); !errors.Is(err, context.Canceled) {
		t.Errorf("nothing more: %v", err)
	}
}

// A process that was frozen wakes up when another one has long taken over, and read and deleted the
// input. The former leader must not report the missing input as a failure.
func TestFormerLeaderReportsNoFailure(t *testing.T) {
	lose := func(h *hand) {
		err := h.driver.Do(h.ctx, func(m *Machine, now time.Time) {
			m.manifest.Sources[0].Live = true
			gone := checkpoint.Listing{Source: "src", Known: m.manifest.Sources[0].Splits}
			m.Discovered(now, gone)
			m.Discovered(now.Add(missingTimeout), gone)
		})
		if err != nil {
			t.Error(err)
		}
	}
	fail := func(h *hand) {
		h.send(&pb.FromWorker{Message: &pb.FromWorker_Failed{Failed: &pb.Failed{Kind: "invalid", Error: "no such file"}}})
	}
	for name, conclude := range map[string]func(*hand){"a split is missing": lose, "a worker fails": fail} {
		for _, deposed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/deposed %v", name, deposed), func(t *testing.T) {
				defer goleak.VerifyNone(t)
				b := &recording{Bucket: mem.New()}
				h := begin(t, b, firstManifest(), objstore.Absent)
				h.recv()
				want := base.Invalid
				if deposed {
					want = base.Fenced
					store := checkpoint.Store{Bucket: b, Paths: h.paths, Clock: clock.Real()}
					manifest, v, err := store.Read(h.ctx)
					if err == nil {
						_, err = store.Commit(h.ctx, checkpoint.TakeOver(manifest), v)
					}
					if err != nil {
						t.Fatal(err)
					}
				}
				conclude(h)
				stop := h.recv().GetStop()
				<-h.done
				if stop == nil || stop.Reconnect != deposed || base.KindOf(h.err) != want {
					t.Errorf("the worker is told %v, and the run ends with %v (%s), want kind %s", stop, h.err, base.KindOf(h.err), want)
				}
			})
		}
	}
}
