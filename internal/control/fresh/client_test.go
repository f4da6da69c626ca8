package fresh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/coord"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/view"
)

// rig is a job whose leader the test plays.
type rig struct {
	*testing.T
	bucket objstore.Bucket
	client *Client
	clock  *hastyClock
	calls  chan call

	manifest atomic.Pointer[pb.Manifest]
}

// call is a call of Term.Sync, which waits for the test's answer.
type call struct {
	coord.SyncRequest
	answer chan coord.SyncReply // closing it ends the term
}

// hastyClock skips all pauses.
type hastyClock struct {
	clock.Clock
	skipped atomic.Int64
}

func (c *hastyClock) Now() time.Time { return time.Now().Add(time.Duration(c.skipped.Load())) }

func (c *hastyClock) Sleep(ctx context.Context, d time.Duration) error {
	c.skipped.Add(int64(d))
	return ctx.Err()
}

func newRig(t *testing.T) *rig {
	r := &rig{T: t, bucket: mem.New(), calls: make(chan call), clock: &hastyClock{Clock: clock.Real()}}
	cache := view.NewCache(r.bucket, 0)
	t.Cleanup(cache.Close)
	r.client = NewClient(r.bucket, cache)
	r.client.clock = r.clock
	t.Cleanup(r.client.Close)
	r.commit(func(*pb.Manifest) {})
	return r
}

// commit stores the next manifest.
func (r *rig) commit(change func(*pb.Manifest)) *pb.Manifest {
	r.Helper()
	last := r.manifest.Load()
	m := &pb.Manifest{Job: "shop", Run: "0123abcd", Term: 1, Plan: []byte("{}"), Epoch: last.GetEpoch() + 1,
		Fingerprint: last.GetFingerprint()}
	m.Floor, m.Nonce = m.Epoch+1, fmt.Sprint(m.Epoch)
	change(m)
	body, err := checkpoint.EncodeManifest(m)
	if err != nil {
		r.Fatal(err)
	}
	r.put("CURRENT", string(body))
	r.manifest.Store(m)
	return m
}

func (r *rig) put(name, body string) {
	if err := r.bucket.Put(context.Background(), "shop/"+name, []byte(body)); err != nil {
		r.Error(err)
	}
}

func (r *rig) setLease(nonce string, addrs ...string) {
	body, _ := json.Marshal(map[string]any{"owner": "process 1", "nonce": nonce, "sync": addrs, "every_ms": 10_000})
	r.put("LEASE", string(body))
}

// lead starts a leader that only HTTP can reach.
func (r *rig) lead(nonce string) (*Server, *httptest.Server) {
	s := &Server{}
	r.Cleanup(s.Lead(nonce))
	inProcess.Delete(s)
	s.Begin(r, "")
	listener := httptest.NewServer(s)
	r.Cleanup(listener.Close)
	r.setLease(nonce, "missing.sock", listener.Listener.Addr().String())
	return s, listener
}

func (r *rig) Sync(ctx context.Context, request coord.SyncRequest) (coord.SyncReply, error) {
	c := call{request, make(chan coord.SyncReply, 1)}
	select {
	case r.calls <- c:
	case <-ctx.Done():
		return coord.SyncReply{}, ctx.Err()
	}
	select {
	case reply, ok := <-c.answer:
		if ok {
			return reply, nil
		}
	case <-r.Context().Done():
	}
	return coord.SyncReply{}, errors.New("the term has ended")
}

func (r *rig) nextCall() call {
	r.Helper()
	select {
	case c := <-r.calls:
		return c
	case <-time.After(tier.Timeout):
		r.Fatal("the client has not called")
		return call{}
	}
}

func (c call) complete(manifest *pb.Manifest) {
	c.answer <- coord.SyncReply{Done: true, Manifest: manifest}
}

// begin starts a sync. The result returns its epoch.
func (r *rig) begin(ctx context.Context, o Options) func() (uint64, error) {
	wait := sync.OnceValues(func() (uint64, error) {
		synced, err := r.client.Sync(ctx, "shop", o)
		if err != nil {
			return 0, err
		}
		return synced.Commit.Epoch(), nil
	})
	go wait()
	return wait
}

func (r *rig) awaitQueue(length int) {
	for j := r.client.add("shop"); ; time.Sleep(time.Millisecond) {
		j.mu.Lock()
		queued := len(j.queue)
		j.mu.Unlock()
		if queued == length {
			return
		}
	}
}

func (r *rig) wantEpoch(wait func() (uint64, error), atLeast uint64) {
	r.Helper()
	if epoch, err := wait(); err != nil || epoch < atLeast {
		r.Fatalf("the sync has returned epoch %d and %v, want at least %d", epoch, err, atLeast)
	}
}

