package startup

import (
	"cmp"
	"context"
	"iter"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Lister discovers the splits of a plan's sources, at the start and while the job runs.
type Lister struct {
	Env  *Env
	Plan *plan.Plan
	// Exhaustive is as in connectors.DiscoverRequest.
	Exhaustive bool
	// By source. Each result takes a pass over the plan, and a source may be listed several times a second.
	watermarks map[string]func() plan.Watermarks
	mayDivide  map[string]func() bool
}

// NewLister returns a Lister for the sources of a plan.
func NewLister(env *Env, p *plan.Plan) Lister {
	l := Lister{Env: env, Plan: p, watermarks: map[string]func() plan.Watermarks{}}
	l.mayDivide = map[string]func() bool{}
	for _, n := range p.Nodes {
		if n.Source != nil {
			l.watermarks[n.Name] = sync.OnceValue(func() plan.Watermarks { return p.WatermarksOf(n) })
			l.mayDivide[n.Name] = sync.OnceValue(func() bool { return mayDivide(p, n) })
		}
	}
	return l
}

// List returns the current splits of a running job's source, or of twins, which must have a discoverer. It
// does not modify manifest.
func (l Lister) List(ctx context.Context, manifest *pb.Manifest, sources []string) ([]checkpoint.Listing, error) {
	return l.listTwins(ctx, manifest, sources, false)
}

// maxRounds bounds how often one discovery lists twins.
const maxRounds = 3

// listTwins lists sources until they agree; see checkpoint.Agreement. If they never do, the listings say so.
func (l Lister) listTwins(ctx context.Context, manifest *pb.Manifest, sources []string,
	starting bool) (round []checkpoint.Listing, err error) {
	agreement := checkpoint.Agreement{Extends: connectors.OfSource(l.Plan.Node(sources[0]).Impl).Extends}
	for range maxRounds {
		if round, err = l.listRound(ctx, manifest, sources, starting); err != nil {
			return nil, err
		}
		// Twins that see one snapshot differ because one of them is still reading, which a repetition does not change.
		if len(round) == 1 || agreement.Settle(round) || (round[0].Snapshot && !starting) {
			break
		}
	}
	return round, nil
}

func (l Lister) listRound(ctx context.Context, manifest *pb.Manifest, sources []string,
	starting bool) ([]checkpoint.Listing, error) {
	var common connectors.SharedClients
	var twins connectors.SharedClientFunc
	if len(sources) > 1 {
		twins = common.Of("")
	}
	round := make([]checkpoint.Listing, len(sources))
	var err error
	for i := 0; i < len(sources) && err == nil; i++ {
		round[i], err = l.list(ctx, manifest, sources[i], starting, twins)
	}
	return round, cmp.Or(err, common.Close())
}

// listingOf returns an empty listing for src, stamped with the current time.
func (l Lister) listingOf(manifest *pb.Manifest, src *pb.Source) checkpoint.Listing {
	listing := checkpoint.ListingOf(manifest, src)
	watermarks := l.watermarks[src.Name]()
	listing.At, listing.IdleAfter = l.Env.Clock.Now(), watermarks.Idle
	listing.WholeOf = wholeOf(l.Plan.Node(src.Name))
	listing.Unordered = isUnordered(watermarks)
	listing.ByClock = watermarks.ByClock(listing.At)
	return listing
}

func (l Lister) list(ctx context.Context, manifest *pb.Manifest, source string, starting bool,
	twins connectors.SharedClientFunc) (checkpoint.Listing, error) {
	d, src := DiscovererOf(l.Plan.Node(source)), checkpoint.SourceOf(manifest, source)
	req := connectors.DiscoverRequest{
		Env:          l.Env.ForConnectors(manifest.Run),
		Known:        *knownOf(manifest, source),
		Starting:     starting,
		MayDivide:    l.mayDivide[source](),
		Exhaustive:   l.Exhaustive,
		SkipLost:     l.Plan.Node(source).Source.SkipLost,
		SharedClient: l.Env.clients.Of(source),
		Twins:        twins,
	}
	table := l.Plan.TableReadBy(source)
	req.Warn = l.Env.warnOf(table)
	listing := l.listingOf(manifest, src)
	// A source with an archive reports only changes, because its finished splits leave the manifest.
	listing.Archives = d.Capabilities().Archives
	if listing.Archives {
		req.Known.Archived = archivedSplits(ctx, l.Env.Store, manifest, src)
		req.Notifications = l.notifications(ctx, manifest, src, starting)
	}
	found, err := d.Discover(ctx, req)
	listing.Now, listing.More = storedSplits(found.Splits), found.More
	listing.ListedUs = max(0, found.Listed.UnixMicro())
	listing.Snapshot = found.Snapshot
	for _, id := range found.Unsettled {
		listing.Unsettled = append(listing.Unsettled, string(id))
	}
	for _, id := range found.Deferred {
		listing.Deferred = append(listing.Deferred, string(id))
	}
	listing.Pinned = map[string]bool{}
	for _, id := range found.Pinned {
		listing.Pinned[string(id)] = true
	}
	for _, id := range found.Gone {
		listing.Gone = append(listing.Gone, string(id))
	}
	return listing, d.Capabilities().Advise(err, table)
}

// notifications returns the input for a discovery with --relist, and otherwise nil.
func (l Lister) notifications(ctx context.Context, manifest *pb.Manifest, src *pb.Source,
	starting bool) *connectors.Notifications {
	if l.Env.Relist == 0 || l.Env.DryRun { // a check must test the permission to list
		return nil
	}
	near := l.Env.Store.ArchivedNear(ctx, manifest, src)
	n := &connectors.Notifications{ArchivedNear: func(id connectors.SplitID) iter.Seq2[connectors.Split, error] {
		return splitsOf(near(string(id)))
	}}
	if at := time.UnixMicro(src.ListedUs); src.ListedUs != 0 && l.Env.Clock.Now().Sub(at).Abs() < l.Env.Relist {
		n.Listed = at
	}
	if inbox := connectors.InboxFrom(ctx); inbox != nil && starting {
		n.Objects = inbox.Objects
	}
	return n
}
