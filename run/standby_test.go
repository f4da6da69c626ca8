package run

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/cli/jobcmd"
	"github.com/sabot-stream/sabot/internal/control"
	controlpb "github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/storage/lease"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// shared is an in-memory bucket that claims to be shared between processes, so that they elect a
// leader by lease.
type shared struct{ objstore.Bucket }

func (s shared) Limits() objstore.Limits {
	l := s.Bucket.Limits()
	l.Private = false
	return l
}

// output records the output of a process.
type output struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *output) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *output) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

func (s *output) count(text string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Count(s.b.String(), text)
}

// watcher runs the coordinator of an idle job like its command line does.
type watcher struct {
	t      *testing.T
	bucket *fault.Bucket
	listen string
	out    output
	stop   context.CancelFunc
	ended  chan int
}

func startWatcher(t *testing.T, b objstore.Bucket, lease time.Duration, f jobcmd.Coordinator) *watcher {
	return startWatcherWith(t, b, Options{Lease: lease}, f)
}

func startWatcherWith(t *testing.T, b objstore.Bucket, opt Options, f jobcmd.Coordinator) *watcher {
	w := &watcher{t: t, bucket: fault.Wrap(b, nil), ended: make(chan int, 1)}
	job := sabot.NewJob("idle")
	job.Source("in", channel.New[widget]()).
		Sink("out", callback.Committed(func(context.Context, connectors.OutputID, []widget) error { return nil }))
	ctx, stop := context.WithCancel(t.Context())
	w.stop = stop
	if f.Listen == "" {
		f.Listen = "127.0.0.1:0"
	}
	w.listen = f.Listen
	opt.Store, opt.Log = w.bucket, slog.New(slog.NewTextHandler(&w.out, nil))
	go func() { w.ended <- executeCoordinator(ctx, f, opt, &w.out, &w.out, job) }()
	return w
}

// says waits until the output of the process contains text.
func (w *watcher) says(text string) {
	w.t.Helper()
	tier.Wait(w.t, fmt.Sprintf("the output %q", text), func() bool { return w.out.count(text) > 0 }, w.out.String)
}

// dies ends the process like a crash: from now on, its requests to the bucket fail.
func (w *watcher) dies() {
	w.bucket.Kill(errors.New("dead"))
	w.ends()
}

func (w *watcher) ends() {
	w.stop()
	<-w.ended
}

// made counts the calls from index since onward that match the operation and the key suffix.
func made(b *fault.Bucket, since int, op fault.Op, name string) (n int) {
	for _, c := range b.Calls()[since:] {
		if c.Op == op && strings.HasSuffix(c.Key, name) {
			n++
		}
	}
	return n
}

const leads = "Coordinating at"

// With a lease of an hour, only the closed port can cause the takeover.
func TestStandbyTakesOverWhenThePortCloses(t *testing.T) {
	defer goleak.VerifyNone(t)
	all := fault.Wrap(shared{mem.New()}, nil)
	listen := freeport.Must(t)
	port := proxy.To(t, listen, nil)
	defer port.Close() // before the check for leaks
	first := startWatcher(t, all, time.Hour, jobcmd.Coordinator{Listen: listen, Advertise: []string{port.Addr}})
	first.says(leads)
	tier.Wait(t, "the leader's address", func() bool {
		leader, err := lease.Leader(t.Context(), all, "idle", time.Now())
		return err == nil && leader.Addrs != nil
	})
	second := startWatcher(t, all, time.Hour, jobcmd.Coordinator{})
	second.says("Waiting: the job is being run by")
	// A coordinator that is merely canceled first answers that it no longer leads, and a standby
	// that hears this rightly waits for the lease.
	port.Close()
	first.dies()
	second.says(leads)
	second.ends()
}

// An autoscaler may reach any coordinator. Only the leader has the minimum of three workers.
func TestStandbyRepeatsTheAdvice(t *testing.T) {
	all := shared{mem.New()}
	first := startWatcherWith(t, all, Options{Lease: 5 * time.Second, HTTP: freeport.Must(t)},
		jobcmd.Coordinator{MinWorkers: 3})
	defer first.ends()
	first.says(leads)
	page := freeport.Must(t)
	second := startWatcherWith(t, all, Options{Lease: 5 * time.Second, HTTP: page}, jobcmd.Coordinator{})
	defer second.ends()
	tier.Wait(t, "the leader's advice from the standby", func() bool {
		response, err := http.Get("http://" + page + "/v1/scaling")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		var advice struct{ Workers int }
		return json.NewDecoder(response.Body).Decode(&advice) == nil && advice.Workers == 3
	}, second.out.String)
}

// A standby asks the leader directly whether it is alive, without writing to the bucket. When the
// leader dies, it takes over.
func TestStandbyAsksTheLeader(t *testing.T) {
	tier.Integration(t)
	defer goleak.VerifyNone(t)
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("a-secret-of-enough-characters"), 0o600); err != nil {
		t.Fatal(err)
	}
	f := jobcmd.Coordinator{Security: control.Security{TokenFile: token}}
	all := fault.Wrap(shared{mem.New()}, nil)
	const lease = 10 * time.Second // A ping may take a fifth of it.
	first := startWatcher(t, all, lease, f)
	first.says(leads)
	// The second write of the lease adds the leader's address.
	tier.Wait(t, "the leader's address", func() bool { return made(all, 0, fault.PutIf, "/LEASE") >= 2 })
	second := startWatcher(t, all, lease, f)
	second.says("Waiting: the job is being run by")
	before := len(all.Calls())
	time.Sleep(lease + time.Second)
	if n := made(all, before, fault.Put, "/STANDBY") + made(all, before, fault.PutIf, "/LEASE"); n > 0 ||
		second.out.count(leads) > 0 {
		t.Errorf("%d writes by the standby while the leader answers; the standby has led %d times", n,
			second.out.count(leads))
	}
	first.dies()
	second.says(leads)
	second.ends()
}