func (r *rig) wantUnreachable(text string) {
	r.Helper()
	_, err := r.client.Sync(r.Context(), "shop", Options{})
	if !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), text) {
		r.Fatalf("got %v, want ErrUnreachable with %q", err, text)
	}
}

func (r *rig) next() *pb.Manifest { return r.commit(func(*pb.Manifest) {}) }

func TestLaterRequestsShareTheNextCall(t *testing.T) {
	r := newRig(t)
	r.lead("a")
	first := r.begin(t.Context(), Options{})
	open := r.nextCall()
	second, third := r.begin(t.Context(), Options{}), r.begin(t.Context(), Options{})
	r.awaitQueue(2)
	open.answer <- coord.SyncReply{Waiting: "a source", Ticket: "1.2"}
	if open = r.nextCall(); open.Ticket != "1.2" {
		t.Fatalf("the client has abandoned its round, and sends %+v", open.SyncRequest)
	}
	open.complete(r.next())
	r.wantEpoch(first, 2)
	if open = r.nextCall(); open.Ticket != "" {
		t.Fatalf("the later requests have joined the earlier round: %+v", open.SyncRequest)
	}
	open.complete(r.next())
	r.wantEpoch(second, 3)
	r.wantEpoch(third, 3)
}

func TestAnEditOvertakesARoundThatWaits(t *testing.T) {
	r := newRig(t)
	r.lead("a")
	read := r.begin(t.Context(), Options{})
	open := r.nextCall()
	edit := r.begin(t.Context(), Options{Edit: true})
	r.awaitQueue(1)
	open.answer <- coord.SyncReply{Waiting: "a build", Ticket: "1.2"}
	if open = r.nextCall(); open.Ticket != "" || !open.Edit {
		t.Fatalf("the client sends %+v", open.SyncRequest)
	}
	open.complete(r.next())
	r.wantEpoch(read, 2)
	r.wantEpoch(edit, 2)
}

func TestSyncOutlastsChanges(t *testing.T) {
	for name, disturb := range map[string]func(*rig, *Server, *httptest.Server, call){
		"a new term": func(r *rig, s *Server, _ *httptest.Server, c call) {
			close(c.answer)
			s.Begin(r, "")
		},
		"a failover": func(r *rig, _ *Server, listener *httptest.Server, c call) {
			r.lead("b")
			listener.Listener.Close()
			listener.CloseClientConnections()
			close(c.answer)
		},
		"an edit after the round": func(r *rig, _ *Server, _ *httptest.Server, c call) {
			answered := r.next()
			r.commit(func(m *pb.Manifest) { m.Fingerprint = "new" })
			c.complete(answered)
		},
		"a lost commit": func(r *rig, _ *Server, _ *httptest.Server, c call) {
			c.complete(&pb.Manifest{Run: r.manifest.Load().Run, Epoch: 100})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			s, listener := r.lead("a")
			wait := r.begin(t.Context(), Options{})
			disturb(r, s, listener, r.nextCall())
			again := r.nextCall()
			again.complete(r.next())
			r.wantEpoch(wait, r.manifest.Load().Epoch)
		})
	}
}

func TestMaxStalenessSkipsOnlyRecentSyncsOfTheSameBasis(t *testing.T) {
	r := newRig(t)
	r.lead("a")
	o := Options{MaxStaleness: time.Hour}
	mustCall := func() {
		wait := r.begin(t.Context(), o)
		r.nextCall().complete(r.manifest.Load())
		r.wantEpoch(wait, r.manifest.Load().Epoch)
	}
	mustCall()
	r.wantEpoch(r.begin(t.Context(), o), 1)
	r.commit(func(m *pb.Manifest) { m.Fingerprint = "new" })
	mustCall()
	r.clock.skipped.Add(int64(time.Hour))
	mustCall()
}

func TestMaxStalenessCountsFromTheSyncBeforeAnOutage(t *testing.T) {
	r := newRig(t)
	r.lead("a")
	mustCall := func(limit time.Duration, skipped coord.Outages) {
		wait := r.begin(t.Context(), Options{MaxStaleness: limit, Awaits: func(Result) string { return "" }})
		r.nextCall().answer <- coord.SyncReply{Done: true, Manifest: r.manifest.Load(), Skipped: skipped}
		r.wantEpoch(wait, 1)
	}
	mustCall(0, nil)
	r.clock.skipped.Add(int64(2 * time.Hour))
	mustCall(0, coord.Outages{"orders": "source orders is unreachable"})
	ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
	defer cancel()
	r.wantEpoch(r.begin(ctx, Options{MaxStaleness: 3 * time.Hour}), 1)
	mustCall(time.Hour, nil)
}

