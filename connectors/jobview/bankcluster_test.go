package jobview_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/internal/control"
	controlpb "github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/testutil/freeport"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
)

// asProgram is an environment variable that makes the test binary act as the program of a job.
const asProgram = "RUN_JOBVIEW_JOB"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) == "" {
		m.Run()
		return
	}
	type params struct{ Job, Script, Journal string }
	run.Main(func(p params) *sabot.Job {
		w := &world{}
		w.db.refresh = (&journal{path: p.Journal, db: &w.db}).read
		return w.job(p.Job, p.Script)
	})
}

// journal shares a database with other processes, as a file with one change on each line.
type journal struct {
	path string
	db   *database
}

type journalEntry struct {
	conntest.TableChange
	Open bool
}

// write replaces the file.
func (j *journal) write() error {
	var lines bytes.Buffer
	for i, c := range j.db.changes {
		if err := json.NewEncoder(&lines).Encode(journalEntry{c, j.db.open[i]}); err != nil {
			return err
		}
	}
	return errors.Join(os.WriteFile(j.path+".new", lines.Bytes(), 0o600), os.Rename(j.path+".new", j.path))
}

// read adds the new changes of the file to the database.
func (j *journal) read() error {
	lines, err := os.ReadFile(j.path)
	for i, line := range slices.Collect(bytes.Lines(lines)) {
		if i >= len(j.db.changes) && err == nil {
			var e journalEntry
			err = json.Unmarshal(line, &e)
			j.db.add(e.Open, e.TableChange)
		}
	}
	return err
}

// polling makes the scripts of a chain poll often, because real time passes.
func polling(scripts map[string]string) map[string]string {
	for _, followed := range []string{"a.x", "a.y", "b.low", "b.high"} {
		producer, name, _ := strings.Cut(followed, ".")
		table := fmt.Sprintf("create table %s with (connector = 'view', job = '%s', view = '%[1]s', poll = '50ms');",
			name, producer)
		for job, script := range scripts {
			if strings.Contains(script, followed) {
				scripts[job] = table + strings.ReplaceAll(script, followed, name)
			}
		}
	}
	return scripts
}

// process is a coordinator or a worker.
type process struct {
	*exec.Cmd
	exited chan struct{}
}

func (p *process) stop(signal os.Signal) {
	_ = p.Process.Signal(signal) // it may have exited
	<-p.exited
}

// cluster runs one job of a bank.
type cluster struct {
	*bank
	name, address string
	flags         []string
	log           io.Writer
	coordinator   *process
	workers       []*process
}

func (c *cluster) spawn(args ...string) *process {
	p := &process{exec.Command(os.Args[0], append(args, c.flags...)...), make(chan struct{})}
	p.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SABOT_") })
	p.Env, p.Stdout, p.Stderr = append(p.Env, asProgram+"=1"), c.log, c.log
	if err := p.Start(); err != nil {
		c.t.Fatal(err)
	}
	go func() {
		_ = p.Wait() // no process ends successfully
		close(p.exited)
	}()
	c.t.Cleanup(func() { p.stop(os.Kill) })
	return p
}

func (c *cluster) lead() {
	c.coordinator = c.spawn("coordinator", "--listen", c.address, "--checkpoint", "200ms")
}
func (c *cluster) join() {
	c.workers = append(c.workers, c.spawn("worker", "--coordinator", c.address))
}

func (c *cluster) launch() {
	c.lead()
	c.join()
	c.join()
}

func (c *cluster) removeWorker(signal os.Signal) {
	c.workers[0].stop(signal)
	c.workers = c.workers[1:]
}

func (c *cluster) leave() { c.removeWorker(syscall.SIGTERM) }

func (c *cluster) killWorker() {
	c.removeWorker(os.Kill)
	c.join()
}

func (c *cluster) killCoordinator() {
	c.coordinator.stop(os.Kill)
	c.lead()
}

func (c *cluster) repartition() {
	client, err := control.Dial(c.address, control.Security{})
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Rescale(c.t.Context(), &controlpb.RescaleRequest{Partitions: 5}); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) rollBack() {
	c.coordinator.stop(os.Kill)
	for len(c.workers) > 0 {
		c.removeWorker(os.Kill)
	}
	c.restore(c.name)
	c.launch()
}

// hasRegrouped reports whether all workers have committed a checkpoint of a generation after that of old.
func (c *cluster) hasRegrouped(old *pb.Manifest) bool {
	for _, p := range append(c.workers, c.coordinator) {
		select {
		case <-p.exited:
			c.t.Fatalf("the %s of job %s has exited with %v", p.Args[1], c.name, p.ProcessState)
		default:
		}
	}
	now := c.manifest(c.name)
	return now.Generation > old.Generation && now.Epoch > old.Epoch && len(now.Groups) == len(c.workers)
}

// No commit of the third job shows a wrong total while each job runs on a cluster. Workers join, leave and
// are killed, coordinators are killed, the partitions change, and each job is restored.
func TestTransfersThroughThreeClusters(t *testing.T) {
	tier.Integration(t)
	dir, seed := t.TempDir(), rand.Uint64()
	t.Log("seed", seed)
	folder := filepath.Join(dir, "bucket")
	bucket, err := bucketurl.Open(t.Context(), folder)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { bucket.Close() })
	b := newBank(&world{t: t, bucket: bucket}, polling(chain(withHistory)), seed)
	changes := &journal{filepath.Join(dir, "journal"), &b.db}
	publish := func() {
		if err := changes.write(); err != nil {
			t.Fatal(err)
		}
	}
	publish()
	var clusters []*cluster
	for _, job := range jobs {
		c := &cluster{bank: b, name: job, address: freeport.Must(t), log: t.Output()}
		c.flags = []string{"--job", job, "--script", b.scripts[job], "--journal", changes.path, "--bucket", folder,
			"--lanes", "2", "--memory", "256MiB"}
		clusters = append(clusters, c)
	}

	// round disturbs all clusters, and makes transfers until they have recovered.
	round := func(disturb func(i int)) {
		var before []*pb.Manifest
		for i, c := range clusters {
			before = append(before, b.manifest(c.name))
			disturb(i)
		}
		for i, c := range clusters {
			tier.Wait(t, "job "+c.name+" to regroup", func() bool {
				b.transfer(false)
				publish()
				b.pass(50 * time.Millisecond)
				return c.hasRegrouped(before[i])
			})
		}
		// No other transfer is as large, so this balance shows that the chain has caught up.
		b.book(0, 0, 1_000_000)
		b.book(1, 1, -1_000_000)
		publish()
		tier.Wait(t, "the transfers to pass all jobs", func() bool {
			b.pass(50 * time.Millisecond)
			rows, err := b.tryRows("c", "first")
			if err != nil && sabot.KindOf(err) != sabot.Retry {
				t.Fatal(err)
			}
			return rows == b.firstBalance()
		})
	}
	round(func(i int) { clusters[i].launch() })
	steps := []func(*cluster){
		(*cluster).leave, (*cluster).join, (*cluster).repartition, (*cluster).killWorker, (*cluster).killCoordinator,
		(*cluster).rollBack,
	}
	for n := range steps {
		round(func(i int) { steps[(n+2*i)%len(steps)](clusters[i]) })
	}
	last := checkpoint.WholeEpoch(b.manifest("c"))
	b.pass(0)
	if n, whole := b.audit.Whole(); !whole || n < last {
		t.Errorf("the totals were checked up to checkpoint %d, want %d", n, last)
	}
}
