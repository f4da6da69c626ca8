package checkpoint

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// Listing is the result of enumerating a source's splits.
type Listing struct {
	Source string
	// Now lists the existing splits with id, version, size, After and start position.
	Now []*pb.Split
	// Known lists the manifest's splits as they were passed to the source.
	Known []*pb.Split
	// Archives is set if the source supports an archive and omits archived splits from Now.
	Archives bool
	// Gone lists the sorted ids of archived splits that no longer exist.
	Gone []string
	// Pinned has the ids of splits that must not move to the archive.
	Pinned map[string]bool
	// WholeOf is as in connectors.SourceCapabilities. It may be nil.
	WholeOf func(id string) string
	// More is set if the listing was truncated. The rest follows when half of it has been read.
	More bool
	// Unordered means that the splits may have rows of any event time, so those that a truncated listing
	// has left out hold the watermark.
	Unordered bool
	At        time.Time     // time of the listing
	IdleAfter time.Duration // the source's idle timeout; 0: never
	ByClock   time.Time     // the watermark of the source if it is idle; zero: it does not follow the clock
	ListedUs  int64         // the next value of pb.Source.ListedUs
	Snapshot  bool          // as in connectors.Discovery
	Unsettled []string      // likewise
	Deferred  []string      // likewise
	Round     uint64        // the listing began after this round had begun; see package coord
	Epoch     uint64        // of the manifest that has Known
	Building  bool          // readers see none of the source's results yet
	// TwinsDiffer is the next value of pb.Source.TwinsDiffer.
	TwinsDiffer bool
	// Archive replaces the source's archive if it is not nil.
	Archive *NewArchive
	// Starting is set during job startup, when unfinished splits may be replaced too.
	Starting bool

	front    base.Time // see Front; it counts only if hasFront is set
	hasFront bool
	archive  string       // key of the archive at the time of the listing; empty: none
	shown    *splitCounts // at the time of the listing; nil: unknown
}

// ListingOf starts a listing from a source's committed splits and archive.
func ListingOf(manifest *pb.Manifest, src *pb.Source) Listing {
	return Listing{
		Source:   src.Name,
		Known:    src.Splits,
		Epoch:    manifest.Epoch,
		ListedUs: src.ListedUs,
		Building: slices.Contains(manifest.GetBuild().GetSources(), src.Name),
		front:    Front(manifest, src),
		hasFront: src.Component != "",
		archive:  archiveKey(manifest, src),
		shown:    countsOf(src),
	}
}

// Found is the result of a discovery.
type Found struct {
	Changed bool        // the manifest differs from before
	Added   []*pb.Split // new splits, as they are in the manifest
	// Missing lists unfinished splits that no longer exist. They stay until the caller abandons
	// them, because an uncommitted snapshot may have finished them.
	Missing  []*pb.Split
	Warnings []string // of the new splits
}