func TestStopWaitsUntilTheLeaseIsFree(t *testing.T) {
	bucket := shared{mem.New()}
	w := startWatcher(t, bucket, time.Second, jobcmd.Coordinator{})
	var leader objstore.Leader
	tier.Wait(t, "the leader's address", func() bool {
		leader, _ = lease.Leader(t.Context(), bucket, "idle", time.Now())
		return len(leader.Addrs) > 0
	})
	client, err := control.Dial(leader.Addrs[0], control.Security{})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	tier.Wait(t, "the leader's status", func() bool {
		_, err := client.Status(t.Context(), &controlpb.StatusRequest{})
		return err == nil
	})
	if reply, err := client.Stop(t.Context(), &controlpb.StopRequest{Wait: true}); err != nil || !reply.Stopped {
		t.Fatalf("Stop returned %v, %v", reply, err)
	}
	if leader, err = lease.Leader(t.Context(), bucket, "idle", time.Now()); err != nil || leader.Owner != "" {
		t.Errorf("after the stop, the leader is %+v, %v", leader, err)
	}
	if code := <-w.ended; code != exitDone {
		t.Errorf("exit code %d:\n%s", code, w.out.String())
	}
}

// A standby without the right token cannot ask the leader. It reports this once and watches the
// lease in the bucket instead.
func TestStandbyWithoutTheToken(t *testing.T) {
	tier.Integration(t)
	defer goleak.VerifyNone(t)
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("a-secret-of-enough-characters"), 0o600); err != nil {
		t.Fatal(err)
	}
	all := fault.Wrap(shared{mem.New()}, nil)
	first := startWatcher(t, all, time.Second, jobcmd.Coordinator{Security: control.Security{TokenFile: token}})
	first.says(leads)
	// A standby reports only its first failed ping, which a busy machine may turn into a timeout.
	var second *watcher
	tier.Wait(t, "a ping that is refused", func() bool {
		if second != nil {
			second.ends()
		}
		second = startWatcher(t, all, time.Second, jobcmd.Coordinator{})
		second.says("is unreachable from this standby")
		return second.out.count("the token is missing") > 0
	})
	renewed := made(all, 0, fault.PutIf, "/LEASE")
	tier.Wait(t, "ten lease renewals", func() bool {
		if second.out.count(leads) > 0 {
			t.Fatal("the standby took over from a live leader")
		}
		return made(all, 0, fault.PutIf, "/LEASE") >= renewed+10
	})
	if n := second.out.count("is unreachable from this standby"); n != 1 {
		t.Errorf("the standby reports %d times that the leader does not answer, want once", n)
	}
	first.ends() // a clean shutdown
	second.says(leads)
	second.ends()
}

// If another process changes the job while a standby waits, the standby must not change it back. It
// may still change the job if the graph is the one it has waited for.
func TestStandbyDoesNotRevertAChange(t *testing.T) {
	input := t.TempDir()
	if err := os.WriteFile(filepath.Join(input, "1.csv"), []byte("color,size\nred,1\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	countsBy := func(columns ...string) *sabot.Job {
		job := sabot.NewJob("change")
		in := job.Source("in", file.Source{URL: input + "/*.csv", Watch: time.Second})
		for _, column := range columns {
			in.KeyBy(column).Aggregate(column+"_counts", sabot.Count()).View(column + "s")
		}
		return job
	}
	o := Options{Store: mem.New(), UntilIdle: true, AllowStateLoss: true}
	if err := o.defaults(); err != nil {
		t.Fatal(err)
	}
	store := &checkpoint.Store{Bucket: o.Store, Paths: checkpoint.NewPaths("change"), Clock: o.Clock}
	deploy := func(job *sabot.Job) *pb.Manifest {
		if _, err := Run(t.Context(), job, o); err != nil {
			t.Fatal(err)
		}
		manifest, _, err := store.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return manifest
	}
	first := deploy(countsBy("color")).Fingerprint
	manifest := deploy(countsBy("color", "size"))

	job, err := startupJob(countsBy("color"), "")
	if err != nil {
		t.Fatal(err)
	}
	env, flags := o.startEnv(job), o.intent()
	env.Store = store
	flags.StandbyOf = first
	_, err = startup.Rehearse(t.Context(), env, flags, manifest)
	if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), `the aggregate "size_counts" was removed`) ||
		!strings.HasSuffix(err.Error(), "To deploy this program's graph, restart it") {
		t.Errorf("standby with the replaced graph: %v", err)
	}
	for _, waited := range []string{"", manifest.Fingerprint} {
		flags.StandbyOf = waited
		if _, err := startup.Rehearse(t.Context(), env, flags, manifest); err != nil {
			t.Errorf("standby that waited for graph %q: %v", waited, err)
		}
	}
}
