package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/cli/screen"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/control/status"
)

type statusCmd struct {
	coordinator `embed:""`
	target      `embed:""`
	Watch       bool `help:"Update the status every two seconds until interrupted."`
	Partitions  bool `help:"Also list splits and partitions." env:"-"`
	JSON        bool `help:"Print JSON, with all details."`
}

const watchInterval = 2 * time.Second

// Run prints the status of a job. If no coordinator responds, the exit code is 1, so that scripts
// can wait for a leader.
func (c statusCmd) Run(ctx context.Context, w io.Writer) error {
	on := screen.New(w)
	var last *status.Job
	for {
		var text bytes.Buffer
		now, err := c.fetch(ctx)
		if err == nil {
			err = c.print(&text, now)
		}
		if err == nil && !c.JSON && last != nil && last.Run == now.Run && now.CommittedUs > last.CommittedUs {
			fmt.Fprintf(&text, "reading %.0f rows per second\n",
				1e6*float64(now.RowsRead-last.RowsRead)/float64(now.CommittedUs-last.CommittedUs))
		}
		if last == nil || (err == nil && now.CommittedUs > last.CommittedUs) {
			last = now
		}
		if err != nil && (!c.Watch || sabot.KindOf(err) == sabot.Invalid) {
			return err
		}
		if err != nil { // may be transient: a standby takes over, or the job is restarted
			printWrapped(&text, "", err.Error())
		}
		if err := on.Show(text.String()); err != nil {
			return err
		}
		if !c.Watch && now.FromBucket {
			return errReported
		} else if !c.Watch {
			return nil
		}
		if err := clock.Real().Sleep(ctx, watchInterval); err != nil {
			return nil //nolint:nilerr // an interrupt is the normal end of --watch
		}
	}
}

// fetch requests the status from the leader. If no coordinator responds, it reads the bucket.
func (c statusCmd) fetch(ctx context.Context) (*status.Job, error) {
	var reply *controlpb.StatusReply
	err := c.call(ctx, func(ctx context.Context, client *control.Client) (err error) {
		reply, err = client.Status(ctx, &controlpb.StatusRequest{})
		return err
	})
	if err == nil && (c.Job == "" || c.Job == reply.Manifest.Job) {
		return status.Of(reply), nil
	}
	if _, standby := errors.AsType[*control.StandbyError](err); standby || sabot.KindOf(err) == sabot.Invalid {
		return nil, err
	}
	manifest, report, bucketErr := c.readHealth(ctx)
	if bucketErr != nil {
		return nil, errors.Join(err, errors.New(bucketErr.Error())) // drop the kind, so that --watch continues
	}
	s := status.Committed(manifest, clock.Real().Now())
	s.Report = report
	return s, nil
}

func (c statusCmd) print(w io.Writer, s *status.Job) error {
	if c.JSON {
		return printJSON(w, s)
	}
	printStatus(w, s)
	if c.Partitions {
		printAssignments(w, s)
	}
	return nil
}
