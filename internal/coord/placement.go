package coord

import (
	"cmp"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// This file places the splits of all sources on the groups, by their demands. It does so at every
// reassignment, for the new splits of a discovery, and when a worker stays behind.

// bundle is a set of splits that one group must read: those of a change log, those of a sequential
// source, or the same split of twins. Most bundles contain a single split.
type bundle struct {
	splits   []*pb.Split
	source   string  // of the first split
	position float64 // of the first split in that source, from 0 to 1
	weight   int64   // in rows
	isReady  bool    // some split can be read now
}

// bundlesOf returns the bundles that can be read now, and those that wait for other splits to end,
// each with the heaviest first. The two lists must be balanced separately. Otherwise one group could
// get all the files and another all the topic partitions that follow them.
func bundlesOf(manifest *pb.Manifest, d demands) [2][]*bundle {
	var all []*bundle
	tied := map[any]*bundle{}
	weigh := d.scale()
	for _, src := range manifest.Sources {
		open := map[string]bool{}
		for _, s := range src.Splits {
			open[s.Id] = !s.Ended
		}
		for i, s := range src.Splits {
			if s.Ended && src.ChangeLog == "" {
				continue
			}
			b := &bundle{splits: []*pb.Split{s}, source: src.Name, position: float64(i) / float64(len(src.Splits))}
			if !s.Ended {
				b.weight = weigh(splitKey{src.Name, s.Id})
				b.isReady = !slices.ContainsFunc(s.After, func(id string) bool { return open[id] })
			}
			all = append(all, b)
			b.tie(tied, src, s)
		}
	}
	// Among equals, the sources take turns, so that each of them is spread over the groups.
	slices.SortStableFunc(all, func(a, b *bundle) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.position, b.position))
	})
	var ready, waiting []*bundle
	for _, b := range all {
		if b.isReady {
			ready = append(ready, b)
		} else if len(b.splits) > 0 {
			waiting = append(waiting, b)
		}
	}
	return [2][]*bundle{ready, waiting}
}

// tie merges the new bundle of a split into the earlier bundles that need the same group. tied maps
// each change log, sequential source and twin key to its bundle.
func (b *bundle) tie(tied map[any]*bundle, src *pb.Source, s *pb.Split) {
	var keys []any
	if src.ChangeLog != "" {
		keys = append(keys, src.ChangeLog)
	} else if src.Sequential {
		keys = append(keys, src)
	}
	if k, ok := checkpoint.TwinKeyOf(src, s); ok {
		keys = append(keys, k)
	}
	for _, k := range keys {
		into := tied[k]
		if into == nil || into == b {
			continue
		}
		if len(b.splits) > 1 { // The split connects two earlier bundles.
			for other, x := range tied {
				if x == b {
					tied[other] = into
				}
			}
		}
		into.splits = append(into.splits, b.splits...)
		into.weight += b.weight
		into.isReady = into.isReady || b.isReady
		*b = bundle{}
		b = into
	}
	for _, k := range keys {
		tied[k] = b
	}
}

func (b *bundle) moveTo(group uint32) {
	for _, s := range b.splits {
		s.Group = group
	}
}

// scale returns a function that weighs a split. An unknown split counts as an average one. An idle
// split counts a little, so that idle splits are spread too. That minimum is bounded by the median,
// because a single split that falls behind raises the mean without limit.
func (d demands) scale() func(splitKey) int64 {
	var busy []int64
	var total int64
	for _, rows := range d {
		if n := int64(min(rows, maxDemand)); n > 0 {
			busy = append(busy, n)
			total += n
		}
	}
	if total == 0 {
		return func(splitKey) int64 { return 1 }
	}
	slices.Sort(busy)
	mean := float64(total) / float64(len(d))
	least := max(1, minLoad*min(mean, float64(busy[(len(busy)-1)/2])))
	return func(k splitKey) int64 {
		rows, known := d[k]
		if !known {
			rows = mean
		}
		return int64(max(least, min(rows, maxDemand)))
	}
}

// maxDemand keeps a reader that reports an absurd lag from overflowing the sum.
const maxDemand = 1e12

// placement is a tentative assignment of bundles. It refers to groups by their index.
//
// A row of one source may cost a thousand times as much as a row of another, so even totals are not
// enough: each source must be spread too. A placement therefore minimizes its imbalance, which is
// the sum of the squares of each group's share of all rows, and of its share of each source.
type placement struct {
	bundles []*bundle
	owner   []int   // by bundle; nobody if it has none yet
	load    []int64 // by group
	total   int64   // weight of all bundles
	sources map[string]*sourceLoad
}

