package run

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/coord"
)

// discoverer returns the source's split enumerator, or nil if its splits are fixed.
func (r *jobProcess) discoverer(source string) connectors.Discoverer {
	for _, n := range r.plan.Nodes {
		if n.Name == source {
			if d, ok := n.Impl.(connectors.Discoverer); ok && d.Capabilities().DiscoverEvery > 0 {
				return d
			}
		}
	}
	return nil
}

// live reports whether a source is unbounded, so that the end of its current input closes no
// windows.
func (r *jobProcess) live(source string) bool {
	if r.discoverer(source) != nil {
		return true
	}
	return r.opt.UntilIdle && !connectors.OfSource(r.plan.Node(source).Impl).Fixed
}

// discoveries returns the periodic split discoveries that the coordinator must run.
func (r *jobProcess) discoveries() (all []coord.Discovery) {
	for _, n := range r.plan.Nodes {
		if n.Source != nil && r.discoverer(n.Name) != nil {
			all = append(all, coord.Discovery{
				Source:   n.Name,
				Every:    r.discoverer(n.Name).Capabilities().DiscoverEvery,
				SkipLost: n.Source.SkipLost,
				List: func(ctx context.Context, manifest *pb.Manifest) (checkpoint.Listing, error) {
					return r.list(ctx, manifest, n.Name, false)
				},
			})
		}
	}
	return all
}

// listingOf returns an empty listing for src, stamped with the current time.
func (r *jobProcess) listingOf(manifest *pb.Manifest, src *pb.Source) checkpoint.Listing {
	l := checkpoint.ListingOf(manifest, src)
	l.At, l.IdleAfter = r.opt.Clock.Now(), r.plan.WatermarksOf(r.plan.Node(src.Name)).Idle
	return l
}

// list discovers a source's current splits. It does not modify manifest.
func (r *jobProcess) list(ctx context.Context, manifest *pb.Manifest, source string,
	starting bool) (checkpoint.Listing, error) {
	d, src := r.discoverer(source), checkpoint.SourceOf(manifest, source)
	req := connectors.DiscoverRequest{
		Env:          connectors.Env{Job: r.plan.Job, Run: manifest.Run, Log: r.opt.Log, Now: r.opt.Clock.Now},
		Known:        *knownOf(manifest, source),
		Starting:     starting,
		SkipLost:     r.plan.Node(source).Source.SkipLost,
		SharedClient: r.shared.Of(source),
	}
	req.Warn = r.warnOf(source)
	l := r.listingOf(manifest, src)
	// A source with an archive reports only changes, because its finished splits leave the manifest.
	l.Archives = d.Capabilities().Archives
	if l.Archives {
		req.Known.Archived = r.archivedSplits(ctx, manifest, src)
		req.Notifications = r.notifications(ctx, manifest, src, starting)
	}
	found, err := d.Discover(ctx, req)
	l.Now, l.More = storedSplits(found.Splits), found.More
	l.ListedUs = max(0, found.Listed.UnixMicro())
	l.Pinned = map[string]bool{}
	for _, id := range found.Pinned {
		l.Pinned[string(id)] = true
	}
	for _, id := range found.Gone {
		l.Gone = append(l.Gone, string(id))
	}
	return l, d.Capabilities().Advise(err, source)
}

// notifications returns the input for a discovery with --relist, and otherwise nil.
func (r *jobProcess) notifications(ctx context.Context, manifest *pb.Manifest, src *pb.Source,
	starting bool) *connectors.Notifications {
	if r.opt.Relist == 0 || r.dryRun { // a check must test the permission to list
		return nil
	}
	near := r.store.ArchivedNear(ctx, manifest, src)
	n := &connectors.Notifications{ArchivedNear: func(id connectors.SplitID) iter.Seq2[connectors.Split, error] {
		return splitsOf(near(string(id)))
	}}
	if at := time.UnixMicro(src.ListedUs); src.ListedUs != 0 && r.opt.Clock.Now().Sub(at).Abs() < r.opt.Relist {
		n.Listed = at
	}
	if inbox := connectors.InboxFrom(ctx); inbox != nil && starting {
		n.Objects = inbox.Objects
	}
	return n
}

