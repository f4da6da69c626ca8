package node

import (
	"context"
	"errors"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/startup/teardown"
	"github.com/sabot-stream/sabot/objstore"
)

// removalPoll is how often a process without a job reads the owner's requests.
const removalPoll = 15 * time.Second

// followTimeout bounds the time that followRemoval adds to a failure.
const followTimeout = 15 * time.Second

// serveRemoval is teardown.Job.Serve for a start that has read the owner's log and the head, which
// is empty after an error. It makes no request unless the log has a removal that may apply.
func (s *starter) serveRemoval(ctx context.Context, log []request.Request, head checkpoint.Head) (
	hasRefused bool, err error) {
	isSettled := head.Manifest != nil && len(teardown.Pending(log, head.Manifest)) == 0
	beginsNewJob := head.Manifest == nil && s.next.Own.StartOver
	if !request.HasRemoval(log) || isSettled || beginsNewJob {
		return false, nil
	}
	return s.removable().Serve(ctx, log)
}

func (s *starter) removable() teardown.Job {
	h := s.host
	return teardown.Job{Store: h.store, Bucket: h.Bucket, Home: s.env.Home, Program: h.program, Attach: h.Job.Attach,
		Reconnectors: s.env.Reconnectors}
}

// recheckRemoval fails if a new job with resources has been removed during its start. A removal ends
// without a manifest, so it would not fence the first commit.
func (s *starter) recheckRemoval(ctx context.Context, first *pb.Manifest) error {
	if len(first.GetInstance().GetResources()) == 0 {
		return nil
	}
	log, err := request.Owner.Read(ctx, s.host.store)
	if err == nil {
		_, err = s.serveRemoval(ctx, log, checkpoint.Head{})
	}
	return err
}

// followRemoval replaces the error of a process whose job another process has removed meanwhile. last
// is the newest manifest that this process knows, or nil.
func (s *starter) followRemoval(ctx context.Context, last *pb.Manifest, err error) error {
	if err == nil || last == nil || errors.Is(err, teardown.ErrRemoved) {
		return err
	}
	kind, hasResources := base.KindOf(err), len(last.Instance.GetResources()) > 0
	wasDeposed := kind == base.Fenced && s.host.activity.driver.Load() != nil
	mayMissResource := hasResources && (kind == base.Invalid || wasDeposed)
	if kind != base.Corrupt && !mayMissResource {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	isRemoved, leftover := s.removable().Follow(ctx, last)
	if leftover != nil {
		s.host.Log.Warn("could not check for objects that this process has created after the removal", "error", leftover)
	}
	if isRemoved {
		return teardown.ErrRemoved
	}
	return err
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
		if err := h.sleep(ctx, removalPoll); err != nil {
			return err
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
