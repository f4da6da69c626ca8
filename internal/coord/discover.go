package coord

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// Requests takes the place of a source in the Discovery that looks for new requests.
const Requests = "(requests)"

// Discovery finds the splits of a live source, or of twin sources.
type Discovery struct {
	Sources []string
	Every   time.Duration
	// SkipLost abandons splits that no longer exist, even if they have not been read to their end.
	SkipLost bool
	// HasMissing means that the start could not find an unfinished split, so a listing is urgent.
	HasMissing bool
	// OnlyEdits means that the discovery finds no input, so a sync waits for it only after an edit.
	OnlyEdits bool
	// IsCurrent is a cheap check that may be nil. If it returns true, a sync without an edit needs no listing.
	IsCurrent func(ctx context.Context) bool
	// HasSameDefaults is like IsCurrent, for SyncRequest.Defaults. It is nil if the source has no defaults.
	HasSameDefaults func(ctx context.Context) bool
	// List enumerates the existing splits of each source. It must not modify the committed manifest. For a
	// mirror, it returns no listing, and connectors.ErrReplan if the tables have changed. For exhaustive,
	// see connectors.DiscoverRequest.
	List func(ctx context.Context, manifest *pb.Manifest, exhaustive bool) ([]checkpoint.Listing, error)
}

const (
	// defaultEvery is the interval between discoveries if the source sets none.
	defaultEvery = 30 * time.Second
	// missingTimeout is the grace period before an unfinished, missing split counts as lost. An
	// uncommitted checkpoint may have finished it.
	missingTimeout = 5 * time.Second
	// checkTimeout is how long the checks of a Discovery may take before a listing replaces them.
	checkTimeout = 2 * time.Second
	// Backoff range after a failed discovery.
	firstRelist = time.Second
	lastRelist  = 30 * time.Second
)

// discover polls a source for splits until ctx ends. It waits first, because startup has just
// listed them. It also lists them at once for each round that it receives.
func (d *Driver) discover(ctx context.Context, x Discovery, rounds <-chan uint64, found chan<- []checkpoint.Listing) {
	x.Every = cmp.Or(x.Every, defaultEvery)
	wait, failing := x.Every, time.Duration(0)
	if checkpoint.SourceOf(d.Manifest(), x.Sources[0]).GetTwinsDiffer() { // their views wait for a listing
		wait = min(wait, firstRelist)
	}
	if x.HasMissing {
		wait = min(wait, firstRelist)
	}
	more := map[string]int{}
	var fatalSince time.Time
	var asked uint64    // the round that waits for a listing; 0: none
	var answered uint64 // the latest round that has got one, or has needed none
	for {
		due := d.opt.Clock.Now().Add(wait)
		round, settled, ok := d.untilListing(ctx, x.Sources, wait, more, rounds)
		if !ok {
			return
		}
		asked = max(asked, round)
		manifest := d.Manifest()
		if x.Sources[0] != Requests && checkpoint.SourceOf(manifest, x.Sources[0]) == nil {
			return
		}
		if asked != 0 && failing == 0 && d.opt.Clock.Now().Before(due) && d.skipListing(ctx, x, asked, answered) {
			answered, asked = asked, 0
			wait = due.Sub(d.opt.Clock.Now()) // Frequent syncs must not postpone the next listing.
			continue
		}
		listings, err := d.listOnce(ctx, x, manifest, asked != 0)
		if errors.Is(err, connectors.ErrReplan) {
			replan := (*Machine).RequestReplan
			if x.Sources[0] == Requests {
				replan = (*Machine).RequestEdit
			}
			_ = d.Do(ctx, replan) // fails only if the machine has ended
			return
		}
		if settled != nil {
			close(settled)
		}
		if d.giveUp(ctx, x.Sources[0], err, &fatalSince) {
			return
		}
		// The known splits remain readable, so a failed listing only delays new splits.
		if err != nil {
			if ctx.Err() != nil {
				return
			}
			failing = min(max(firstRelist, 2*failing), lastRelist)
			d.opt.Log.Warn("split discovery failed, retrying",
				"source", x.Sources[0], "wait", failing, "error", err)
			wait = failing
			continue
		}
		wait, failing = x.Every, 0
		round, asked = asked, 0
		answered = max(answered, round)
		if len(listings) == 0 {
			// fails only if the machine has ended
			_ = d.Do(ctx, func(m *Machine, now time.Time) { m.Checked(ListRequest{x.Sources[0], round}, now) })
			continue
		}
		clear(more)
		for i := range listings {
			l := &listings[i]
			l.Round = round
			// The listing was truncated. List again when half of it is read, before the lanes run dry.
			if l.More {
				more[l.Source] = len(l.Now) / 2
			}
			// A missing split counts as lost only after a second listing. Until then its reader
			// reports an outage, which would end a short run.
			if wait > missingTimeout && lacksSplit(manifest, *l) {
				wait = missingTimeout
			}
			// Upload here, because the machine does no I/O and may only commit an archive that exists.
			if checkpoint.ArchiveDue(manifest, *l) {
				if l.Archive = d.archive(ctx, manifest, *l); l.Archive == nil {
					l.Gone = nil // may be too many for the manifest; the next poll finds them again
				}
			}
		}
		select {
		case found <- listings:
		case <-ctx.Done():
			return
		}
	}
}