// discover updates a resumed manifest with the splits that appeared while the job was stopped.
// Sources without discovery use the result of Describe.
func (r *jobProcess) discover(ctx context.Context, manifest *pb.Manifest, described map[string]sourceInfo) error {
	if checkpoint.Closing(manifest) { // the final watermark has already been emitted
		if r.moreInput = r.hasMore(manifest, described); r.moreInput {
			r.opt.Notice("There is new input. It will be read after the results of the earlier input are published.")
		}
		r.updateUnfinished(manifest, described)
		return nil
	}
	for _, src := range manifest.Sources {
		src.Live = r.live(src.Name)
		l := r.listingOf(manifest, src)
		l.Now = storedSplits(described[src.Name].splits)
		if r.discoverer(src.Name) != nil {
			// Only Describe checks the fixed part of a hybrid source, such as files that precede a
			// topic.
			if l.Now = withSuccessors(src.Splits, l.Now); l.Now != nil {
				r.applyListing(manifest, src, l)
			}
			var err error
			l, err = r.list(ctx, manifest, src.Name, true)
			if err == nil && r.abandonReplaced(manifest, src, l, described[src.Name]) {
				l, err = r.list(ctx, manifest, src.Name, true)
			}
			if err != nil && r.opt.UntilIdle {
				return fmt.Errorf("discover the splits of source %q: %w", src.Name, err)
			} else if err != nil { // do not fail the takeover; the coordinator retries
				r.opt.Notice(fmt.Sprintf("Split discovery for source %q failed and will be retried: %v", src.Name, err))
				continue
			}
			// The coordinator also archives splits, but a short run ends before its first
			// discovery.
			if checkpoint.ArchiveDue(manifest, l) && !r.dryRun {
				number := max(manifest.Epoch+1, manifest.Floor)
				if l.Archive, err = r.store.WriteArchive(ctx, manifest, l, number); err != nil {
					return err
				}
				r.mustCommit = true
			}
		}
		r.applyListing(manifest, src, l)
	}
	return nil
}

// abandonReplaced removes the unfinished splits that a replaced input no longer has, if the source may lose
// rows, and reports whether there were any. The coordinator would wait for them to come back, and their
// readers would fail first.
func (r *jobProcess) abandonReplaced(manifest *pb.Manifest, src *pb.Source, l checkpoint.Listing,
	info sourceInfo) bool {
	if !r.plan.Node(src.Name).Source.SkipLost {
		return false
	}
	l.Known, l.Starting = checkpoint.CopySplits(src), true
	missing := checkpoint.WouldDiscover(manifest, src, l).Missing
	// The identity lacks a topic that a pattern has matched since the last start, but its splits have versions.
	hasNewVersion := func(old *pb.Split) bool {
		return slices.ContainsFunc(l.Now, func(s *pb.Split) bool { return s.Id == old.Id })
	}
	if !isReplaced(info.recorded.Compare(info.found, nil)) && !slices.ContainsFunc(missing, hasNewVersion) {
		return false
	}
	for _, s := range missing {
		checkpoint.Abandon(manifest, src.Name, s.Id)
		r.opt.Log.Warn("the input of a split has been replaced, so its unread rows are lost", "source", src.Name,
			"split", s.Id)
		r.mustCommit = true
	}
	return len(missing) > 0
}

// updateUnfinished refreshes the sources that a closing job has yet to finish. If a file was
// repaired, the job could never finish reading its old version.
func (r *jobProcess) updateUnfinished(manifest *pb.Manifest, described map[string]sourceInfo) {
	for _, src := range manifest.Sources {
		if r.discoverer(src.Name) == nil && slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return !s.Ended }) {
			l := r.listingOf(manifest, src)
			l.Now = storedSplits(described[src.Name].splits)
			r.applyListing(manifest, src, l)
		}
	}
}

// applyListing applies a listing to this process's first manifest. Missing splits are left to the
// coordinator.
func (r *jobProcess) applyListing(manifest *pb.Manifest, src *pb.Source, l checkpoint.Listing) {
	l.Known, l.Starting = checkpoint.CopySplits(src), true
	relisted := l.ListedUs != src.ListedUs
	found := checkpoint.Discovered(manifest, l, func() uint32 { return checkpoint.GroupsIn(manifest, 0)[0] })
	// An invocation with nothing to read takes no checkpoint. With notifications, the next one
	// would not make this discovery again.
	reads := slices.ContainsFunc(found.Added, func(s *pb.Split) bool { return !s.Ended })
	foundNothingToRead := src.ListedUs != 0 && found.Changed && !reads
	r.mustCommit = r.mustCommit || relisted || foundNothingToRead
	for _, w := range found.Warnings {
		r.opt.Log.Warn(w, "source", src.Name)
	}
}

// withSuccessors returns known with each replaced split swapped for its successor in described. It
// returns nil if no split was replaced.
func withSuccessors(known, described []*pb.Split) []*pb.Split {
	next := checkpoint.Successors(described)
	if len(next) == 0 {
		return nil
	}
	return slices.Concat(
		slices.DeleteFunc(slices.Clone(known), func(s *pb.Split) bool { return next[s.Id] != "" }),
		slices.DeleteFunc(described, func(s *pb.Split) bool { return s.Replaces == "" && next[s.Id] == "" }))
}

func (r *jobProcess) archivedSplits(ctx context.Context, manifest *pb.Manifest,
	src *pb.Source) iter.Seq2[connectors.Split, error] {
	if r.store == nil {
		return func(func(connectors.Split, error) bool) {}
	}
	return splitsOf(r.store.Archived(ctx, manifest, src))
}

func splitsOf(stored iter.Seq2[*pb.Split, error]) iter.Seq2[connectors.Split, error] {
	return func(yield func(connectors.Split, error) bool) {
		for s, err := range stored {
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

// splitOf converts a split from its manifest form to its connector form.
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

// storedSplits converts unread splits to their manifest form.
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
