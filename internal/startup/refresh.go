package startup

import (
	"context"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// refresher updates a resumed manifest with the splits that appeared while the job was stopped.
type refresher struct {
	Lister
	basis
	manifest *pb.Manifest

	mustCommit, moreInput bool     // as in Start
	missingIn             []string // likewise
}

// refresh lists the sources. Those without discovery use the result of Describe.
func (r *refresher) refresh(ctx context.Context) error {
	manifest := r.manifest
	if checkpoint.Closing(manifest) { // the final watermark has already been emitted
		if r.moreInput = r.hasMore(manifest); r.moreInput {
			r.Env.Notice("There is new input. It will be read after the results of the earlier input are published.")
		}
		r.updateUnfinished()
		return nil
	}
	for _, src := range manifest.Sources {
		src.Live = r.intent.live(r.Plan.Node(src.Name))
	}
	all := checkpoint.Twins(manifest)
	for _, twins := range all {
		if r.input.discovers(twins[0]) {
			r.applySuccessors(twins)
		}
	}
	// The listings only read the manifest, so they can run together, as they do while the job runs.
	listings, errs := make([][]checkpoint.Listing, len(all)), make([]error, len(all))
	forEach(len(all), func(i int) {
		if r.input.discovers(all[i][0]) {
			listings[i], errs[i] = r.listTwins(ctx, manifest, all[i], true)
		}
	})
	for i, twins := range all {
		var err error
		if r.input.discovers(twins[0]) {
			err = r.applyDiscovered(ctx, twins, listings[i], errs[i])
		} else {
			err = r.applyDescribed(twins)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// applyDescribed updates a source without discovery, and its twins. No later listing would bring them level, so
// the start fails if a split has grown between their descriptions.
func (r *refresher) applyDescribed(twins []string) error {
	round := make([]checkpoint.Listing, len(twins))
	for i, name := range twins {
		round[i] = r.listingOf(r.manifest, checkpoint.SourceOf(r.manifest, name))
		round[i].Now = storedSplits(r.input.source(name).Splits)
	}
	if id := checkpoint.GrownSplit(round, connectors.OfSource(r.Plan.Node(twins[0]).Impl).Extends); id != "" {
		return base.WithKind(base.Retry, fmt.Errorf("%s has grown while the job was starting, so its views would "+
			"differ: start the job again", id))
	}
	for _, l := range round {
		r.applyListing(checkpoint.SourceOf(r.manifest, l.Source), l)
	}
	return nil
}

// applySuccessors updates the fixed part of a hybrid source, such as files that precede a topic.
// Only Describe checks it.
func (r *refresher) applySuccessors(twins []string) {
	manifest := r.manifest
	for _, name := range twins {
		src := checkpoint.SourceOf(manifest, name)
		l := r.listingOf(manifest, src)
		l.More = src.Truncated // only a discovery can tell
		if l.Now = withSuccessors(src.Splits, storedSplits(r.input.source(name).Splits)); l.Now != nil {
			r.applyListing(src, l)
		}
	}
}

// applyDiscovered updates a source with discovery, and its twins, with the results of listTwins.
func (r *refresher) applyDiscovered(ctx context.Context, twins []string, listings []checkpoint.Listing,
	err error) error {
	manifest := r.manifest
	abandoned := false
	for _, l := range listings {
		abandoned = r.abandonReplaced(checkpoint.SourceOf(manifest, l.Source), l) || abandoned
	}
	if abandoned {
		listings, err = r.listTwins(ctx, manifest, twins, true)
	}
	table := r.Plan.TableReadBy(twins[0])
	if err != nil && r.intent.UntilIdle {
		return fmt.Errorf("list the input of %q: %w", table, err)
	} else if err != nil { // do not fail the takeover; the coordinator retries
		r.Env.Notice(fmt.Sprintf("Split discovery for source %q failed and will be retried: %v", table, err))
		for _, name := range twins { // each may have been described at another time
			checkpoint.SourceOf(manifest, name).TwinsDiffer = len(twins) > 1
		}
		return nil
	}
	for _, l := range listings {
		// The coordinator also archives splits, but a short run ends before its first discovery.
		if checkpoint.ArchiveDue(manifest, l) && !r.Env.DryRun {
			number := max(manifest.Epoch+1, manifest.Floor)
			if l.Archive, err = r.Env.Store.WriteArchive(ctx, manifest, l, number); err != nil {
				return err
			}
			r.mustCommit = true
		}
		r.applyListing(checkpoint.SourceOf(manifest, l.Source), l)
	}
	return nil
}

// abandonReplaced removes the unfinished splits that a replaced input no longer has, if the source may lose
// rows, and reports whether there were any. The coordinator would wait for them to come back, and their
// readers would fail first.
func (r *refresher) abandonReplaced(src *pb.Source, l checkpoint.Listing) bool {
	manifest, info := r.manifest, r.input.source(src.Name)
	if !r.Plan.Node(src.Name).Source.SkipLost {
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
		r.Env.Log.Warn("the input of a split has been replaced, so its unread rows are lost",
			"source", checkpoint.LabelOf(manifest, src.Name), "split", s.Id)
		r.mustCommit = true
	}
	return len(missing) > 0
}

// updateUnfinished refreshes the sources that a closing job has yet to finish. If a file was
// repaired, the job could never finish reading its old version.
func (r *refresher) updateUnfinished() {
	for _, src := range r.manifest.Sources {
		if !r.input.discovers(src.Name) && slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return !s.Ended }) {
			l := r.listingOf(r.manifest, src)
			l.Now = storedSplits(r.input.source(src.Name).Splits)
			r.applyListing(src, l)
		}
	}
}

// applyListing applies a listing to this process's first manifest. Missing splits are left to the
// coordinator.
func (r *refresher) applyListing(src *pb.Source, l checkpoint.Listing) {
	manifest := r.manifest
	l.Known, l.Starting = checkpoint.CopySplits(src), true
	relisted := l.ListedUs != src.ListedUs
	found := checkpoint.Discovered(manifest, l, func() uint32 { return checkpoint.GroupsIn(manifest, 0)[0] })
	if len(found.Missing) > 0 {
		r.missingIn = append(r.missingIn, src.Name)
	}
	// An invocation with nothing to read takes no checkpoint. With notifications, the next one
	// would not make this discovery again.
	reads := slices.ContainsFunc(found.Added, func(s *pb.Split) bool { return !s.Ended })
	foundNothingToRead := src.ListedUs != 0 && found.Changed && !reads
	r.mustCommit = r.mustCommit || relisted || foundNothingToRead
	for _, w := range found.Warnings {
		r.Env.Log.Warn(w, "source", checkpoint.LabelOf(manifest, src.Name))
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
