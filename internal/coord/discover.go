package coord

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// Discovery finds the splits of a live source.
type Discovery struct {
	Source string
	Every  time.Duration
	// SkipLost abandons splits that no longer exist, even if they have not been read to their end.
	SkipLost bool
	// List returns the splits that exist now. It is given the committed manifest, which it must not
	// change.
	List func(ctx context.Context, manifest *pb.Manifest) (checkpoint.Listing, error)
}

const (
	// defaultEvery is the interval between discoveries if the source sets none.
	defaultEvery = 30 * time.Second
	// missingTimeout is how long a split that has not been read to its end may be missing before
	// its rows count as lost. Its reader may have reached the end in a snapshot that is still to be
	// committed.
	missingTimeout = 5 * time.Second
	// firstRelist and lastRelist are the shortest and longest pause after a failed discovery.
	firstRelist = time.Second
	lastRelist  = 30 * time.Second
)

// discover lists the splits of a source until ctx ends, and passes them on. The manifest with which
// the driver begins is up to date.
func (d *Driver) discover(ctx context.Context, x Discovery, found chan<- checkpoint.Listing) {
	x.Every = cmp.Or(x.Every, defaultEvery)
	wait, failing, more := x.Every, time.Duration(0), 0
	var fatalSince time.Time
	for {
		if !d.untilListing(ctx, x.Source, wait, more) {
			return
		}
		manifest := d.Manifest()
		if sourceOf(manifest, x.Source) == nil {
			return
		}
		l, err := x.List(ctx, manifest)
		if d.giveUp(ctx, x.Source, err, &fatalSince) {
			return
		}
		if err != nil {
			if ctx.Err() != nil {
				return
			}
			failing = min(max(firstRelist, 2*failing), lastRelist)
			d.opt.Log.Warn("cannot find out whether the source has new splits; trying again",
				"source", x.Source, "wait", failing, "error", err)
			wait = failing
			continue
		}
		wait, failing, more = x.Every, 0, 0
		if l.More {
			more = len(l.Now) / 2
		}
		if checkpoint.ArchiveDue(manifest, l) {
			if l.Archive = d.archive(ctx, manifest, l); l.Archive == nil {
				l.Gone = nil // they may be too many for the manifest, and the next look finds them again
			}
		}
		select {
		case found <- l:
		case <-ctx.Done():
			return
		}
	}
}

// giveUp ends the job if discoveries have failed with connectors.Fatal for missingTimeout, and
// reports whether it has. It keeps the time of the first such failure in since.
func (d *Driver) giveUp(ctx context.Context, source string, err error, since *time.Time) bool {
	var fatal *connectors.Fatal
	switch now := d.opt.Clock.Now(); {
	case !errors.As(err, &fatal):
		*since = time.Time{}
	case since.IsZero():
		*since = now
	case now.Sub(*since) >= missingTimeout:
		end := &End{Err: base.WithKind(base.Invalid, fmt.Errorf("source %q: %w", source, err))}
		_ = d.Do(ctx, func(m *Machine, _ time.Time) { // fails only if the machine has ended
			if m.end == nil {
				m.finish(end, "the input cannot be read")
			}
		})
		return true
	}
	return false
}

// untilListing waits for the next discovery of a source: for d or, if a split has ended that may
// have successors, for firstRelist at most. If there are more splits than the source has listed, more
// is the number of unread ones at which it lists the next. It returns false if ctx ends first.
func (d *Driver) untilListing(ctx context.Context, source string, wait time.Duration, more int) bool {
	for due := d.opt.Clock.Now().Add(wait); ; {
		left := due.Sub(d.opt.Clock.Now())
		if left <= 0 {
			return true
		}
		if err := d.opt.Clock.Sleep(ctx, min(left, firstRelist)); err != nil {
			return false
		}
		src, unread := sourceOf(d.Manifest(), source), 0
		for _, s := range src.GetSplits() {
			if !s.Ended {
				unread++
			} else if checkpoint.HoldsWatermark(src, s) {
				return true
			}
		}
		if unread < more {
			return true
		}
	}
}

// archive writes a new archive for a listing that was made from manifest. It returns nil if that fails, or
// if the previous one is not committed yet. The manifest then goes on listing the splits that have been
// read, until the next look.
func (d *Driver) archive(ctx context.Context, manifest *pb.Manifest, l checkpoint.Listing) *checkpoint.NewArchive {
	var n uint64
	if d.Do(ctx, func(m *Machine, _ time.Time) { n = m.reserve(l.Source) }) != nil || n == 0 {
		return nil
	}
	a, err := d.store.WriteArchive(ctx, manifest, l, n)
	if err != nil {
		d.opt.Log.Warn("cannot archive the splits that have been read; trying again later", "source", l.Source, "error", err)
		_ = d.Do(ctx, func(m *Machine, _ time.Time) { delete(m.archives, l.Source) }) // fails only if the machine has ended
		return nil
	}
	return a
}