func TestTimeoutNamesWhatTheJobWaitsFor(t *testing.T) {
	r := newRig(t)
	r.lead("a")
	ctx, cancel := context.WithCancel(t.Context())
	wait := r.begin(ctx, Options{})
	r.nextCall().answer <- coord.SyncReply{Waiting: "source orders is unreachable", Ticket: "1.2"}
	r.nextCall()
	cancel()
	if _, err := wait(); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "source orders") {
		t.Errorf("got %v", err)
	}
}

func TestJobsThatCannotCatchUp(t *testing.T) {
	r := newRig(t)
	r.wantUnreachable("is not running")
	r.put("PULSE", `{"invocation": true}`)
	r.wantUnreachable("cannot be woken")
	r.put("PULSE", "")
	r.put("FAILURES", `{"incidents": [{"kind": "FAILURE", "text": "no such table", "nonce": "1"}]}`)
	r.wantUnreachable("has failed: no such table")
	if skipped := r.clock.skipped.Load(); skipped > 0 {
		t.Errorf("the client has waited for %v", time.Duration(skipped))
	}
	r.setLease("a", "missing.sock")
	r.wantUnreachable("start it with --http")
	_, listener := r.lead("b")
	r.setLease("wrong", listener.Listener.Addr().String())
	r.wantUnreachable("HTTP status 403")

	r.commit(func(m *pb.Manifest) { m.FinishedUs = 1 })
	r.wantEpoch(r.begin(t.Context(), Options{}), 2)
	if _, err := r.client.Sync(t.Context(), "other", Options{}); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("for a missing job: %v", err)
	}
}

// timerClock gives all timers the same duration.
type timerClock struct {
	clock.Clock
	duration time.Duration
}

func (c timerClock) NewTimer(time.Duration) *time.Timer { return c.Clock.NewTimer(c.duration) }

// A command such as sabot sql exits right after its failed read.
func TestReportOfDamageArrivesBeforeTheReaderExits(t *testing.T) {
	r := newRig(t)
	r.lead("a")
	r.client.clock = timerClock{r.clock, tier.Timeout}
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() {
		r.client.ReportDamage("shop")
		r.client.Close()
	})
	c := r.nextCall()
	c.complete(r.manifest.Load())
	if !c.Verify {
		t.Error("the call does not report the damage")
	}
}

func TestReportOfDamageGivesUpOnASilentLeader(t *testing.T) {
	r := newRig(t)
	r.lead("a")
	r.client.clock = timerClock{r.clock, 0}
	r.client.ReportDamage("shop") // The leader gets the call only afterward.
	if !r.nextCall().Verify {
		t.Error("the call does not report the damage")
	}
}

// The server of a restarted container accepts clients before its job has taken the lease.
func TestSyncWaitsForTheStartOfAHostedJob(t *testing.T) {
	for name, leave := range map[string]func(*rig){
		"stopped": func(*rig) {},
		"killed":  func(r *rig) { r.setLease("old", "missing.sock") },
		"failed": func(r *rig) {
			r.put("FAILURES", `{"incidents": [{"kind": "FAILURE", "text": "no such table", "nonce": "1"}]}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			leave(r)
			r.client.Host("shop", func() bool { return false })
			wait := r.begin(t.Context(), Options{})
			tier.Wait(t, "the client to outwait a failover", func() bool {
				return time.Duration(r.clock.skipped.Load()) > failoverPatience
			})
			r.lead("new")
			r.nextCall().answer <- coord.SyncReply{Done: true, Manifest: r.commit(func(*pb.Manifest) {})}
			r.wantEpoch(wait, 2)
		})
	}
}

func TestLocalSocket(t *testing.T) {
	r := newRig(t)
	s, _ := r.lead("a")
	addr, stop, err := s.ListenLocal()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	r.setLease("a", addr)
	wait := r.begin(t.Context(), Options{})
	r.nextCall().complete(r.next())
	r.wantEpoch(wait, 2)
}

// A process with a private bucket has no nonce, and may still have --http.
func TestEmptyNonceIsRefused(t *testing.T) {
	s := &Server{}
	defer s.Lead("")()
	response := httptest.NewRecorder()
	s.ServeHTTP(response, httptest.NewRequest(http.MethodPost, Path, strings.NewReader("{}")))
	if response.Code != http.StatusBadRequest {
		t.Errorf("the status is %d", response.Code)
	}
}
