package run

import (
	"context"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connector"
	"github.com/sabot-stream/sabot/internal/coord"
)

// discoverer returns a source whose splits come and go, or nil if the source has fixed ones.
func (r *localRun) discoverer(source string) connector.Discoverer {
	for _, n := range r.plan.Nodes {
		if n.Name == source {
			if d, ok := n.Impl.(connector.Discoverer); ok && d.Every() >= 0 {
				return d
			}
		}
	}
	return nil
}

// live reports whether more input may follow the present one, so that its end closes nothing.
func (r *localRun) live(source string) bool {
	if r.discoverer(source) != nil {
		return true
	}
	fixed, ok := r.plan.Node(source).Impl.(connector.Fixed)
	return r.opt.UntilIdle && !(ok && fixed.Fixed())
}

// discoveries returns the discoveries of all live sources, for the coordinator.
func (r *localRun) discoveries() (all []coord.Discovery) {
	for _, n := range r.plan.Nodes {
		if n.Source != nil && r.discoverer(n.Name) != nil {
			all = append(all, coord.Discovery{
				Source:   n.Name,
				Every:    r.discoverer(n.Name).Every(),
				SkipLost: n.Source.SkipLost,
				List: func(ctx context.Context, root *pb.Root) (checkpoint.Listing, error) {
					return r.list(ctx, root, n.Name)
				},
			})
		}
	}
	return all
}

// listingOf returns an empty listing of a source that is asked now.
func (r *localRun) listingOf(root *pb.Root, src *pb.Source) checkpoint.Listing {
	l := checkpoint.ListingOf(root, src)
	l.At, l.IdleAfter = r.opt.Clock.Now(), r.plan.Node(src.Name).Source.Idle
	return l
}

// list asks a source of root for its present splits. It does not change root.
func (r *localRun) list(ctx context.Context, root *pb.Root, source string) (checkpoint.Listing, error) {
	env := connector.Env{
		Job:   r.plan.Job,
		Run:   root.Run,
		Log:   r.opt.Log,
		Now:   r.opt.Clock.Now,
		Share: r.shared.Of(source),
	}
	src := checkpoint.SourceOf(root, source)
	l := r.listingOf(root, src)
	known := make([]connector.Split, len(src.Splits))
	for i, s := range src.Splits {
		known[i] = splitOf(s)
	}
	d := r.discoverer(source)
	all, ok := d.(connector.Accumulating)
	if !ok {
		splits, err := d.Discover(ctx, env, known)
		l.Now = storedSplits(splits)
		return l, err
	}
	found, err := all.DiscoverNew(ctx, env, known, func(yield func(connector.SplitID, error) bool) {
		for id, err := range r.store.Archived(ctx, root, src) {
			if !yield(connector.SplitID(id), err) {
				return
			}
		}
	})
	l.Archives, l.Now, l.More = true, storedSplits(found.Splits), found.More
	for _, id := range found.Gone {
		l.Gone = append(l.Gone, string(id))
	}
	return l, err
}

// discover brings the splits of a resumed root up to date, so that the job reads the splits that
// appeared while it was stopped. Sources that do not discover splits have just described them.
func (r *localRun) discover(ctx context.Context, root *pb.Root, described map[string]described) error {
	if checkpoint.Closing(root) { // the end of the input is already taking effect
		if r.more = r.hasMore(root, described); r.more {
			r.opt.Notice("There is new input. It is read when the results of the earlier input are published.")
		}
		return nil
	}
	for _, src := range root.Sources {
		src.Live = r.live(src.Name)
		l := r.listingOf(root, src)
		l.Now = storedSplits(described[src.Name].splits)
		if r.discoverer(src.Name) != nil {
			var err error
			if l, err = r.list(ctx, root, src.Name); err != nil && r.opt.UntilIdle {
				return fmt.Errorf("find out whether source %q has new splits: %w", src.Name, err)
			} else if err != nil { // a takeover must not fail because of this; the coordinator tries again
				r.opt.Notice(fmt.Sprintf("Cannot find out yet whether source %q has new splits: %v", src.Name, err))
				continue
			}
			// A coordinator does this too, but a short run ends before it looks for files.
			if checkpoint.ArchiveDue(root, l) {
				if l.Archive, err = r.store.WriteArchive(ctx, root, l, max(root.Epoch+1, root.Floor)); err != nil {
					return err
				}
				r.archived = true
			}
		}
		owners := append(checkpoint.Owners(root), root.Groups[0].Id)
		l.Known = checkpoint.CopySplits(src)
		// The coordinator decides on splits that are missing.
		checkpoint.Discovered(root, l, func() uint32 { return owners[0] })
	}
	return nil
}

// notArchived removes the splits that a run has read and moved to the archive of a source. It has one if the
// source looked for new splits in an earlier process, and no longer does.
func (r *localRun) notArchived(ctx context.Context, known *pb.Root, source string, splits []connector.Split) (
	[]connector.Split, error) {
	src := checkpoint.SourceOf(known, source)
	if src.GetArchive() == nil || r.store == nil || r.discoverer(source) != nil {
		return splits, nil
	}
	read := map[connector.SplitID]bool{}
	for id, err := range r.store.Archived(ctx, known, src) {
		if err != nil {
			return nil, err
		}
		read[connector.SplitID(id)] = true
	}
	return slices.DeleteFunc(splits, func(s connector.Split) bool { return read[s.ID] }), nil
}

// splitOf returns a split of a root as connectors see it.
func splitOf(s *pb.Split) connector.Split {
	after := make([]connector.SplitID, len(s.After))
	for i, id := range s.After {
		after[i] = connector.SplitID(id)
	}
	return connector.Split{
		ID:      connector.SplitID(s.Id),
		Version: s.Version,
		After:   after,
		Bytes:   s.Bytes,
		Bounded: s.Bounded,
		Ended:   s.Ended,
	}
}

// storedSplits returns the splits of a source as a root lists them before they are read.
func storedSplits(splits []connector.Split) (out []*pb.Split) {
	for _, s := range splits {
		x := &pb.Split{
			Id:       string(s.ID),
			Version:  s.Version,
			Bytes:    s.Bytes,
			Bounded:  s.Bounded,
			Position: string(s.Start),
		}
		for _, id := range s.After {
			x.After = append(x.After, string(id))
		}
		out = append(out, x)
	}
	return out
}
