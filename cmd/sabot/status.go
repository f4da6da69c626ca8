package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/cli/screen"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/control/mirrors"
	"github.com/sabot-stream/sabot/internal/control/pb"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/control/status"
)

type statusCmd struct {
	liveTarget `embed:""`
	Watch      bool `help:"Update the status every two seconds until interrupted."`
	Details    bool `help:"Also show the last checkpoint, with the position of each split, and the partitions."`
	Tables     bool `help:"List all tables of the job's mirrors, not only the first ten." env:"-"`
	JSON       bool `help:"Print JSON."`
}

// Help explains the exit code.
func (statusCmd) Help() string {
	return "If no process of the job responds, the status comes from the bucket, and the exit code is 1."
}

// jobStatus is the output of sabot status.
type jobStatus struct {
	*status.Job
	Checkpoint *inspection `json:"checkpoint,omitempty"` // only with --details
	Pending    []string    `json:"pending,omitempty"`    // the requests that the job has yet to carry out

	manifest *pb.Manifest
	state    health.State
}

const watchInterval = 2 * time.Second

// Run prints the status of a job. If no coordinator responds, the exit code is 1, so that scripts
// can wait for a leader.
func (c statusCmd) Run(ctx context.Context, w io.Writer) error {
	on := screen.New(w)
	var last *jobStatus
	for {
		var text bytes.Buffer
		now, err := c.fetch(ctx)
		if err == nil {
			c.addFromBucket(ctx, now)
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
func (c statusCmd) fetch(ctx context.Context) (*jobStatus, error) {
	leader, err := c.locate(ctx)
	if err != nil {
		return nil, sabot.WithKind(sabot.Invalid, err)
	}
	var reply *controlpb.StatusReply
	err = leader.call(ctx, func(ctx context.Context, client *control.Client) (err error) {
		reply, err = client.Status(ctx, &controlpb.StatusRequest{})
		return err
	})
	if err == nil {
		return &jobStatus{Job: status.Of(reply), manifest: reply.Manifest, state: health.Running}, nil
	}
	if _, standby := errors.AsType[*control.StandbyError](err); standby || sabot.KindOf(err) == sabot.Invalid {
		return nil, err
	}
	job, bucketErr := c.readHealth(ctx)
	if bucketErr != nil {
		if len(leader.Coordinator) == 0 { // the errors of the default addresses would bury the cause
			err = errNoCoordinator
		}
		return nil, errors.Join(errors.New(bucketErr.Error()), err) // drop the kind, so that --watch continues
	}
	s := status.Committed(job.manifest, clock.Real().Now(), job.lag)
	s.Report = job.report
	return &jobStatus{Job: s, manifest: job.manifest, state: job.state}, nil
}

// addFromBucket adds the pending requests, the results of verifications, and past failures and
// outages. A cluster can be reached without its bucket, and its status then lacks these.
func (c statusCmd) addFromBucket(ctx context.Context, s *jobStatus) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	bucket, err := openBucket(ctx, c.Bucket)
	if err != nil {
		return
	}
	defer bucket.Close()
	store := &checkpoint.Store{Bucket: bucket, Paths: checkpoint.NewPaths(s.Job.Job), Clock: clock.Real()}
	if len(s.Mirrors) > 0 {
		s.Mirrors = mirrors.WithVerifications(ctx, store, s.Run, s.Mirrors)
	}
	if !s.FromBucket {
		if report, err := (health.Log{Store: *store}).Report(ctx, s.manifest); err == nil && report.Incidents != nil {
			s.Incidents = report.Incidents
		}
	}
	ofOwner, _ := request.Owner.Read(ctx, store) // the rest of the status is still useful
	for _, r := range request.Owner.Pending(ofOwner, s.manifest) {
		if !r.IsEmpty() { // otherwise it was withdrawn
			s.Pending = append(s.Pending, r.String())
		}
	}
	ofClients, _ := request.Clients.Read(ctx, store) // likewise
	if n := len(request.Clients.Pending(ofClients, s.manifest)); n > 0 {
		s.Pending = append(s.Pending, english.Plural(n, "edit", "")+" of client views")
	}
}

func (c statusCmd) print(w io.Writer, s *jobStatus) error {
	if c.Details && s.Term > 0 {
		s.Checkpoint = inspect(s.manifest, s.Report)
	}
	if c.JSON {
		return printJSON(w, s)
	}
	printStatus(w, s.Job, c.Tables)
	for _, what := range s.Pending {
		printWrapped(w, "pending: ", what)
	}
	if s.FromBucket {
		fmt.Fprintln(w, "state:", s.state)
	}
	if s.Checkpoint != nil {
		fmt.Fprintln(w)
		s.Checkpoint.print(w)
		printAssignments(w, s.Job)
	}
	return nil
}