// reserve returns a number for the archive of a source, or 0 if the manifest does not name the previous
// one yet. Until a manifest names the archive, the number holds the floor back, so that the archive is not
// deleted.
func (m *Machine) reserve(source string) uint64 {
	if _, writing := m.archives[source]; writing {
		return 0
	}
	m.archives[source] = m.next
	return m.next
}

func sourceOf(manifest *pb.Manifest, name string) *pb.Source {
	for _, s := range manifest.GetSources() {
		if s.Name == name {
			return s
		}
	}
	return nil
}

// Discovered handles the result of a discovery.
func (m *Machine) Discovered(l checkpoint.Listing, now time.Time) {
	src := sourceOf(m.manifest, l.Source)
	if m.end != nil || m.stopping || src == nil {
		m.releaseArchive(l)
		return
	}
	m.releaseArchive(m.listings[l.Source])
	trial := &pb.Manifest{Sources: []*pb.Source{proto.Clone(src).(*pb.Source)}, Objects: slices.Clip(m.manifest.Objects)}
	f := checkpoint.Discovered(trial, l, func() uint32 { return 0 })
	if m.handleMissing(src, f.Missing, now); m.end != nil {
		return
	}
	if delete(m.listings, l.Source); f.Changed || len(m.abandoned) > 0 {
		m.listings[l.Source] = l
	} else {
		m.releaseArchive(l)
	}
	m.advance(now)
}

// releaseArchive is called when a listing is part of the next manifest, or will never be. Its archive is garbage
// then, unless the manifest names it.
func (m *Machine) releaseArchive(l checkpoint.Listing) {
	if l.Archive != nil {
		m.garbage[l.Archive.Key()] = true
		delete(m.archives, l.Source)
	}
}

// handleMissing decides on splits that no longer exist although they have not been read to their end. After
// a while it ends the job, or abandons them if the user has accepted the loss.
func (m *Machine) handleMissing(src *pb.Source, missing []*pb.Split, now time.Time) {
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
			err := fmt.Errorf("split %q of source %q no longer exists, but had not been read to its end: "+
				"its rows after position %q are lost (%d rows had been read). To continue without them, "+
				"allow the source to lose rows (on_loss: skip in a job file, sabot.SkipLost in Go)",
				s.Id, src.Name, s.Position, s.Rows)
			m.finish(&End{Err: base.WithKind(base.Invalid, err)}, "input is lost")
			return
		}
	}
	m.missing = since
}

// discover brings the splits of body up to date. It reports whether that changes anything, and adds
// the groups that must restart to restart.
func (m *Machine) discover(body *pb.Manifest, restart map[uint32]bool, now time.Time) (changed bool) {
	for _, k := range m.abandoned {
		if group, ok := checkpoint.Abandon(body, k.source, k.id); ok {
			m.log(true, "a split no longer exists; its remaining rows are lost", "source", k.source, "split", k.id)
			restart[group], changed = true, true
		}
	}
	m.abandoned = nil
	for source, l := range m.listings {
		f := checkpoint.Discovered(body, l, func() uint32 { return m.groupForSplit(body, now) })
		changed = changed || f.Changed
		m.releaseArchive(l)
		for _, w := range f.Warnings {
			m.log(true, w, "source", source)
		}
		if open := slices.DeleteFunc(f.Added, (*pb.Split).GetEnded); len(open) > 0 {
			m.log(false, "reading new splits", "source", source, "splits", len(open), "first", open[0].Id)
		}
	}
	clear(m.listings)
	return changed
}

// groupForSplit returns the group for a new split: of the groups that have a worker, the one with the fewest
// open splits. If there are keyed stages, a group that owns nothing yet gets its share by a
// reassignment, because rows may then have to pass between the stages in another way.
func (m *Machine) groupForSplit(body *pb.Manifest, now time.Time) uint32 {
	owners := checkpoint.Owners(body)
	open := map[uint32]int{}
	for _, src := range body.Sources {
		for _, s := range src.Splits {
			if !s.Ended {
				open[s.Group]++
			}
		}
	}
	var live []uint32
	for _, w := range m.members {
		switch {
		case !w.hasGroup || w.leaving:
		case slices.Contains(owners, w.group), w.assigned && len(body.Stages) == 0:
			live = append(live, w.group)
		case m.reassign == nil && len(owners) > 0 && !body.SingleGroup: // otherwise it stands by
			m.scheduleReassignment(now, true)
		}
	}
	if len(live) == 0 {
		live = owners
	}
	if len(live) == 0 {
		return body.Groups[0].Id
	}
	return slices.MinFunc(live, func(a, b uint32) int { return cmp.Or(cmp.Compare(open[a], open[b]), cmp.Compare(a, b)) })
}
