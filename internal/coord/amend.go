package coord

import (
	"context"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Amend commits an amendment while the workers continue, and returns once it is durable. It must be
// based on the plan and instance of Manifest, so calls must not overlap. If the term ends first, Amend
// fails, and the amendment may or may not be committed.
func (d *Driver) Amend(ctx context.Context, a checkpoint.Amendment) error {
	if err := d.Do(ctx, func(m *Machine, now time.Time) { m.Amend(a, now) }); err != nil {
		return err
	}
	select {
	case <-d.amended:
		return nil
	case <-d.done:
		return errTermEnded
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Amend adds an amendment to the next manifest. Ready.Amended reports its commit.
func (m *Machine) Amend(a checkpoint.Amendment, now time.Time) {
	m.amendment = &a
	m.advance(now)
}

// recordAmendment applies the pending amendment, and reports whether there is one.
func (m *Machine) recordAmendment(body *pb.Manifest) bool {
	if m.amendment == nil {
		return false
	}
	m.amendment.Apply(body)
	m.amendment = nil
	return true
}

func (d *Driver) looksForRequests() bool {
	return slices.ContainsFunc(d.opt.Discoveries, func(x Discovery) bool { return x.Sources[0] == Requests })
}

// settleRequests is Sync for SyncRequest.OnlyRequests. It runs the discovery of requests without a round.
func (d *Driver) settleRequests(ctx context.Context, timeout <-chan time.Time) (SyncReply, error) {
	settled := make(chan struct{})
	for calls := d.settling; ; {
		select {
		case calls <- settled:
			calls = nil
		case <-settled:
			return SyncReply{Done: true, Manifest: d.Manifest()}, nil
		case <-timeout:
			return SyncReply{Waiting: "the job is checking a statement"}, nil
		case <-d.done:
			return SyncReply{}, errTermEnded
		case <-ctx.Done():
			return SyncReply{}, ctx.Err()
		}
	}
}
