package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/startup/ownership"
	"github.com/sabot-stream/sabot/objstore"
)

// checkDependents returns an error if another job of the bucket follows a view of this one, or is a clone
// that uses its objects. Otherwise it returns notes on what the other jobs keep.
func (c Command) checkDependents(ctx context.Context, manifest *pb.Manifest) (notes []string, err error) {
	if manifest == nil || manifest.Instance.GetRemoving() { // it is too late to keep the job
		return nil, nil
	}
	jobs, err := checkpoint.ListJobs(ctx, c.Store.Bucket)
	if err != nil {
		return nil, fmt.Errorf("look for jobs that follow this one: %w", err)
	}
	var reasons []string
	for _, job := range jobs {
		if job == manifest.Job {
			continue
		}
		store := checkpoint.Store{Bucket: c.Store.Bucket, Paths: checkpoint.NewPaths(job), Clock: c.Store.Clock}
		head, err := store.ReadHeadToReplace(ctx)
		if errors.Is(err, objstore.ErrNotFound) || head.Manifest.GetInstance().GetRemoving() {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("check whether job %q follows this one: %w", job, err)
		}
		reasons = append(reasons, c.dependencies(head.Manifest)...)
		for _, pin := range head.Manifest.Pins {
			if pin.Kind == pb.PinKind_CLONE && pin.Name == manifest.Job {
				notes = append(notes, fmt.Sprintf("the objects that job %q holds for this clone; release them with "+
					"sabot savepoint rm %[1]s %s", job, pin.Id))
			}
		}
	}
	if len(reasons) > 0 {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("job %q is in use:\n  %s\nEdit or remove these jobs first",
			manifest.Job, strings.Join(slices.Compact(reasons), "\n  ")))
	}
	return notes, nil
}

// dependencies returns the ways in which another job needs this one.
func (c Command) dependencies(other *pb.Manifest) (reasons []string) {
	if slices.ContainsFunc(checkpoint.Foreign(other), c.Store.Paths.Owns) {
		reasons = append(reasons, fmt.Sprintf("job %q is a clone, and still uses its objects", other.Job))
	}
	p, err := checkpoint.PlanOf(other)
	if err != nil {
		return reasons // that job cannot run either
	}
	for _, n := range p.Nodes {
		view, follows := n.Follows()
		isHere := view.Bucket == "" || ownership.Home(view.Bucket) == c.Home
		if follows && isHere && view.Job == c.Store.Paths.Job() {
			reasons = append(reasons, fmt.Sprintf("job %q follows its view %q", other.Job, view.View))
		}
	}
	return reasons
}
