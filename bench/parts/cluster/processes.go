package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/buckets"
	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
)

// cluster holds the coordinators and workers of a job.
type cluster struct {
	bench      *Bench
	name       string
	dir        string   // folder of its logs and samples
	url        string   // URL of its bucket
	params     []string // flags with the parameters of the job
	env        []string // options that only the coordinators or only the workers read
	checkpoint time.Duration
	addrs      []string // of the coordinators
	procs      map[string]*member
	next       int // number of the next worker

	oneCPU     bool   // each process uses one CPU
	stopBucket func() // nil if the cluster has no bucket of its own
}

// member is a coordinator or a worker.
type member struct {
	*process.Child
	http string
}

// cluster returns a cluster with an empty bucket and without processes.
func (b *Bench) cluster(name string, checkpoint time.Duration, params ...string) (*cluster, error) {
	c := &cluster{
		bench:      b,
		name:       name,
		dir:        filepath.Join(b.dir, name),
		url:        buckets.Within(b.bucket, name),
		checkpoint: checkpoint,
		procs:      map[string]*member{},
	}
	if err := os.MkdirAll(c.samples(), 0o755); err != nil {
		return nil, err
	}
	c.params = append([]string{"--samples", c.samples()}, params...)
	var err error
	if b.bucket == "" { // the model keeps its objects in memory, so each cluster has its own
		c.url, c.stopBucket, err = buckets.StartModel(c.dir)
	}
	return c, err
}

func (c *cluster) samples() string { return filepath.Join(c.dir, "samples") }

// start starts a process of the job under the given name.
func (c *cluster) start(name string, flags ...string) error {
	http, err := freeport.New()
	if err != nil {
		return err
	}
	args := slices.Concat(c.bench.opt.Program[1:], c.params, flags,
		[]string{"--bucket", c.url, "--http", http, "--pprof", "--log-level", "info"})
	cmd := exec.Command(c.bench.opt.Program[0], args...)
	// As on separate machines, each process has its own disk cache.
	cmd.Env = append(os.Environ(), "XDG_CACHE_HOME="+filepath.Join(c.dir, name+".cache"))
	cmd.Env = append(cmd.Env, c.env...)
	if c.oneCPU {
		cmd.Env = append(cmd.Env, "GOMAXPROCS=1")
	}
	log, err := os.OpenFile(filepath.Join(c.dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	child, err := process.Start(cmd)
	if err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	c.procs[name] = &member{child, http}
	return nil
}

// coordinator starts coordinator i, at its previous address. Coordinators 0 to i-1 must have
// started.
func (c *cluster) coordinator(i int) error {
	if i == len(c.addrs) {
		addr, err := freeport.New()
		if err != nil {
			return err
		}
		c.addrs = append(c.addrs, addr)
	}
	return c.start(fmt.Sprint("coordinator-", i), "--checkpoint", c.checkpoint.String(), "coordinator", "--listen",
		c.addrs[i])
}

// workers starts n more workers.
func (c *cluster) workers(n int) error {
	for range n {
		name := fmt.Sprint("worker-", c.next)
		c.next++
		if err := c.start(name, "worker", "--coordinator", strings.Join(c.addrs, ","), "--name", name); err != nil {
			return err
		}
	}
	return nil
}

// launch starts coordinators and workers, and watches the job.
func (c *cluster) launch(ctx context.Context, coordinators, workers int) (*watch, error) {
	for i := range coordinators {
		if err := c.coordinator(i); err != nil {
			return nil, err
		}
	}
	if err := c.workers(workers); err != nil {
		return nil, err
	}
	return c.watch(ctx)
}

// up is like launch, but also waits until the job is stable.
func (c *cluster) up(ctx context.Context, coordinators, workers int) (*watch, error) {
	w, err := c.launch(ctx, coordinators, workers)
	if err != nil {
		return nil, err
	}
	if err := w.settle(ctx, workers); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

// kill sends SIGKILL to a process and waits for it to exit.
func (c *cluster) kill(name string) { c.end(name, syscall.SIGKILL) }

// end signals a process and waits for it to exit.
func (c *cluster) end(name string, sig syscall.Signal) {
	c.procs[name].Signal(sig)
	c.wait(name)
}

func (c *cluster) wait(name string) {
	c.procs[name].Wait()
	delete(c.procs, name)
}

// down stops the workers, then the coordinators. A clean stop takes a final checkpoint.
func (c *cluster) down(clean bool) {
	sig := syscall.SIGKILL
	if clean {
		sig = syscall.SIGTERM
	}
	for _, role := range []string{"worker", "coordinator"} {
		names := c.names(role)
		for _, name := range names {
			c.procs[name].Signal(sig)
		}
		for _, name := range names {
			c.wait(name) // a second signal would skip the final checkpoint
		}
	}
}

// close kills all processes, and stops the cluster's own bucket.
func (c *cluster) close() {
	c.down(false)
	if c.stopBucket != nil {
		c.stopBucket()
	}
}

// names returns the names of the processes of a role.
func (c *cluster) names(role string) (names []string) {
	for name := range c.procs {
		if strings.HasPrefix(name, role) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// alive returns an error if a process has exited.
func (c *cluster) alive() error {
	for name, p := range c.procs {
		if p.HasExited() {
			return fmt.Errorf("%s exited unexpectedly: %s", name, c.tail(name))
		}
	}
	return nil
}

// tail returns the last lines of a process's log.
func (c *cluster) tail(name string) string {
	b, err := os.ReadFile(filepath.Join(c.dir, name+".log"))
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-1000):])
}

// leader returns the index and status of the leading coordinator.
func (c *cluster) leader(ctx context.Context) (i int, s *controlpb.StatusReply, err error) {
	var errs []error
	for i := range c.addrs {
		if c.procs[fmt.Sprint("coordinator-", i)] == nil {
			continue
		}
		err := c.call(ctx, i, func(ctx context.Context, k *control.Client) (err error) {
			s, err = k.Status(ctx, &controlpb.StatusRequest{})
			return err
		})
		if err == nil {
			return i, s, nil
		}
		errs = append(errs, err)
	}
	return 0, nil, fmt.Errorf("no coordinator answers: %w", errors.Join(errs...))
}

// call calls f with a client for coordinator i.
func (c *cluster) call(ctx context.Context, i int, f func(context.Context, *control.Client) error) error {
	k, err := control.Dial(c.addrs[i], control.Security{})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return errors.Join(control.ConvertError(f(ctx, k)), k.Close())
}

// rescale changes the number of partitions.
func (c *cluster) rescale(ctx context.Context, n int) error {
	i, _, err := c.leader(ctx)
	if err != nil {
		return err
	}
	return c.call(ctx, i, func(ctx context.Context, k *control.Client) error {
		_, err := k.Rescale(ctx, &controlpb.RescaleRequest{Partitions: uint32(n)})
		return err
	})
}

func (b *Bench) logf(format string, args ...any) {
	if b.opt.Verbose || b.opt.Keep {
		fmt.Fprintln(os.Stderr, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
	}
}