// sourceLoad is the part of a placement's load and total that belongs to one source.
type sourceLoad struct {
	load  []int64
	total int64
}

const nobody = -1

// maxPasses bounds the calls of level for one placement.
const maxPasses = 1000

func emptyPlacement(bundles []*bundle, groups int) *placement {
	p := &placement{
		bundles: bundles,
		owner:   slices.Repeat([]int{nobody}, len(bundles)),
		load:    make([]int64, groups),
		sources: map[string]*sourceLoad{},
	}
	for _, b := range bundles {
		if p.sources[b.source] == nil {
			p.sources[b.source] = &sourceLoad{load: make([]int64, groups)}
		}
		p.sources[b.source].total += b.weight
		p.total += b.weight
	}
	return p
}

// currentPlacement leaves each bundle with the first live group that owns one of its splits.
func currentPlacement(bundles []*bundle, live []uint32) *placement {
	p := emptyPlacement(bundles, len(live))
	for i, b := range bundles {
		for _, s := range b.splits {
			if g := slices.Index(live, s.Group); g >= 0 {
				p.move(i, g)
				break
			}
		}
	}
	return p
}

func (p *placement) move(i, to int) {
	b := p.bundles[i]
	if from := p.owner[i]; from != nobody {
		p.load[from] -= b.weight
		p.sources[b.source].load[from] -= b.weight
	}
	p.owner[i] = to
	p.load[to] += b.weight
	p.sources[b.source].load[to] += b.weight
}

// isLighter reports whether rows of a source add less imbalance in group a than in group b, even
// after a has received the extra rows of that source.
func (p *placement) isLighter(src *sourceLoad, a, b int, extra int64) bool {
	ratio := float64(p.total) / float64(max(1, src.total))
	return ratio*ratio*float64(src.load[a]+extra-src.load[b]) < float64(p.load[b]-p.load[a]-extra)
}

// lightest returns the best group for more rows of a source.
func (p *placement) lightest(source string) (best int) {
	src := p.sources[source]
	for g := range p.load {
		if p.isLighter(src, g, best, 0) {
			best = g
		}
	}
	return best
}

// fill places the bundles without an owner by longest-processing-time scheduling.
func (p *placement) fill() {
	for i, b := range p.bundles {
		if p.owner[i] == nobody {
			p.move(i, p.lightest(b.source))
		}
	}
}

// level offers each bundle to the lightest group, beginning with those of the heaviest group, and
// reports whether any has moved. A bundle moves only if that lowers the imbalance.
func (p *placement) level() (moved bool) {
	offers := make([][]int, len(p.load))
	for i, g := range p.owner {
		offers[g] = append(offers[g], i)
	}
	for g, own := range offers {
		offers[g] = own[min(1, len(own)):] // Each group keeps its heaviest bundle.
	}
	for {
		from := nobody
		for g, own := range offers {
			if len(own) > 0 && (from == nobody || p.load[g] > p.load[from]) {
				from = g
			}
		}
		if from == nobody {
			return moved
		}
		i := offers[from][0]
		offers[from] = offers[from][1:]
		b := p.bundles[i]
		if to := p.lightest(b.source); b.weight > 0 && p.isLighter(p.sources[b.source], to, from, b.weight) {
			p.move(i, to)
			moved = true
		}
	}
}

// balancedPlacement improves the current placement by single moves. Those cannot separate two heavy
// bundles if all other groups are half full, so it starts over if that is better by a tenth.
func balancedPlacement(bundles []*bundle, live []uint32) *placement {
	sticky := currentPlacement(bundles, live)
	anew := emptyPlacement(bundles, len(live))
	for _, p := range []*placement{sticky, anew} {
		p.fill()
		// Each move lowers the imbalance, but rounding could make ties look like gains forever.
		for pass := 0; pass < maxPasses && p.level(); pass++ {
		}
	}
	if 10*slices.Max(anew.load) < 9*slices.Max(sticky.load) {
		return anew
	}
	return sticky
}

// assignSplits balances all splits. No group may be running.
func assignSplits(manifest *pb.Manifest, d demands, live []uint32) {
	for _, bundles := range bundlesOf(manifest, d) {
		for i, g := range balancedPlacement(bundles, live).owner {
			bundles[i].moveTo(live[g])
		}
	}
	// An ended split causes no load, but reports must still cover it, so it needs a live owner.
	for _, s := range checkpoint.Splits(manifest) {
		if !slices.Contains(live, s.Group) {
			s.Group = live[0]
		}
	}
}

// unplaced is the group of a new split until assignNewSplits has run.
const unplaced = 1<<32 - 1

