package health

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord"
)

// progress derives from a series of statuses how complete the committed views are. All of its times
// are zero while they are unknown.
type progress struct {
	complete time.Time // the views reflect all input that was available then

	polled  time.Time
	splits  map[splitID]time.Time // of each unfinished split: it has been read up to that time
	waiting []reading             // ascending
}

type splitID struct{ source, id string }

// reading says that all input up to a time has been read, and which checkpoint will include it.
type reading struct {
	upTo       time.Time
	checkpoint uint64
}

func (p *progress) observe(s coord.Status, now time.Time) {
	p.committed(s.Manifest)
	if s.Moving { // nothing is measured, and the restart discards what has been read
		p.waiting = nil
		return
	}
	last := len(p.waiting) - 1
	switch upTo := p.readUpTo(s, now); {
	case upTo.IsZero():
		// A split has not caught up since this process started, and cannot tell how far it is behind.
	case !s.Uncommitted && s.Manifest.Transaction == nil:
		p.complete, p.waiting = upTo, nil
	case last >= 0 && p.waiting[last].checkpoint == s.NextCheckpoint:
		p.waiting[last].upTo = upTo
	default:
		p.waiting = append(p.waiting, reading{upTo, s.NextCheckpoint})
	}
}

// committed applies the readings that the views of a manifest include.
func (p *progress) committed(manifest *pb.Manifest) {
	for len(p.waiting) > 0 && p.waiting[0].checkpoint <= checkpoint.WholeEpoch(manifest) {
		p.complete, p.waiting = p.waiting[0].upTo, p.waiting[1:]
	}
}

// feedsOnlyBuilds reports whether no view that serves depends on a source. A captured table that
// only gains columns for a build has other readers.
func feedsOnlyBuilds(manifest *pb.Manifest, source string) bool {
	if !slices.Contains(manifest.GetBuild().GetSources(), source) {
		return false
	}
	return checkpoint.SourceOf(manifest, source).GetChangeLog() == "" || slices.Contains(manifest.Copying, source)
}

// readUpTo returns the time up to which all input has been read.
func (p *progress) readUpTo(s coord.Status, now time.Time) time.Time {
	measured := now
	for _, w := range s.Workers {
		if at := now.Add(-w.LoadAge); at.Before(measured) {
			measured = at
		}
	}
	all, splits := measured, map[splitID]time.Time{}
	for _, x := range s.Splits {
		if x.Ended || feedsOnlyBuilds(s.Manifest, x.Source) {
			continue
		}
		id := splitID{x.Source, x.ID}
		// Files do not know how long their rows have waited, and nor does a reader during an outage.
		// Such a split stays where it was.
		upTo, seen := p.splits[id]
		switch {
		case x.Lag >= 0:
			upTo = measured.Add(-x.Lag)
		case x.LagRows == 0:
			upTo = measured
		case !seen:
			upTo = p.polled // it has appeared since
		}
		splits[id] = upTo
		if upTo.Before(all) {
			all = upTo
		}
	}
	for _, o := range s.Unlisted { // splits may have appeared since
		if since := now.Add(-o.Lasts); since.Before(all) {
			all = since
		}
	}
	p.polled, p.splits = now, splits
	return all
}
