package timers

import "github.com/sabot-stream/sabot/internal/base"

// Split is the part of a split's state that determines the watermark of its source.
type Split struct {
	Watermark base.Time
	Ended     bool
	Bounded   bool // it cannot have successors, unlike a shard
	Settled   bool // its successors have been discovered
}

// Open reports whether more rows may come from the split or from undiscovered successors. An ended
// shard of a live source stays open until its successors are known, so that their rows are not
// late.
func (s Split) Open(live bool) bool { return !s.Ended || (live && !s.Bounded && !s.Settled) }

// Source summarizes the splits of a source that one observer knows: a lane, or a checkpoint.
type Source struct {
	// Version identifies the list of splits from which the observer's splits were taken.
	Version uint64

	live    bool
	open    bool      // some split is open
	lowest  base.Time // of the open splits; EndOfTime if there is none
	highest base.Time // of all splits, and of the source so far
}

// Fields returns the contents of the summary, to send it to another process.
func (s Source) Fields() (live, open bool, lowest, highest base.Time) {
	return s.live, s.open, s.lowest, s.highest
}

// SourceOf is the inverse of Fields.
func SourceOf(version uint64, live, open bool, lowest, highest base.Time) Source {
	return Source{version, live, open, lowest, highest}
}

// NewSource returns a summary without splits. A live source may get more splits, so it never ends.
// Reached is the highest watermark that the source has had, or base.NoTime.
func NewSource(live bool, reached base.Time) Source {
	return Source{live: live, lowest: base.EndOfTime, highest: reached}
}

// Add adds a split to the summary.
func (s *Source) Add(split Split) {
	s.highest = max(s.highest, split.Watermark)
	if !split.Open(s.live) {
		return
	}
	s.open, s.lowest = true, min(s.lowest, split.Watermark)
}

// AddUnlisted adds the splits that a truncated listing has left out. They will start at the given
// watermark.
func (s *Source) AddUnlisted(watermark base.Time) { s.Add(Split{Watermark: watermark}) }

// Open reports whether some split is open.
func (s Source) Open() bool { return s.open }

// Active reports whether some split is open, and has not reached the end of time.
func (s Source) Active() bool { return s.lowest != base.EndOfTime }

// Highest returns the highest watermark that any split or the source has reached.
func (s Source) Highest() base.Time { return s.highest }

// Watermark returns the watermark of the source. A lane passes the summaries of all lanes as peers.
// A checkpoint knows every split, so it passes none. The first matching rule applies:
//
//  1. If the observer has active splits, the result is their lowest watermark.
//  2. If it has no open split and cannot get one, the result is base.EndOfTime.
//  3. If a peer has another Version, the result is base.NoTime: some split may be missing from all
//     summaries, and advancing would make its rows late.
//  4. If peers have active splits, the result is their lowest watermark.
//  5. Otherwise it is the highest watermark of all splits, so that the result does not depend on
//     the order in which they ended.
//
// The result may be lower than an earlier one. Callers keep the maximum.
func (s Source) Watermark(peers ...Source) base.Time {
	if s.Active() || (!s.open && !s.live) {
		return s.lowest
	}
	for _, peer := range peers {
		if peer.Version != s.Version {
			return base.NoTime
		}
		s.lowest, s.highest = min(s.lowest, peer.lowest), max(s.highest, peer.highest)
	}
	if s.Active() {
		return s.lowest
	}
	return s.highest
}

// At returns the summary of a producer whose watermark is known, such as a lane of a keyed stage.
func At(watermark base.Time) Source { return Source{open: true, lowest: watermark, highest: watermark} }

// EndedAt returns the summary of a producer whose input has ended. Its Highest is the latest event
// time of that input.
func EndedAt(latest base.Time) Source { return Source{lowest: base.EndOfTime, highest: latest} }

// Merge adds the splits of another observer, so that Watermark needs no peers. If the versions differ,
// some split may be missing from both summaries, and the watermark is base.NoTime.
func (s *Source) Merge(other Source) {
	s.live, s.open = s.live || other.live, s.open || other.open
	s.lowest, s.highest = min(s.lowest, other.lowest), max(s.highest, other.highest)
	if s.Version != other.Version {
		s.lowest = base.NoTime
	}
}
