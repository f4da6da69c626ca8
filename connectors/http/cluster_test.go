package http_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/file"
	sabothttp "github.com/sabot-stream/sabot/connectors/http"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

const clusterToken = "a token of the cluster"

// sharedBucket makes coordinators elect their leader with a lease, as on S3.
type sharedBucket struct{ objstore.Bucket }

func (sharedBucket) Limits() objstore.Limits { return objstore.Limits{} }

// cluster runs the processes of a job in this one. They connect over gRPC.
type cluster struct {
	t            *testing.T
	dir          string
	opt          run.Options
	coordinators []string
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), coordinators: []string{freeport.Must(t), freeport.Must(t)}}
	c.opt = run.Options{Store: sharedBucket{mem.New()}, Checkpoint: 20 * time.Millisecond, Lanes: 1, Wait: true}
	if err := os.WriteFile(filepath.Join(c.dir, "token"), []byte(clusterToken), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *cluster) job(listen string) *sabot.Job {
	job := sabot.NewJob("orders")
	job.Source("orders", sabothttp.Source{Listen: listen, Like: order{}, TokenFile: filepath.Join(c.dir, "token")}).
		Sink("out", file.Sink{URL: filepath.Join(c.dir, "out"), Format: file.JSONL})
	return job
}

func (c *cluster) coordinate(ctx context.Context, index int, listen, relay string, opt run.Options) error {
	endpoint := node.Endpoint{Address: c.coordinators[index], Relays: []string{relay}, OnLead: func(string) {}}
	if err := endpoint.Listen(); err != nil {
		return err
	}
	_, err := run.Coordinate(ctx, c.job(listen), opt, endpoint.Network())
	endpoint.Close(err)
	return err
}

// member is a process, and the address at which it may accept requests.
type member struct {
	address    string
	stop, kill func()
}

func (c *cluster) start(role func(ctx context.Context, address string, opt run.Options) error) member {
	ctx, cancel := context.WithCancel(context.Background())
	opt, abort, ended := c.opt, make(chan struct{}), make(chan struct{})
	opt.Abort = abort
	m := member{address: freeport.Must(c.t)}
	m.stop = func() {
		cancel()
		<-ended
	}
	m.kill = sync.OnceFunc(func() {
		close(abort)
		m.stop()
	})
	go func() {
		defer close(ended)
		err := role(ctx, m.address, opt)
		select {
		case <-abort:
		case <-ctx.Done():
		default:
			c.t.Errorf("a process has ended: %v", err)
		}
	}()
	c.t.Cleanup(m.kill)
	return m
}

func (c *cluster) coordinator(index int) member {
	return c.start(func(ctx context.Context, address string, opt run.Options) error {
		return c.coordinate(ctx, index, ":1", "orders="+address, opt)
	})
}

// worker starts a worker that listens on all interfaces. Each has its own port, since they share a machine.
func (c *cluster) worker() member {
	return c.start(func(ctx context.Context, address string, opt run.Options) error {
		_, port, _ := net.SplitHostPort(address)
		connect := func(ctx context.Context) (node.Conn, error) {
			return control.Connect(ctx, c.coordinators, control.Security{})
		}
		return run.Work(ctx, c.job(":"+port), opt, node.Membership{Name: port, Connect: connect})
	})
}

func (c *cluster) committedRows() int64 {
	store := checkpoint.Store{Bucket: c.opt.Store, Paths: checkpoint.NewPaths("orders")}
	manifest, _, err := store.Read(context.Background())
	if err != nil {
		c.t.Error(err)
		return 0
	}
	return checkpoint.RowsRead(manifest)
}

// post returns the status of a request with one row, or 0 if there is no answer.
func (m member) post(id, token string) int {
	r, _ := http.NewRequest(http.MethodPost, "http://"+m.address, strings.NewReader(`{"shop":"a","cents":1}`))
	r.Header.Set("Idempotency-Key", id)
	r.Header.Set("Authorization", "Bearer "+token)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0
	}
	answer.Body.Close()
	return answer.StatusCode
}

// Both coordinators relay requests while the source moves from worker to worker.
func TestRelayFollowsTheSource(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := newCluster(t)
	leader := c.coordinator(0)
	workers := map[int]member{0: c.worker(), 1: c.worker(), 2: c.worker()}
	// The source itself refuses a wrong token, which shows that a request has reached it.
	reaches := func(m member) bool { return m.post("", "wrong") == http.StatusUnauthorized }
	tier.Wait(t, "the leader to relay", func() bool { return reaches(leader) })
	standby := c.coordinator(1)
	tier.Wait(t, "the standby to relay", func() bool { return reaches(standby) })

	var acknowledged int64
	send := func(relay member) {
		id := fmt.Sprint(acknowledged)
		tier.Wait(t, "an acknowledgement", func() bool { return relay.post(id, clusterToken) == http.StatusNoContent })
		acknowledged++
		if rows := c.committedRows(); rows != acknowledged {
			t.Fatalf("%d rows are committed after %d acknowledgements", rows, acknowledged)
		}
	}
	takeReader := func() (reader member) {
		tier.Wait(t, "a worker to listen", func() bool {
			for i, w := range workers {
				if reaches(w) {
					reader = w
					delete(workers, i)
					return true
				}
			}
			return false
		})
		return reader
	}
	send(leader)
	send(standby)

	var leaving sync.WaitGroup
	defer leaving.Wait()
	leaving.Go(takeReader().stop)
	send(standby) // races with the move
	leaving.Wait()
	send(leader)
	send(standby)

	takeReader().kill()
	send(standby)
	send(leader)

	leader.stop()
	send(standby)
}

func TestRelayNeedsAReachableSource(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for _, c := range []struct{ listen, relay, want string }{
		{":8081", "127.0.0.1:0", "as in orders=127.0.0.1:0"},
		{":8081", "out=127.0.0.1:0", `no HTTP source "out"`},
		{"127.0.0.1:8081", "orders=:0", "set listen = ':8081'"},
	} {
		cluster := newCluster(t)
		ctx, cancel := context.WithTimeout(t.Context(), tier.Timeout)
		err := cluster.coordinate(ctx, 0, c.listen, c.relay, cluster.opt)
		cancel()
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), c.want) {
			t.Errorf("relay %s to %s: error %v, want %q", c.relay, c.listen, err, c.want)
		}
	}
}
