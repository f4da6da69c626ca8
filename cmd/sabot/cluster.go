package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/pb"
)

// coordinator identifies a running job by the addresses of its coordinators.
type coordinator struct {
	Coordinator []string         `help:"Addresses of the job's coordinator and its standbys (default 127.0.0.1:7070,127.0.0.1:7071)." placeholder:"HOST:PORT" group:"Cluster"`
	Security    control.Security `embed:"" group:"Cluster"`

	job string // if it is not empty, the leaders of other jobs are passed over
}

var defaultCoordinators = []string{"127.0.0.1:7070", "127.0.0.1:7071"}

// liveTarget names a job that may be running, in one process or as a cluster.
type liveTarget struct {
	target  `embed:""`
	Cluster coordinator `embed:""`
}

// locate returns the job's coordinator. Without --coordinator, a process on this machine that runs
// the whole job takes precedence over the default addresses.
func (t liveTarget) locate(ctx context.Context) (c coordinator, err error) {
	c = t.Cluster
	if c.job, err = t.name(); err != nil || len(c.Coordinator) > 0 || !control.MayHaveLocal() {
		return c, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if manifest, err := t.manifest(ctx); err == nil { // a cluster can be reached without its bucket
		if addr, ok := control.FindLocal(t.Bucket, manifest); ok {
			c.Coordinator = []string{addr}
		}
	}
	return c, nil
}

// call is like coordinator.call. If no process responds, it adds what the bucket says about the job.
func (t liveTarget) call(ctx context.Context, f func(context.Context, *control.Client) error) error {
	c, err := t.locate(ctx)
	if err != nil {
		return err
	}
	if err = c.call(ctx, f); !errors.Is(err, errNoCoordinator) || len(c.Coordinator) > 0 {
		return err
	}
	job, bucketErr := t.readHealth(ctx)
	switch {
	case bucketErr != nil:
		return errors.Join(bucketErr, errNoCoordinator)
	case job.state != health.Running && job.state != health.Unknown:
		return fmt.Errorf("job %s is not running: its state is %s", job.manifest.Job, job.state)
	}
	return err
}

var errNoCoordinator = errors.New("no coordinator responds: name that of a cluster with --coordinator; " +
	"a job under sabot run can be reached only from its machine, by its user")

// requestTimeout bounds a request to a coordinator.
const requestTimeout = 10 * time.Second

// call tries f on each coordinator until it reaches the leader. If there is no leader, it prefers a
// standby's error, which is more informative than a refused connection.
func (c coordinator) call(ctx context.Context, f func(context.Context, *control.Client) error) error {
	if len(c.Coordinator) == 0 {
		c.Coordinator = defaultCoordinators
	}
	var errs []error
	for _, target := range control.Resolve(ctx, c.Coordinator) {
		err := c.callOne(ctx, target, f)
		_, fromLeader := errors.AsType[*control.LeaderError](err)
		if err == nil || fromLeader || sabot.KindOf(err) == sabot.Invalid {
			return err
		}
		errs = append(errs, err)
	}
	for _, err := range errs {
		if standby := (*control.StandbyError)(nil); errors.As(err, &standby) {
			return err
		}
	}
	return errors.Join(append(errs, errNoCoordinator)...)
}

func (c coordinator) callOne(ctx context.Context, target control.Target,
	f func(context.Context, *control.Client) error) error {
	client, err := target.Dial(c.Security)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err = c.checkJob(ctx, client); err == nil {
		err = control.ConvertError(f(ctx, client))
	}
	if err != nil {
		return fmt.Errorf("ask the coordinator at %s: %w", target, err)
	}
	return nil
}

// checkJob fails if a coordinator leads another job than the selected one.
func (c coordinator) checkJob(ctx context.Context, client *control.Client) error {
	if c.job == "" {
		return nil
	}
	reply, err := control.Remote{Client: client}.Status(ctx, &controlpb.StatusRequest{})
	if err == nil && reply.Manifest.Job != c.job {
		err = sabot.WithKind(sabot.Retry, fmt.Errorf("it leads job %q, not %q", reply.Manifest.Job, c.job))
	}
	return err
}

type retireCmd struct {
	liveTarget `embed:""`
	Worker     string `arg:"" optional:"" needed:"" help:"Name or id of the worker, as shown by sabot status."`
}

func (c retireCmd) Run(ctx context.Context, w io.Writer) error {
	err := c.require("worker", &c.Worker)
	if err != nil {
		return err
	}
	// A job in one process cannot lose its only worker, so only a cluster is asked.
	if c.Cluster.job, err = c.name(); err != nil {
		return err
	}
	err = c.Cluster.call(ctx, func(ctx context.Context, client *control.Client) error {
		_, err := client.Drain(ctx, &controlpb.DrainRequest{Worker: c.Worker})
		return err
	})
	if err == nil {
		fmt.Fprintf(w, "Worker %s will take a final checkpoint and exit. Its work moves to the other workers.\n",
			c.Worker)
	}
	return err
}

type stopCmd struct {
	liveTarget    `embed:""`
	Drain         bool          `help:"Publish all open outputs first. Some edits of a job require this."`
	Savepoint     bool          `help:"Keep the last checkpoint as a savepoint."`
	SavepointName string        `help:"Name of that savepoint (default: the current time). Implies --savepoint." placeholder:"NAME"`
	Timeout       time.Duration `help:"How long to wait until the job has stopped (default ${default}); 0: do not wait." default:"5m" placeholder:"DURATION"`
}

func (c stopCmd) Run(ctx context.Context, w io.Writer) error {
	req := &controlpb.StopRequest{Drain: c.Drain, Wait: c.Timeout > 0}
	if c.Savepoint || c.SavepointName != "" {
		req.SavepointId, req.SavepointName = clock.Real().Random(8), savepointName(c.SavepointName)
	}
	reply, err := c.stop(ctx, req)
	// A failed job can neither drain nor commit a savepoint.
	if err != nil && !errors.Is(err, errNotStopped) && !c.Drain && req.SavepointId == "" && c.stopWaiting(ctx, req) {
		fmt.Fprintln(w, "The job had failed. Its process no longer retries it, and exits.")
		return nil
	}
	switch {
	case err != nil:
		return err
	case !reply.Stopped:
		fmt.Fprintln(w, "The job is stopping. Its coordinator exits after a final checkpoint.")
		return nil
	}
	fmt.Fprintln(w, "The job has stopped. It resumes from its final checkpoint when it is started again.")
	if c.Drain {
		fmt.Fprintln(w, "Its committed output is published.")
	}
	if req.SavepointId != "" {
		fmt.Fprintf(w, "The checkpoint is kept as savepoint %s.\n", req.SavepointName)
	}
	return nil
}

// errNotStopped begins the errors of a stop that has reached the leader.
var errNotStopped = errors.New("stop the job")

// stop sends the request to the leader only. If that fails, a standby may have taken over, and the
// user must decide whether to stop it too.
func (c stopCmd) stop(ctx context.Context, req *controlpb.StopRequest) (reply *controlpb.StopReply, err error) {
	findErr := c.call(ctx, func(short context.Context, client *control.Client) error {
		if _, err := client.Status(short, &controlpb.StatusRequest{}); err != nil {
			return err
		}
		if !req.Wait {
			reply, err = client.Stop(short, req)
			return nil
		}
		// A deadline would reach the server too, whose error could then win the race with the timer.
		long, cancel := context.WithCancel(ctx)
		defer cancel()
		timer := time.AfterFunc(c.Timeout, cancel)
		if reply, err = client.Stop(long, req); !timer.Stop() && err != nil {
			err = fmt.Errorf("it is still stopping after %s; sabot status shows why, and --timeout sets a longer wait",
				c.Timeout)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotStopped, control.ConvertError(err))
	}
	return reply, findErr
}

// stopWaiting stops a process on this machine that outlives the failure of its job, and reports
// whether there was one.
func (c stopCmd) stopWaiting(ctx context.Context, req *controlpb.StopRequest) bool {
	if len(c.Cluster.Coordinator) > 0 || !control.MayHaveLocal() {
		return false
	}
	bucket, job, err := c.open(ctx)
	if err != nil {
		return false
	}
	defer bucket.Close()
	addr, ok := control.FindWaiting(c.Bucket, job)
	stop := func(ctx context.Context, client *control.Client) error {
		_, err := client.Stop(ctx, req)
		return err
	}
	return ok && c.Cluster.callOne(ctx, control.Target{Addr: addr}, stop) == nil
}

type rescaleCmd struct {
	liveTarget `embed:""`
	Partitions uint32 `help:"Number of keyed partitions of each stage, 1 to 65536." required:"" placeholder:"N"`
}

// Run changes the number of partitions and waits until the change is committed.
func (c rescaleCmd) Run(ctx context.Context, w io.Writer) error {
	err := c.call(ctx, func(ctx context.Context, client *control.Client) error {
		_, err := client.Rescale(ctx, &controlpb.RescaleRequest{Partitions: c.Partitions})
		return err
	})
	if err != nil {
		return err
	}
	// The coordinator repartitions asynchronously, once no rows are in flight.
	for range 300 {
		have := 0
		err := c.call(ctx, func(ctx context.Context, client *control.Client) error {
			reply, err := client.Status(ctx, &controlpb.StatusRequest{})
			if err == nil && len(reply.Manifest.Stages) > 0 {
				have = checkpoint.CountOf(reply.Manifest.Stages[0])
			}
			return err
		})
		if err != nil {
			return err
		}
		if have == int(c.Partitions) {
			fmt.Fprintf(w, "The job has %d partitions.\n", have)
			return nil
		}
		if err := clock.Real().Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
	return fmt.Errorf("the job does not have %d partitions after 30 seconds; see the coordinator's log for the reason",
		c.Partitions)
}