// Discovered applies a listing to the next manifest, calling owner to choose the group of each new
// split. Workers pick up new splits from the committed manifest without a restart.
func Discovered(manifest *pb.Manifest, l Listing, owner func() uint32) (f Found) {
	src := SourceOf(manifest, l.Source)
	if src == nil || l.Stale(manifest) {
		return f
	}
	was, now, ended := byID(src.Splits), byID(l.Now), byID(l.Known)
	maps.DeleteFunc(ended, func(_ string, s *pb.Split) bool { return !s.Ended })
	// An ended split that could still have successors is dropped only if they are listed by now.
	past := func(s *pb.Split) bool { return s.Ended && (!hasSuccessors(s) || ended[s.Id] != nil) }
	// Classify the known splits as replaced, unchanged, finished and deleted, or missing.
	awaited := firstAwaited(src)
	gone := l.retire(manifest, src)
	for _, s := range src.Splits {
		n := now[s.Id]
		switch {
		case gone[s.Id]:
		case n != nil && n.Version == s.Version:
			if past(s) && hasSuccessors(s) && !s.Settled {
				f.Changed = l.settle(s) || f.Changed
			}
		case past(s):
			gone[s.Id], s.Settled, f.Changed = true, true, true
		case !s.Ended:
			f.Missing = append(f.Missing, s)
		}
	}
	if src.Sequential {
		group := sequentialOwner(src, owner)
		owner = func() uint32 { return group }
	}
	for _, s := range src.Splits {
		if gone[s.Id] {
			src.Ahead = StoredPending(PendingOf(src.Ahead).With(PendingOf(s.Ahead)))
		}
	}
	recordStray(src)
	// Add new splits. A new version of a split waits until the old version is gone.
	start := l.startingWatermark(src, awaited)
	for _, n := range l.Now {
		if was[n.Id] != nil && !gone[n.Id] {
			continue
		}
		if len(f.Added) == 0 {
			src.Discoveries++
		}
		f.Added = append(f.Added, admit(src, n, start, owner))
		if old := was[n.Id]; old != nil && isSetAside(old) && old.Version == n.Version {
			l.continueTrail(old, f.Added[len(f.Added)-1])
		}
		if n.FollowsGap {
			src.Gaps++
		}
		if n.Warning != "" {
			f.Warnings = append(f.Warnings, n.Warning)
		}
	}
	joinTwins(manifest, src, f.Added)
	addWarnings(src, f.Warnings)
	f.Changed = f.Changed || len(f.Added) > 0
	for _, s := range f.Added {
		was[s.Id] = s
	}
	for _, s := range f.Added {
		inheritWatermark(s, was) // before its predecessors leave the manifest
	}
	truncated := l.More && l.Unordered
	f.Changed = f.Changed || src.Truncated != truncated
	src.Truncated = truncated
	// Settling a split can unblock the watermark, and no snapshot may follow to record that.
	recordWatermark(src, f.Added...)
	src.PastSplits -= l.mergedParts(src, f.Added)
	src.Splits = slices.DeleteFunc(src.Splits, func(s *pb.Split) bool {
		if gone[s.Id] {
			retireCounts(manifest, src, s)
		}
		return gone[s.Id]
	})
	src.Splits = append(src.Splits, f.Added...)
	l.relink(src)
	NumberSplits(src)
	f.Changed = l.applyArchive(manifest, src) || f.Changed
	f.Changed = l.noteFinished(src) || f.Changed || src.ListedUs != l.ListedUs
	f.Changed = l.followClock(src) || f.Changed
	f.Changed = l.followOthers(src, len(f.Added) > 0) || f.Changed
	f.Changed = f.Changed || src.TwinsDiffer != l.TwinsDiffer
	src.ListedUs, src.TwinsDiffer = l.ListedUs, l.TwinsDiffer
	return f
}

// WouldDiscover returns the result of Discovered for one source, but leaves the manifest unchanged.
func WouldDiscover(manifest *pb.Manifest, src *pb.Source, l Listing) Found {
	trial := &pb.Manifest{Sources: []*pb.Source{proto.CloneOf(src)}, Objects: slices.Clip(manifest.Objects)}
	return Discovered(trial, l, func() uint32 { return 0 })
}

// NumberSplits gives an ordinal to each split that has none.
func NumberSplits(src *pb.Source) {
	for _, s := range src.Splits {
		if s.Ordinal == 0 {
			src.LastOrdinal++
			s.Ordinal = src.LastOrdinal
		}
	}
}

// startingWatermark returns the watermark of the splits that the listing adds.
//
// A file holds that watermark until it has been read. If it were always the source's watermark, that
// would never rise in a folder whose files keep arriving while others are being read. So new files
// start after those of the earlier listings that have been read completely, as they would have in a
// faster job. This does not apply to a backlog that a start has found, or that spans several listings.
func (l Listing) startingWatermark(src *pb.Source, firstOpen uint64) base.Time {
	watermark := WatermarkOf(src)
	if !l.Archives || l.Starting || src.Truncated {
		return watermark
	}
	for _, s := range src.Splits {
		if s.Added < firstOpen {
			watermark = max(watermark, WatermarkOf(s))
		}
	}
	return watermark
}

// firstAwaited returns the first discovery of which some split may have further rows.
func firstAwaited(src *pb.Source) uint64 {
	first := src.Discoveries + 1
	for _, s := range src.Splits {
		if !s.Ended || s.Interrupted || (isSetAside(s) && !s.Settled) {
			first = min(first, s.Added)
		}
	}
	return first
}

