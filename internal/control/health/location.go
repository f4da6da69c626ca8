package health

import (
	"context"
	"errors"
	"sync"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// Location says where a reader can ask a job to catch up, or why it cannot.
type Location struct {
	Run     string
	Leader  objstore.Leader
	Invoked bool      // the last process of the job was an invocation
	Wake    string    // the ARN through which readers can invoke it; may be empty
	Failure *Incident // as in Report
}

// Locate reads the job's lease, pulse and failures while it calls readManifest.
func (l Log) Locate(ctx context.Context, readManifest func() (*pb.Manifest, error)) (Location, error) {
	var (
		leader                           objstore.Leader
		last                             pulse
		failures                         []*pb.Incident
		leaderErr, pulseErr, failuresErr error
		reading                          sync.WaitGroup
	)
	reading.Go(func() { leader, leaderErr = l.Leader(ctx) })
	reading.Go(func() { last, pulseErr = l.lastPulse(ctx) }) // the function outlives a restore or an edit
	reading.Go(func() { failures, _, failuresErr = l.read(ctx) })
	manifest, err := readManifest()
	reading.Wait()
	if err != nil {
		return Location{}, err
	}
	if err := errors.Join(leaderErr, pulseErr, failuresErr); err != nil {
		return Location{}, err
	}
	return Location{Run: manifest.Run, Leader: leader, Invoked: last.Invocation, Wake: last.Wake,
		Failure: l.combine(manifest, failures, leader).Failure}, nil
}
