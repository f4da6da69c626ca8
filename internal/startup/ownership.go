package startup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/startup/ownership"
)

// releaseTimeout bounds the time that the removal of unused resources adds to a start.
const releaseTimeout = 10 * time.Second

// resources are the objects in other systems that a start needs, and the objects that it stops
// using.
type resources struct {
	ownership.Changes
	needs []ownership.Need
	idle  []ownership.Need // see ownership.Need.Idle
}

// claimResources returns an error if the job would use a resource that belongs to another copy of it.
// It changes nothing.
func claimResources(ctx context.Context, env *Env, d Decision) (resources, error) {
	last := d.last.Manifest
	var r resources
	for _, n := range ownership.Needs(d.Plan, env.ForConnectors(d.Manifest.Run)) {
		if n.Idle {
			r.idle = append(r.idle, n)
		} else {
			r.needs = append(r.needs, n)
		}
	}
	r.Changes = ownership.Compare(last.GetInstance().GetResources(), r.needs)
	if d.Intent.Claim {
		for _, n := range r.idle {
			if r.isStranded(ctx, n) { // It now belongs to this job, which has no use for it.
				r.Unused = append(r.Unused, n.Record())
			}
		}
		return r, nil
	}
	reachesOut := len(last.GetInstance().GetResources())+len(r.idle) > 0 || hasRemoteDestination(d.Plan)
	if ownership.IsElsewhere(last.GetInstance(), env.Home) && reachesOut {
		return r, base.WithKind(base.Invalid, fmt.Errorf("job %q was last started in bucket %s, and what it has in other "+
			"systems belongs to that bucket. If you have moved the bucket to %s, start the job once with --claim. If "+
			"this is a copy, run sabot rm, which deletes only the copy, and start the job anew",
			last.Job, last.Instance.Home, env.Home))
	}
	var errs []error
	// A new job gets the same default names as one that was moved away from its bucket.
	mayCollide := last == nil && env.Home != ""
	for _, added := range r.Added {
		errs = append(errs, r.checkSwitch(d, added))
		if !added.Borrowed && (added.Named || mayCollide) {
			errs = append(errs, checkFree(ctx, added))
		}
	}
	for _, idle := range r.idle { // the start that first needs it would no longer suspect a collision
		if mayCollide && !idle.Borrowed {
			errs = append(errs, checkFree(ctx, idle))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return r, err
	}
	return r, r.checkStranded(ctx, env, last)
}

// isStranded reports whether an idle resource exists, and neither this start nor any reader takes care of it.
func (r resources) isStranded(ctx context.Context, idle ownership.Need) bool {
	if idle.Borrowed || idle.IsAmong(r.Unused) || ownership.MayBeInUse(idle.Record(), r.needs) {
		return false
	}
	return idle.ExistsUnread(ctx)
}

// checkStranded looks for slots that the user has prepared for mirrors that read no table. Nothing would advance
// them, but they may also belong to a stopped job, so only --claim removes them. It returns an error for a new
// mirror. For any other it only warns, because another job's slot must not stop this job.
func (r resources) checkStranded(ctx context.Context, env *Env, last *pb.Manifest) error {
	for _, n := range r.idle {
		if !n.Named || !r.isStranded(ctx, n) {
			continue
		}
		err := fmt.Errorf("source %q: %s exists, but its mirror reads no table, so the server would retain its log. "+
			"The mirror creates the slot when it needs one. Unless another job reads the slot, start this job once with "+
			"--claim, or run: %s", n.Sources[0].Name, checkpoint.DescribeResource(n.Record()), n.Removal)
		if checkpoint.SourceOf(last, n.Sources[0].Name) == nil {
			return base.WithKind(base.Invalid, err)
		}
		env.noticeOnce("Warning: " + err.Error())
	}
	return nil
}

// hasRemoteDestination reports whether a copy of the job's bucket would write to the same destination as the
// original. A local folder is usually copied along with the bucket.
func hasRemoteDestination(p *plan.Plan) bool {
	for _, n := range p.Nodes {
		if _, keepsNotes := n.Impl.(connectors.Releaser); keepsNotes && n.Publishes() {
			return true
		}
		if s, ok := n.Impl.(connectors.ClaimedSink); ok && strings.Contains(ownership.Home(s.Place()), "://") {
			return true
		}
	}
	return false
}

// checkFree returns an error if a resource that is new to the job belongs to someone else.
func checkFree(ctx context.Context, n ownership.Need) error {
	source, name := n.Sources[0].TableName(), checkpoint.DescribeResource(n.Record())
	taken, err := n.Admin.IsTaken(ctx, n.Resource)
	switch {
	case err != nil:
		return fmt.Errorf("source %q: look for %s: %w", source, name, err)
	case taken && !n.Named:
		return base.WithKind(base.Invalid, fmt.Errorf("source %q: %s belongs to an earlier job of this name in this "+
			"bucket, which was not removed with sabot rm. If that job has been moved, use another bucket for this one. "+
			"If it has been deleted, start this job once with --claim, or run: %s", source, name, n.Removal))
	case taken:
		return base.WithKind(base.Invalid, fmt.Errorf("source %q: %s belongs to another job, or to this job in another "+
			"bucket. Remove the option that names it, so that this copy gets its own, or choose another name. To "+
			"take it over, remove the other job with sabot rm --forget %s, and start this one with --claim",
			source, name, n.Name))
	}
	return nil
}

// checkSwitch returns an error if an edit makes a captured source continue through another resource. The source
// would fail, and undoing the edit would not help, because the start removes the previous resource.
func (r resources) checkSwitch(d Decision, added ownership.Need) error {
	i := slices.IndexFunc(r.Unused, func(old *pb.Resource) bool {
		return old.Kind == added.Kind && old.System == added.System && !old.Unused
	})
	if i < 0 || d.basis.resumed == nil || !hasProgress(d.basis.resumed) {
		return nil
	}
	for _, n := range added.Sources {
		_, captures := connectors.AsCapture(n.Impl)
		continues := checkpoint.SourceOf(d.basis.resumed, n.Name) != nil && !slices.Contains(d.Intent.Resnapshot, n.Name)
		if continues && (captures || n.IsMirrorCatalog()) {
			return base.WithKind(base.Invalid, fmt.Errorf("source %q has been read through %s, and cannot continue with "+
				"%s. Undo the change, or start the job with --resnapshot %[1]s", n.TableName(),
				checkpoint.DescribeResource(r.Unused[i]), added.Name))
		}
	}
	return nil
}

// recordInstance removes the unused resources, and stores the job's instance in the first manifest. It is the
// last step before the commit, so that a start that is refused removes nothing.
func (a *applier) recordInstance(ctx context.Context, r resources) {
	was := a.d.last.Manifest.GetInstance()
	instance := &pb.Instance{}
	if was != nil {
		instance = proto.CloneOf(was)
	}
	instance.Id = a.env.ForConnectors("").Instance
	instance.Home = cmp.Or(a.env.Home, instance.Home)
	request.Owner.Settle(instance, a.d.Intent.repairs.outcomes())
	request.Clients.Settle(instance, a.d.Intent.clients.outcomes)
	instance.Resources = nil
	for _, n := range r.needs {
		instance.Resources = append(instance.Resources, n.Record())
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for _, unused := range slices.Concat(r.Unused, a.leftBehind(ctx, r.Moved)) {
		if slices.Contains(a.d.Intent.Forget, unused.Name) || a.release(ctx, unused, r) {
			continue
		}
		kept := proto.CloneOf(unused)
		kept.Unused = true
		instance.Resources = append(instance.Resources, kept)
		a.env.noticeOnce("Warning: " + checkpoint.UnusedResourceWarning(instance, kept))
	}
	a.d.Manifest.Instance = instance
	if !proto.Equal(instance, was) {
		a.start.MustCommit = true
	}
}

// leftBehind returns the resources that the former servers may have kept. Only this start can know,
// because the job's next positions come from the new servers. So a resource counts if there is any
// doubt.
func (a *applier) leftBehind(ctx context.Context, moves []ownership.Move) (left []*pb.Resource) {
	for _, m := range moves {
		isLeft, err := m.LeavesBehind(ctx, a.d.last.Manifest)
		if err != nil {
			a.env.Log.Warn("could not tell whether a new address leads to the same server",
				"resource", checkpoint.DescribeResource(m.From), "error", err)
		}
		if isLeft || err != nil {
			left = append(left, m.From)
		}
	}
	return left
}

// release tries to remove an unused resource, and reports whether the job is rid of it. The job runs in
// either case.
func (a *applier) release(ctx context.Context, unused *pb.Resource, r resources) bool {
	admin := ownership.AdminOf(unused, slices.Concat(r.needs, r.idle), a.env.Reconnectors)
	if admin == nil || ownership.MayBeInUse(unused, r.needs) {
		return false
	}
	name := checkpoint.DescribeResource(unused)
	wasClaimed, err := ownership.WasClaimed(ctx, admin, unused, a.d.last.Manifest)
	if wasClaimed {
		a.env.Notice(fmt.Sprintf("Left %s, which another job has read since this one.", name))
		return true
	}
	if err == nil {
		err = admin.Remove(ctx, ownership.Recorded(unused))
	}
	if err != nil {
		a.env.Log.Warn("could not remove an unused resource", "resource", name, "error", err)
		return false
	}
	a.env.Notice(fmt.Sprintf("Removed %s, which the job no longer uses.", name))
	return true
}