// settle lets the watermark pass an ended split that has no successor, and reports whether that needs a commit.
//
// A split that is set aside first waits as long as a silent one. Its writer may only have to finish a line, or its
// owner to correct it.
func (l Listing) settle(s *pb.Split) bool {
	if !isSetAside(s) || l.IdleAfter == 0 {
		s.Settled = true
		return true
	}
	trail, now := TrailOf(s.Trail), base.TimeOf(l.At)
	if len(trail.Marks) == 0 {
		trail = timers.Trail{}
		hasBegun := trail.Note(now, l.IdleAfter, WatermarkOf(s), l.front)
		s.Trail = StoredTrail(trail)
		return hasBegun
	}
	s.Settled = trail.Poll(now, l.IdleAfter, l.Starting) != base.NoTime
	s.Trail = StoredTrail(trail)
	return s.Settled || l.Starting
}

// continueTrail lets the retry of a split that is set aside follow the other splits. Each start retries it, so
// short runs would otherwise wait for it forever.
func (l Listing) continueTrail(old, retry *pb.Split) {
	trail, now := TrailOf(old.Trail), base.TimeOf(l.At)
	watermark := max(WatermarkOf(retry), trail.Poll(now, l.IdleAfter, l.Starting))
	trail.Note(now, l.IdleAfter, watermark, l.front)
	retry.WatermarkUs, retry.HasWatermark = StoredWatermark(watermark)
	retry.Trail = StoredTrail(trail)
}

// admit returns a listed split as the manifest stores it.
func admit(src *pb.Source, n *pb.Split, watermark base.Time, owner func() uint32) *pb.Split {
	s := &pb.Split{
		Id:       n.Id,
		Version:  n.Version,
		Bytes:    n.Bytes,
		Bounded:  n.Bounded,
		Position: n.Position,
		Ended:    n.Ended,
		Problem:  n.Problem,
		Group:    owner(),
		Added:    src.Discoveries,
	}
	if !src.Sequential { // see SetSequential
		s.After = slices.Clone(n.After)
	}
	s.WatermarkUs, s.HasWatermark = StoredWatermark(watermark)
	s.Ahead, src.Ahead = src.Ahead, nil
	s.StrayUs = src.StrayUs
	if s.Ended && s.Problem == "" {
		s.Done = 1
	}
	s.Settled = s.Ended && s.Problem != "" // No lane has waited for it.
	if n.Replaces != "" {                  // a split and its successors count once
		src.PastSplits--
	}
	return s
}

// recordStray keeps the stray time of the splits that have ended last. Only a row of a later file can confirm it.
func recordStray(src *pb.Source) {
	var latest *pb.Split
	for _, s := range src.Splits {
		if s.Ended && (latest == nil || s.Added > latest.Added || (s.Added == latest.Added && s.StrayUs != nil)) {
			latest = s
		}
	}
	if latest != nil {
		src.StrayUs = latest.StrayUs
	}
}

func hasOpenSplit(src *pb.Source) bool {
	return slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return HoldsWatermark(src, s) })
}

// followOthers lets a source without open splits follow the other sources of its component, and reports
// whether that needs a commit. Open splits follow in their lanes, which know whether they are still empty.
func (l Listing) followOthers(src *pb.Source, hasNewSplits bool) bool {
	if !l.hasFront || hasNewSplits || l.More || len(l.Unsettled) > 0 || hasOpenSplit(src) {
		hadTrail := src.Trail != nil
		src.Trail = nil
		return hadTrail
	}
	trail, now := TrailOf(src.Trail), base.TimeOf(l.At)
	waited, before := trail.Waited, WatermarkOf(src)
	watermark := max(before, trail.Poll(now, l.IdleAfter, l.Starting))
	hasNewMark := trail.Note(now, l.IdleAfter, watermark, l.front)
	src.WatermarkUs, src.HasWatermark = StoredWatermark(watermark)
	src.Trail = StoredTrail(trail)
	// Within a process, a later listing finds the time that has passed without this commit.
	return watermark > before || hasNewMark || (l.Starting && trail.Waited > waited)
}