// skipListing ends a round's wait for a discovery if its checks permit, and reports whether it has. answered is
// the latest round that the discovery has served.
func (d *Driver) skipListing(ctx context.Context, x Discovery, round, answered uint64) bool {
	if x.IsCurrent == nil && !x.OnlyEdits {
		return false
	}
	var hasEdit, needsDefaults bool
	err := d.Do(ctx, func(m *Machine, _ time.Time) {
		hasEdit, needsDefaults = m.rounds.edit > answered, m.rounds.defaults > answered
	})
	if err != nil || hasEdit {
		return false
	}
	// Unlike a listing, a check reports no outage while the source is silent.
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if x.IsCurrent != nil && !x.IsCurrent(limited) {
		return false
	}
	if needsDefaults && x.HasSameDefaults != nil && !x.HasSameDefaults(limited) {
		return false
	}
	// fails only if the machine has ended
	_ = d.Do(ctx, func(m *Machine, now time.Time) { m.Checked(ListRequest{x.Sources[0], round}, now) })
	return true
}

// lacksSplit reports whether a listing lacks a split that the job has not read to its end.
func lacksSplit(manifest *pb.Manifest, l checkpoint.Listing) bool {
	return len(checkpoint.WouldDiscover(manifest, checkpoint.SourceOf(manifest, l.Source), l).Missing) > 0
}

// giveUp ends the job if discoveries have failed for too long, and reports whether it has. It keeps the
// time of the first failure that is not known to be transient in since.
func (d *Driver) giveUp(ctx context.Context, source string, err error, since *time.Time) bool {
	_, fatal := errors.AsType[*connectors.Fatal](err)
	_, changed := errors.AsType[*connectors.ChangeError](err)
	limit := connectors.Patience
	if fatal || changed || base.IsDamaged(err) {
		limit = missingTimeout
	} else if err == nil || connectors.IsTransient(err) {
		*since = time.Time{}
		return false
	}
	switch now := d.opt.Clock.Now(); {
	case since.IsZero():
		*since = now
	case now.Sub(*since) >= limit:
		err = fmt.Errorf("source %q: %w", checkpoint.LabelOf(d.Manifest(), source), err)
		if !base.IsDamaged(err) {
			err = base.WithKind(base.Invalid, err)
		}
		_ = d.Do(ctx, func(m *Machine, _ time.Time) { // fails only if the machine has ended
			if m.end == nil {
				m.failSource(source, err, "the input cannot be read")
			}
		})
		return true
	}
	return false
}

// untilListing waits for the next poll, and returns false if ctx ends. It returns early with a round
// that asks for a listing, with a value of Driver.settling, if an ended split holds the watermark until
// its successors are found, or if a source has fewer unread splits than its entry in more.
func (d *Driver) untilListing(ctx context.Context, sources []string, wait time.Duration, more map[string]int,
	rounds <-chan uint64) (round uint64, settled chan struct{}, ok bool) {
	var settling <-chan chan struct{}
	if sources[0] == Requests {
		settling = d.settling
	}
	for due := d.opt.Clock.Now().Add(wait); ; {
		left := due.Sub(d.opt.Clock.Now())
		if left <= 0 {
			return 0, nil, true
		}
		pause := d.opt.Clock.NewTimer(min(left, firstRelist))
		select {
		case <-pause.C:
		case round = <-rounds:
			pause.Stop()
			return round, nil, true
		case settled = <-settling:
			pause.Stop()
			return 0, settled, true
		case <-ctx.Done():
			pause.Stop()
			return 0, nil, false
		}
		for _, name := range sources {
			src, unread := checkpoint.SourceOf(d.Manifest(), name), 0
			for _, s := range src.GetSplits() {
				if !s.Ended {
					unread++
				} else if checkpoint.HoldsWatermark(src, s) {
					return 0, nil, true
				}
			}
			if unread < more[name] {
				return 0, nil, true
			}
		}
	}
}

// archive writes a new archive for a listing. It returns nil on failure or while the previous
// archive is uncommitted; the finished splits then stay in the manifest until the next poll.
func (d *Driver) archive(ctx context.Context, manifest *pb.Manifest, l checkpoint.Listing) *checkpoint.NewArchive {
	var n uint64
	if d.Do(ctx, func(m *Machine, _ time.Time) { n = m.reserve(l.Source) }) != nil || n == 0 {
		return nil
	}
	a, err := d.store.WriteArchive(ctx, manifest, l, n)
	if err != nil {
		d.opt.Log.Warn("cannot archive finished splits, will retry", "source", l.Source, "error", err)
		// fails only if the machine has ended
		_ = d.Do(ctx, func(m *Machine, _ time.Time) { delete(m.archives, l.Source) })
		return nil
	}
	return a
}

