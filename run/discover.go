package run

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/coord"
)

// discoverer returns a source whose splits come and go, or nil if the source has fixed ones.
func (r *localRun) discoverer(source string) connectors.Discoverer {
	for _, n := range r.plan.Nodes {
		if n.Name == source {
			if d, ok := n.Impl.(connectors.Discoverer); ok && d.Every() >= 0 {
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
	fixed, ok := r.plan.Node(source).Impl.(connectors.Fixed)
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
				List: func(ctx context.Context, manifest *pb.Manifest) (checkpoint.Listing, error) {
					return r.list(ctx, manifest, n.Name, false)
				},
			})
		}
	}
	return all
}

// listingOf returns an empty listing of a source that is asked now.
func (r *localRun) listingOf(manifest *pb.Manifest, src *pb.Source) checkpoint.Listing {
	l := checkpoint.ListingOf(manifest, src)
	l.At, l.IdleAfter = r.opt.Clock.Now(), r.plan.Node(src.Name).Source.Idle
	return l
}

// list asks a source of manifest for its present splits. It does not change manifest.
func (r *localRun) list(ctx context.Context, manifest *pb.Manifest, source string, starting bool) (checkpoint.Listing, error) {
	env := connectors.Env{
		Job:          r.plan.Job,
		Run:          manifest.Run,
		Log:          r.opt.Log,
		Now:          r.opt.Clock.Now,
		SharedClient: r.shared.Of(source),
		Starting:     starting,
		SkipLost:     r.plan.Node(source).Source.SkipLost,
	}
	src := checkpoint.SourceOf(manifest, source)
	l := r.listingOf(manifest, src)
	known := make([]connectors.Split, len(src.Splits))
	for i, s := range src.Splits {
		known[i] = splitOf(s)
	}
	d := r.discoverer(source)
	all, ok := d.(connectors.Accumulating)
	if !ok {
		splits, err := d.Discover(ctx, env, known)
		l.Now = storedSplits(splits)
		return l, err
	}
	found, err := all.DiscoverNew(ctx, env, known, r.archivedSplits(ctx, manifest, src))
	l.Archives, l.Now, l.More = true, storedSplits(found.Splits), found.More
	l.Pinned = map[string]bool{}
	for _, id := range found.Pinned {
		l.Pinned[string(id)] = true
	}
	for _, id := range found.Gone {
		l.Gone = append(l.Gone, string(id))
	}
	return l, err
}

// discover brings the splits of a resumed manifest up to date, so that the job reads the splits that
// appeared while it was stopped. Sources that do not discover splits have just described them.
func (r *localRun) discover(ctx context.Context, manifest *pb.Manifest, described map[string]described) error {
	if checkpoint.Closing(manifest) { // the end of the input is already taking effect
		if r.more = r.hasMore(manifest, described); r.more {
			r.opt.Notice("There is new input. It is read when the results of the earlier input are published.")
		}
		r.updateUnfinished(manifest, described)
		return nil
	}
	for _, src := range manifest.Sources {
		src.Live = r.live(src.Name)
		l := r.listingOf(manifest, src)
		l.Now = storedSplits(described[src.Name].splits)
		if r.discoverer(src.Name) != nil {
			// A source may have a fixed part, such as the files before a topic, which only Describe checks.
			if l.Now = withSuccessors(src.Splits, l.Now); l.Now != nil {
				r.applyListing(manifest, src, l)
			}
			var err error
			if l, err = r.list(ctx, manifest, src.Name, true); err != nil && r.opt.UntilIdle {
				return fmt.Errorf("find out whether source %q has new splits: %w", src.Name, err)
			} else if err != nil { // a takeover must not fail because of this; the coordinator tries again
				r.opt.Notice(fmt.Sprintf("Cannot find out yet whether source %q has new splits: %v", src.Name, err))
				continue
			}
			// A coordinator does this too, but a short run ends before it looks for files.
			if checkpoint.ArchiveDue(manifest, l) {
				if l.Archive, err = r.store.WriteArchive(ctx, manifest, l, max(manifest.Epoch+1, manifest.Floor)); err != nil {
					return err
				}
				r.archived = true
			}
		}
		r.applyListing(manifest, src, l)
	}
	return nil
}

// updateUnfinished updates the sources that a closing job still has to read. One of their files may
// have been repaired, and the job could never finish with its old version.
func (r *localRun) updateUnfinished(manifest *pb.Manifest, described map[string]described) {
	for _, src := range manifest.Sources {
		if r.discoverer(src.Name) == nil && slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return !s.Ended }) {
			l := r.listingOf(manifest, src)
			l.Now = storedSplits(described[src.Name].splits)
			r.applyListing(manifest, src, l)
		}
	}
}

// applyListing applies a listing to the first manifest of this process. The coordinator decides on
// splits that are missing.
func (r *localRun) applyListing(manifest *pb.Manifest, src *pb.Source, l checkpoint.Listing) {
	owners := append(checkpoint.Owners(manifest), manifest.Groups[0].Id)
	l.Known, l.Starting = checkpoint.CopySplits(src), true
	for _, w := range checkpoint.Discovered(manifest, l, func() uint32 { return owners[0] }).Warnings {
		r.opt.Log.Warn(w, "source", src.Name)
	}
}

// withSuccessors returns the known splits, with each one that a described split replaces exchanged
// for it. It returns nil if none is replaced.
func withSuccessors(known, described []*pb.Split) []*pb.Split {
	next := checkpoint.Successors(described)
	if len(next) == 0 {
		return nil
	}
	return slices.Concat(
		slices.DeleteFunc(slices.Clone(known), func(s *pb.Split) bool { return next[s.Id] != "" }),
		slices.DeleteFunc(described, func(s *pb.Split) bool { return s.Replaces == "" && next[s.Id] == "" }))
}

// archivedSplits iterates over the archive of a source.
func (r *localRun) archivedSplits(ctx context.Context, manifest *pb.Manifest, src *pb.Source) iter.Seq2[connectors.Split, error] {
	return func(yield func(connectors.Split, error) bool) {
		if r.store == nil {
			return
		}
		for s, err := range r.store.Archived(ctx, manifest, src) {
			if err != nil {
				yield(connectors.Split{}, err)
				return
			}
			if !yield(splitOf(s), nil) {
				return
			}
		}
	}
}

// splitOf returns a split of a manifest as connectors see it.
func splitOf(s *pb.Split) connectors.Split {
	after := make([]connectors.SplitID, len(s.After))
	for i, id := range s.After {
		after[i] = connectors.SplitID(id)
	}
	return connectors.Split{
		ID:          connectors.SplitID(s.Id),
		Version:     s.Version,
		After:       after,
		Bytes:       s.Bytes,
		Bounded:     s.Bounded,
		Ended:       s.Ended,
		Position:    connectors.Position(s.Position),
		Problem:     s.Problem,
		Interrupted: s.Interrupted,
	}
}

// storedSplits returns the splits of a source as a manifest lists them before they are read.
func storedSplits(splits []connectors.Split) (out []*pb.Split) {
	for _, s := range splits {
		x := &pb.Split{
			Id:       string(s.ID),
			Version:  s.Version,
			Bytes:    s.Bytes,
			Bounded:  s.Bounded,
			Position: string(s.Start),
			Ended:    s.Ended,
			Problem:  s.Problem,
			Replaces: string(s.Replaces),
			Warning:  s.Warning,
		}
		for _, id := range s.After {
			x.After = append(x.After, string(id))
		}
		out = append(out, x)
	}
	return out
}
