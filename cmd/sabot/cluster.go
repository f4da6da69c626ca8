package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/pb"
)

// coordinator identifies a running job by the addresses of its coordinators.
type coordinator struct {
	Coordinator []string         `help:"Addresses of the job's coordinator and its standbys (default ${default})." default:"127.0.0.1:7070,127.0.0.1:7071" placeholder:"HOST:PORT,..."`
	Security    control.Security `embed:""`
}

// requestTimeout bounds a request to a coordinator.
const requestTimeout = 10 * time.Second

// call tries f on each coordinator until it reaches the leader. If there is no leader, it prefers a
// standby's error, which is more informative than a refused connection.
func (c coordinator) call(ctx context.Context, f func(context.Context, *control.Client) error) error {
	var errs []error
	for _, addr := range c.Coordinator {
		err := c.callOne(ctx, addr, f)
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
	return fmt.Errorf("%w\nNo coordinator responds. The job may be stopped, or run in a single process; "+
		"sabot inspect shows its progress in both cases", errors.Join(errs...))
}

func (c coordinator) callOne(ctx context.Context, addr string, f func(context.Context, *control.Client) error) error {
	client, err := control.Dial(addr, c.Security)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := control.ConvertError(f(ctx, client)); err != nil {
		return fmt.Errorf("ask the coordinator at %s: %w", addr, err)
	}
	return nil
}

type drainCmd struct {
	coordinator `embed:""`
	Worker      string `arg:"" help:"Name or id of the worker, as shown by sabot status."`
}

func (c drainCmd) Run(ctx context.Context, w io.Writer) error {
	err := c.call(ctx, func(ctx context.Context, client *control.Client) error {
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
	coordinator `embed:""`
	Drain       bool          `help:"Publish all open outputs first. Some job upgrades require this."`
	Savepoint   bool          `help:"Keep the last checkpoint as a savepoint."`
	Name        string        `help:"Name of the savepoint (default: the current time)." placeholder:"NAME"`
	Timeout     time.Duration `help:"How long to wait until the job has stopped (default ${default}); 0: do not wait." default:"5m" placeholder:"DURATION"`
}

func (c stopCmd) Run(ctx context.Context, w io.Writer) error {
	req := &controlpb.StopRequest{Drain: c.Drain, Wait: c.Timeout > 0}
	if c.Savepoint {
		req.SavepointId, req.SavepointName = clock.Real().Random(8), savepointName(c.Name)
	} else if c.Name != "" {
		return sabot.WithKind(sabot.Invalid, errors.New("--name needs --savepoint"))
	}
	reply, err := c.stop(ctx, req)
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
	if c.Savepoint {
		fmt.Fprintf(w, "The checkpoint is kept as savepoint %s.\n", req.SavepointName)
	}
	return nil
}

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
		return nil, fmt.Errorf("stop the job: %w", control.ConvertError(err))
	}
	return reply, findErr
}

type rescaleCmd struct {
	coordinator `embed:""`
	Partitions  uint32 `help:"Number of keyed partitions of each stage, 1 to 65536." required:"" placeholder:"N"`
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