// reserve returns a pack number for a source's archive and holds the floor there. It returns 0 if
// the previous archive is uncommitted.
func (m *Machine) reserve(source string) uint64 {
	if _, writing := m.archives[source]; writing {
		return 0
	}
	m.archives[source] = m.next
	return m.next
}

// Discovered handles the result of a discovery. The listings of twins are applied in one commit, or not at all.
func (m *Machine) Discovered(now time.Time, listings ...checkpoint.Listing) {
	first := listings[0].Source
	if m.end != nil || m.stopping || checkpoint.SourceOf(m.manifest, first) == nil {
		m.releaseArchives(listings)
		return
	}
	m.releaseArchives(m.listings[first])
	if m.awaitedListing(listings) == nil {
		m.dropListings(m.listings[first])
	}
	// A dry run on a copy avoids a commit if nothing has changed.
	changed := false
	var missing []*pb.Split
	for _, l := range listings {
		src := checkpoint.SourceOf(m.manifest, l.Source)
		f := checkpoint.WouldDiscover(m.manifest, src, l)
		m.handleMissing(src, f.Missing, now)
		if m.end != nil {
			return
		}
		changed = changed || f.Changed
		missing = append(missing, f.Missing...)
	}
	delete(m.listings, first)
	switch {
	case changed || len(m.abandoned) > 0:
		m.listings[first] = listings
	case areStale(m.manifest, listings):
		m.releaseArchives(listings)
		m.dropListings(listings)
	default:
		m.releaseArchives(listings)
		m.noteListed(listings, missing, now)
	}
	m.advance(now)
}

func areStale(manifest *pb.Manifest, listings []checkpoint.Listing) bool {
	return slices.ContainsFunc(listings, func(l checkpoint.Listing) bool { return l.Stale(manifest) })
}

// releaseArchives ends the reservations of listings that were applied or discarded. An archive is
// collected unless the manifest references it.
func (m *Machine) releaseArchives(listings []checkpoint.Listing) {
	for _, l := range listings {
		if l.Archive != nil {
			m.garbage[l.Archive.Key()] = true
			delete(m.archives, l.Source)
		}
	}
}

// handleMissing tracks unfinished splits that no longer exist. After missingTimeout it fails the
// job, or abandons them if the source may lose rows.
func (m *Machine) handleMissing(src *pb.Source, missing []*pb.Split, now time.Time) {
	// Rebuild this source's entries, so that a split that has reappeared loses its timer.
	since := map[splitKey]time.Time{}
	for k, at := range m.missing {
		if k.source != src.Name {
			since[k] = at
		}
	}
	for _, s := range missing {
		k := splitKey{src.Name, s.Id}
		at, ok := m.missing[k]
		if !ok {
			at = now
		}
		since[k] = at
		if now.Sub(at) >= missingTimeout {
			if m.set.SkipLost[src.Name] {
				m.abandoned = append(m.abandoned, k)
				delete(since, k)
				continue
			}
			err := fmt.Errorf("split %q of source %q no longer exists, but had not been read to its end: its rows "+
				"after position %q are lost (%d rows had been read). To continue without them, allow the source to "+
				"lose rows with on_loss = 'skip'",
				s.Id, checkpoint.LabelOf(m.manifest, src.Name), s.Position, s.Rows)
			m.failSource(src.Name, base.WithKind(base.Invalid, err), "input is lost")
			return
		}
	}
	m.missing = since
}

// discover applies the pending listings and reports any change. It may bump the generation.
func (m *Machine) discover(body *pb.Manifest, now time.Time) (changed bool) {
	for _, k := range m.abandoned {
		if checkpoint.Abandon(body, k.source, k.id) {
			m.log(true, "a split no longer exists; its remaining rows are lost",
				"source", checkpoint.LabelOf(body, k.source), "split", k.id)
			changed = true
		}
	}
	m.abandoned = nil
	if len(m.listings) == 0 {
		return changed
	}
	m.traffic.retire(m.splits(body, now))
	hasAdded := false
	for _, listings := range m.listings {
		m.releaseArchives(listings)
		if areStale(body, listings) {
			m.dropListings(listings)
			continue
		}
		var missing []*pb.Split
		for _, l := range listings {
			f := checkpoint.Discovered(body, l, func() uint32 { return unplaced })
			hasAdded = hasAdded || len(f.Added) > 0
			changed = changed || f.Changed
			missing = append(missing, f.Missing...)
			for _, w := range f.Warnings {
				m.log(true, w, "source", l.Source)
			}
			if open := slices.DeleteFunc(f.Added, (*pb.Split).GetEnded); len(open) > 0 {
				m.log(false, "reading new splits", "source", l.Source, "splits", len(open), "first", open[0].Id)
			}
		}
		m.noteListed(listings, missing, now)
	}
	clear(m.listings)
	if hasAdded {
		assignNewSplits(body, m.traffic.demands(m.splits(body, now)))
	}
	return changed
}