// noteFinished runs the idle timeout of a source that follows the clock, and has no open splits. It reports any
// change.
func (l Listing) noteFinished(src *pb.Source) bool {
	since, idle := src.FinishedUs, false
	switch {
	case l.ByClock.IsZero() || hasOpenSplit(src):
		since = 0
	case since == 0:
		since = l.At.UnixMicro()
	default:
		idle = l.At.UnixMicro()-since >= l.IdleAfter.Microseconds()
	}
	changed := since != src.FinishedUs || idle != src.Idle
	src.FinishedUs, src.Idle = since, idle
	return changed
}

// followClock advances the watermark of an idle source without open splits, and reports whether it
// has. Open splits follow the clock in their lanes, which know whether they are still empty.
func (l Listing) followClock(src *pb.Source) bool {
	hasUnlisted := l.More || len(l.Unsettled) > 0
	if !src.Idle || hasUnlisted || l.ByClock.IsZero() || l.ByClock.UnixMicro() <= int64(WatermarkOf(src)) {
		return false
	}
	src.WatermarkUs, src.HasWatermark = l.ByClock.UnixMicro(), true
	return true
}

// Discoveries returns how often splits have been added to the sources of a manifest.
func Discoveries(manifest *pb.Manifest) (n uint64) {
	for _, src := range manifest.GetSources() {
		n += src.Discoveries
	}
	return n
}

func byID(splits []*pb.Split) map[string]*pb.Split {
	m := make(map[string]*pb.Split, len(splits))
	for _, s := range splits {
		m[s.Id] = s
	}
	return m
}

// retireCounts moves the counters of a removed split to its source and group.
func retireCounts(manifest *pb.Manifest, src *pb.Source, s *pb.Split) {
	src.PastSplits++
	src.PastRows += s.Rows
	src.PastDead += s.Dead
	if g := GroupOf(manifest, s.Group); g != nil {
		g.PastRows += s.Rows
	}
}

// Abandon removes a lost split from the next manifest and bumps the generation, because a group
// still reads it. It reports whether there is such a split.
func Abandon(manifest *pb.Manifest, source, id string) (ok bool) {
	for _, src := range manifest.Sources {
		if src.Name != source {
			continue
		}
		src.Splits = slices.DeleteFunc(src.Splits, func(s *pb.Split) bool {
			if s.Id != id {
				return false
			}
			ok = true
			src.Gaps++
			retireCounts(manifest, src, s)
			BumpGeneration(manifest)
			return true
		})
		inheritWatermarks(src)
		recordWatermark(src)
	}
	return ok
}

func inheritWatermarks(src *pb.Source) {
	var all map[string]*pb.Split
	for _, s := range src.Splits {
		if len(s.After) > 0 {
			if all == nil {
				all = byID(src.Splits)
			}
			inheritWatermark(s, all)
		}
	}
}

// inheritWatermark raises a waiting split's watermark to the minimum of its predecessors, so that
// it does not stall event time, and removes finished predecessors from After. A predecessor that
// ended without a watermark, such as an empty file, is ignored. If a predecessor has ended among
// unordered rows, these continue in the split, so the watermark that it inherits is deferred.
func inheritWatermark(s *pb.Split, all map[string]*pb.Split) {
	watermark := base.EndOfTime
	s.After = slices.DeleteFunc(s.After, func(id string) bool {
		x := all[id]
		if x == nil || (x.Ended && !x.HasWatermark) {
			return true
		}
		if x.Ended && x.DeferredUs != nil { // a shard that was closed before the job had caught up
			if s.DeferredUs == nil || *x.DeferredUs > *s.DeferredUs {
				s.DeferredUs = new(*x.DeferredUs)
			}
			return true
		}
		if !x.HasWatermark {
			watermark = base.NoTime
		}
		watermark = min(watermark, base.Time(x.WatermarkUs))
		return x.Ended
	})
	if watermark == base.EndOfTime || watermark == base.NoTime {
		return
	}
	if !s.HasWatermark || watermark > base.Time(s.WatermarkUs) {
		s.WatermarkUs, s.HasWatermark = int64(watermark), true
	}
}
