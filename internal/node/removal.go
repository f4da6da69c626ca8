package node

import (
	"context"
	"errors"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/startup/teardown"
	"github.com/sabot-stream/sabot/objstore"
)

// removalPoll is how often a process without a job reads the owner's requests.
const removalPoll = 15 * time.Second

// serveRemoval is teardown.Job.Serve for a start that has read the owner's log and the head, which
// is empty after an error. It makes no request unless the log has a removal that may apply.
func (s *starter) serveRemoval(ctx context.Context, log []request.Request, head checkpoint.Head) (
	hasRefused bool, err error) {
	isSettled := head.Manifest != nil && len(teardown.Pending(log, head.Manifest)) == 0
	beginsNewJob := head.Manifest == nil && s.next.Own.StartOver
	if !request.HasRemoval(log) || isSettled || beginsNewJob {
		return false, nil
	}
	h := s.host
	return teardown.Job{Store: h.store, Bucket: h.Bucket, Home: s.env.Home, Program: h.program, Attach: h.Job.Attach,
		Reconnectors: s.env.Reconnectors}.Serve(ctx, log)
}

// afterRemoval returns the error of a role that has released its leadership. If the job has been
// removed, it first deletes the lease, which may be newer than the rm command's last listing.
//
// If idles is set, the process then waits until a new job is allowed. Its platform would otherwise
// keep restarting it, and the last of these processes could leave a lease in the bucket.
func (h *host) afterRemoval(ctx context.Context, err error, idles bool) error {
	if !errors.Is(err, teardown.ErrRemoved) {
		return err
	}
	eraseLease(ctx, h)
	if !idles {
		return err
	}
	h.activity.started.Store(true)
	h.Notice("This process is idle, because " + err.Error() + ".")
	for {
		timer := h.Clock.NewTimer(removalPoll)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return context.Cause(ctx)
		case <-h.Abort:
			timer.Stop()
			return ErrAborted
		}
		if h.isReadmitted(ctx) {
			return base.WithKind(base.Retry, errors.New("a new job is allowed now, and needs a new process"))
		}
	}
}

// isReadmitted reports whether the bucket shows that the job's removal no longer applies.
func (h *host) isReadmitted(ctx context.Context) bool {
	manifest, _, err := h.store.ReadBare(ctx)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return false
	}
	log, err := request.Owner.Read(ctx, h.store)
	return err == nil && !teardown.IsRemoved(log, manifest)
}

// hasRemovalBegun reports whether a job that had a manifest is known to be marked or deleted.
func (h *host) hasRemovalBegun(ctx context.Context) bool {
	manifest, _, err := h.store.ReadBare(ctx)
	return errors.Is(err, objstore.ErrNotFound) || manifest.GetInstance().GetRemoving()
}

// hasPendingRemoval reports whether the owner is known to be waiting for the job's removal.
func (h *host) hasPendingRemoval(ctx context.Context) bool {
	log, _ := request.Owner.Read(ctx, h.store)
	if !request.HasRemoval(log) {
		return false
	}
	manifest, _, _ := h.store.ReadBare(ctx)
	return len(teardown.Pending(log, manifest)) > 0
}