// assignNewSplits gives owners to the unplaced splits. It moves no others, so it needs no restart.
func assignNewSplits(manifest *pb.Manifest, d demands) {
	live := checkpoint.GroupsIn(manifest, 0)
	for _, bundles := range bundlesOf(manifest, d) {
		p := currentPlacement(bundles, live)
		p.fill()
		for i, b := range bundles {
			for _, s := range b.splits {
				if s.Group == unplaced {
					s.Group = live[p.owner[i]]
				}
			}
		}
	}
	for _, s := range checkpoint.Splits(manifest) {
		if s.Group == unplaced { // It was listed as ended.
			s.Group = live[0]
		}
	}
}

const (
	// A job restarts to move splits if a worker has been behind for rebalanceAfter, and if that would
	// lower the load by minRelief.
	rebalanceAfter = 30 * time.Second
	minRelief      = 0.25
	// The relief is only an estimate, so each move doubles that time until the job keeps up.
	maxRebalanceDoublings = 6

	balanceInterval = 5 * time.Second // between two checks
	behindSeconds   = 2               // of reading, from which a lag counts
	saturated       = 0.9             // utilization of a lane that has no time to spare
)

// arrears describes how a worker began to be behind. It is zero if the worker keeps up.
type arrears struct {
	since time.Time
	lag   int64
}

// checkBalance schedules a reassignment if a worker stays behind with splits that others could read.
// The fleet of a fan-out decides that for its tasks.
func (m *Machine) checkBalance(now time.Time) {
	if len(m.manifest.Groups) < 2 || checkpoint.InWaves(m.manifest) || m.reassign != nil || m.stopping ||
		now.Sub(m.balancedAt) < balanceInterval {
		return
	}
	m.balancedAt = now
	splits := m.splits(m.manifest, now)
	overdue := m.trackArrears(splits, now)
	if len(overdue) == 0 {
		return
	}
	live := checkpoint.GroupsIn(m.manifest, 0)
	ready := bundlesOf(m.manifest, m.traffic.demands(splits))[0]
	before := currentPlacement(ready, live)
	after := balancedPlacement(ready, live)
	for _, w := range overdue {
		// Look only at this worker's bundles. A single hot split elsewhere must not prevent their move.
		var is, wouldBe int64
		for i, g := range before.owner {
			if g != nobody && live[g] == w.group {
				is = before.load[g]
				wouldBe = max(wouldBe, after.load[after.owner[i]])
			}
		}
		if is > 0 && float64(wouldBe) <= (1-minRelief)*float64(is) {
			m.log(false, "a worker is falling behind, moving splits to the others", "worker", w.name)
			m.scheduleReassignment(now, 0)
			m.reassign.forLoad = true
			m.loadMoves++
			return
		}
	}
}

// trackArrears returns the workers that have been behind for long enough to justify a restart.
func (m *Machine) trackArrears(splits []SplitStatus, now time.Time) (overdue []*member) {
	lags := map[uint32]int64{}
	unknown := map[uint32]bool{}
	densities := m.traffic.densities(splits)
	for _, s := range splits {
		lag := m.traffic.lag(s, densities)
		lags[s.Group] += max(0, lag)
		unknown[s.Group] = unknown[s.Group] || lag < 0
	}
	isCongested := len(checkpoint.Congested(m.manifest)) > 0
	isKeyBound := m.find(func(w *member) bool { return w.assigned && w.observed.isKeyBound() }) != nil
	patience := rebalanceAfter << min(m.loadMoves, maxRebalanceDoublings)
	keepsUp := now.Sub(m.traffic.started) >= patience // Just after a restart, no worker seems behind.
	for _, w := range m.members {
		if !w.assigned || w.observed.load == nil {
			continue
		}
		lag := lags[w.group]
		rate := w.observed.work[0].rows / w.observed.reports
		occupied := w.observed.work[0].peak / w.observed.reports
		if isKeyBound { // Blocked rows would wait for that keyed lane wherever they were read.
			occupied = w.observed.work[0].peakBusy / w.observed.reports
		}
		isBehind := (occupied >= minBusy && float64(lag) > behindSeconds*rate) ||
			(occupied >= saturated && unknown[w.group])
		keepsUp = keepsUp && !isBehind
		switch {
		case !isBehind, isCongested, w.observed.load.Outage != "": // Others would wait for the same sink or bucket.
			w.arrears = arrears{}
		case w.arrears.since.IsZero(), 2*lag < w.arrears.lag: // If the lag halves, it may soon be gone.
			w.arrears = arrears{now, lag}
		case now.Sub(w.arrears.since) >= patience:
			overdue = append(overdue, w)
		}
	}
	if keepsUp {
		m.loadMoves = 0
	}
	return overdue
}
