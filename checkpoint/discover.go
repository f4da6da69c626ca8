package checkpoint

import (
	"maps"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Listing holds the splits that a source has at present.
type Listing struct {
	Source string
	// Now has id, version, size, After and, as Position, where reading begins.
	Now []*pb.Split
	// Known are the splits of the manifest that the source was shown.
	Known []*pb.Split
	// Archives means that the source leaves out the splits in its archive, so that it may have one.
	Archives bool
	// Gone has the ids in the source's archive whose splits no longer exist, ascending.
	Gone []string
	// Pinned has the ids of splits that must not move to the archive.
	Pinned map[string]bool
	// More means that further new splits exist. They are listed when most of these have been read.
	More      bool
	At        time.Time     // when the source was asked
	IdleAfter time.Duration // the source's idle timeout; 0: never
	// Archive takes the place of the source's archive; nil: the archive stays.
	Archive *NewArchive
	// Starting means that the job is starting, so that splits may be replaced before they have ended.
	Starting bool

	archive string       // key of the archive that the source was shown; empty: none
	shown   *splitCounts // of the source as it was shown; nil: unknown
}

// ListingOf returns the part of a listing that manifest determines: the splits and the archive that the
// source is shown.
func ListingOf(manifest *pb.Manifest, src *pb.Source) Listing {
	return Listing{Source: src.Name, Known: src.Splits, archive: archiveKey(manifest, src), shown: countsOf(src)}
}

// Found is the result of a discovery.
type Found struct {
	Changed bool        // the manifest differs from before
	Added   []*pb.Split // new splits, as they are in the manifest
	// Missing are splits that no longer exist although they have not been read to their end. They
	// stay in the manifest until the caller abandons them: their reader may have reached the end in a
	// snapshot that is not committed yet.
	Missing  []*pb.Split
	Warnings []string // of the new splits
}

// Discovered brings the splits of a source up to date in manifest, which is being prepared. It calls
// owner for the group of each new split.
//
// No group has to restart. The worker of a group finds a new split in the committed manifest; until
// then its reports may leave the split out. Its reports may also still contain a split that has
// left the manifest, because an ended split does not change any more.
func Discovered(manifest *pb.Manifest, l Listing, owner func() uint32) (f Found) {
	i := slices.IndexFunc(manifest.Sources, func(s *pb.Source) bool { return s.Name == l.Source })
	if i < 0 {
		return f
	}
	src := manifest.Sources[i]
	if l.stale(manifest, src) {
		return f
	}
	was, now, ended := byID(src.Splits), byID(l.Now), byID(l.Known)
	maps.DeleteFunc(ended, func(_ string, s *pb.Split) bool { return !s.Ended })
	// An ended split that could still have successors is dropped only if they are listed by now.
	past := func(s *pb.Split) bool { return s.Ended && (!hasSuccessors(s) || ended[s.Id] != nil) }
	gone := l.retire(manifest, src)
	for _, s := range src.Splits {
		n := now[s.Id]
		switch {
		case gone[s.Id]:
		case n != nil && n.Version == s.Version:
			if past(s) && hasSuccessors(s) && !s.Settled {
				s.Settled, f.Changed = true, true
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
	for _, n := range l.Now {
		if was[n.Id] != nil && !gone[n.Id] {
			continue
		}
		if len(f.Added) == 0 {
			src.Discoveries++
		}
		f.Added = append(f.Added, admit(src, n, owner))
		if n.Warning != "" {
			f.Warnings = append(f.Warnings, n.Warning)
		}
	}
	addWarnings(src, f.Warnings)
	f.Changed = f.Changed || len(f.Added) > 0
	for _, s := range f.Added {
		was[s.Id] = s
	}
	for _, s := range f.Added {
		inheritWatermark(s, was) // before its predecessors leave the manifest
	}
	// The splits that held event time back may have been settled just now, with no snapshot to follow.
	recordWatermark(src, f.Added...)
	src.Splits = slices.DeleteFunc(src.Splits, func(s *pb.Split) bool {
		if gone[s.Id] {
			retireCounts(manifest, src, s)
		}
		return gone[s.Id]
	})
	src.Splits = append(src.Splits, f.Added...)
	l.relink(src)
	f.Changed = l.applyArchive(manifest, src) || f.Changed
	f.Changed = l.noteFinished(src) || f.Changed
	raiseIdle(manifest)
	return f
}

// admit returns a listed split as the manifest stores it.
func admit(src *pb.Source, n *pb.Split, owner func() uint32) *pb.Split {
	s := &pb.Split{
		Id:           n.Id,
		Version:      n.Version,
		Bytes:        n.Bytes,
		Bounded:      n.Bounded,
		Position:     n.Position,
		After:        slices.Clone(n.After),
		Ended:        n.Ended,
		Problem:      n.Problem,
		Group:        owner(),
		Added:        src.Discoveries,
		WatermarkUs:  src.WatermarkUs,
		HasWatermark: src.HasWatermark,
	}
	if s.Ended && s.Problem == "" {
		s.Done = 1
	}
	if n.Replaces != "" { // a split and its successors count once
		src.PastSplits--
	}
	return s
}

// noteFinished records since when a source has had no open split, and whether it counts as idle. It reports whether
// that has changed.
func (l Listing) noteFinished(src *pb.Source) bool {
	since, idle := src.FinishedUs, false
	switch {
	case l.IdleAfter == 0 || slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return HoldsWatermark(src, s) }):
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

// retireCounts adds the counts of a split that leaves manifest to those of its source and group.
func retireCounts(manifest *pb.Manifest, src *pb.Source, s *pb.Split) {
	src.PastSplits++
	src.PastRows += s.Rows
	src.PastDead += s.Dead
	if g := GroupOf(manifest, s.Group); g != nil {
		g.PastRows += s.Rows
	}
}

// Abandon removes a split whose remaining rows no longer exist from manifest, which is being prepared.
// It returns the group of the split, which must restart. ok is false if there is no such split.
func Abandon(manifest *pb.Manifest, source, id string) (group uint32, ok bool) {
	for _, src := range manifest.Sources {
		if src.Name != source {
			continue
		}
		src.Splits = slices.DeleteFunc(src.Splits, func(s *pb.Split) bool {
			if s.Id != id {
				return false
			}
			group, ok = s.Group, true
			retireCounts(manifest, src, s)
			BumpGeneration(manifest, s.Group)
			return true
		})
		inheritWatermarks(src)
		recordWatermark(src)
	}
	return group, ok
}

// inheritWatermarks updates all splits of a source that wait for others.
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

// inheritWatermark updates a split that waits for its predecessors. It adopts their lowest watermark, so that
// it holds event time back no longer than they do, and begins where they end. A predecessor that has
// ended without rows, such as an empty file, has no watermark and does not count. Predecessors that
// have ended, or do not exist, are then removed from After.
func inheritWatermark(s *pb.Split, all map[string]*pb.Split) {
	watermark := base.EndOfTime
	s.After = slices.DeleteFunc(s.After, func(id string) bool {
		x := all[id]
		if x == nil || x.Ended && !x.HasWatermark {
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
