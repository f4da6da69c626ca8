package lane

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// splitAssigner distributes discovered splits to the source lanes, on the worker's goroutine.
type splitAssigner struct {
	group  uint32
	lanes  []*sourceLane
	lane   map[splitKey]int // by split: index of its lane
	varies map[string]bool  // sources whose splits may be added, or wait for others
}

// splitUpdate describes the sources as of a committed manifest.
type splitUpdate struct {
	splits    map[splitKey]*pb.Split // the lane's splits of dynamic sources
	order     map[splitKey]int       // manifest order, in which new splits are read
	high      map[string]base.Time   // by source: its recorded watermark
	differ    map[string]bool        // by source: pb.Source.TwinsDiffer
	truncated map[string]bool        // by source: pb.Source.Truncated
	found     uint64                 // see checkpoint.Discoveries
}

func newSplitAssigner(manifest *pb.Manifest, group uint32, lanes []*sourceLane) *splitAssigner {
	d := &splitAssigner{group: group, lanes: lanes, lane: map[splitKey]int{}, varies: map[string]bool{}}
	for _, src := range manifest.Sources {
		d.varies[src.Name] = src.Live ||
			slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return len(s.After) > 0 })
	}
	for i, l := range lanes {
		for _, s := range l.splits {
			d.lane[s.key()] = i
		}
	}
	return d
}

// committed sends each lane its splits in a new manifest.
func (d *splitAssigner) committed(manifest *pb.Manifest) {
	if len(d.lanes) == 0 {
		return
	}
	update, reading := make([]*splitUpdate, len(d.lanes)), make([]int, len(d.lanes))
	place := map[splitKey]int{}
	var added []splitKey
	for i := range update {
		update[i] = &splitUpdate{
			splits:    map[splitKey]*pb.Split{},
			order:     place,
			high:      map[string]base.Time{},
			differ:    map[string]bool{},
			truncated: map[string]bool{},
			found:     checkpoint.Discoveries(manifest),
		}
	}
	// Known splits stay on their lane, which has their readers and uncommitted positions.
	old := d.lane
	d.lane = make(map[splitKey]int, len(old))
	listed := map[splitKey]*pb.Split{}
	twinLane := map[checkpoint.TwinKey]int{}
	for _, src := range manifest.Sources {
		for _, n := range update {
			n.differ[src.Name] = src.TwinsDiffer
			if src.Truncated {
				n.truncated[src.Name] = true
			}
			if src.HasWatermark {
				n.high[src.Name] = base.Time(src.WatermarkUs)
			}
		}
		if !d.varies[src.Name] {
			continue
		}
		for _, s := range src.Splits {
			if s.Group != d.group {
				continue
			}
			k := splitKey{src.Name, s.Id, s.Added}
			listed[k], place[k] = s, len(place)
			i, ok := old[k]
			if !ok {
				added = append(added, k)
				continue
			}
			d.lane[k] = i
			update[i].splits[k] = s
			if !s.Ended {
				reading[i]++
			}
			if twins, ok := checkpoint.TwinKeyOf(src, s); ok {
				twinLane[twins] = i
			}
		}
	}
	// New splits go to the lane with the fewest open splits, which is known only after the pass
	// above. A sequential source stays on one lane, because queueSplits orders splits per lane.
	for _, k := range added {
		i := slices.Index(reading, slices.Min(reading))
		src := checkpoint.SourceOf(manifest, k.source)
		if src.Sequential {
			i = sequentialLane
		}
		i = withTwins(twinLane, src, listed[k], i)
		d.lane[k], update[i].splits[k] = i, listed[k]
		reading[i]++
	}
	// Each update is complete, so it can safely replace an update that the lane has not yet
	// adopted.
	for i, l := range d.lanes {
		l.update.Store(update[i])
		base.Signal(l.wake)
	}
}

// withTwins returns the lane that reads a split for a twin source. If there is none yet, it records and returns lane.
func withTwins(lanes map[checkpoint.TwinKey]int, src *pb.Source, s *pb.Split, lane int) int {
	k, ok := checkpoint.TwinKeyOf(src, s)
	if !ok {
		return lane
	}
	if _, taken := lanes[k]; !taken {
		lanes[k] = lane
	}
	return lanes[k]
}

// adopt applies a pending splitUpdate and reports whether there was one.
func (l *sourceLane) adopt() bool {
	update := l.update.Swap(nil)
	if update == nil {
		return false
	}
	l.found = update.found
	known := map[splitKey]bool{}
	l.splits = slices.DeleteFunc(slices.Clone(l.splits), func(s *activeSplit) bool {
		k := s.key()
		known[k] = true
		n := update.splits[k]
		if n == nil {
			return s.in.live && s.ended // has left the manifest
		}
		s.waits, s.settled = len(n.After) > 0, n.Settled
		if n.HasWatermark && s.rows == 0 {
			s.watermark = max(s.watermark, base.Time(n.WatermarkUs))
		}
		if s.rows == 0 {
			s.inheritDeferred(n)
		}
		return false
	})
	added := map[string][]*pb.Split{} // by source
	for k, s := range update.splits {
		if !known[k] {
			added[k.source] = append(added[k.source], s)
		}
	}
	// Append the new splits in manifest order.
	for _, in := range l.inputs {
		if high, ok := update.high[in.name]; ok {
			in.high = max(in.high, high)
		}
		in.twinsDiffer, in.truncated = update.differ[in.name], update.truncated[in.name]
		var joined []*activeSplit
		for _, s := range added[in.name] {
			joined = append(joined, resumed(in, s))
		}
		slices.SortFunc(joined, func(a, b *activeSplit) int {
			return cmp.Compare(update.order[a.key()], update.order[b.key()])
		})
		l.splits = append(l.splits, joined...)
	}
	linkTwins(l.splits)
	l.showSplits()
	return true
}

// sequentialLane is the lane that reads all splits of sequential sources.
const sequentialLane = 0

// queueSplits makes all splits of a sequential source wait, except for the first unfinished one.
func (l *sourceLane) queueSplits() {
	for _, in := range l.inputs {
		if !in.sequential {
			continue
		}
		busy := false
		for _, s := range l.splits {
			if s.in == in && !s.ended {
				s.waits, busy = busy, true
			}
		}
	}
}

// showSplits makes the list of splits visible to other goroutines.
func (l *sourceLane) showSplits() {
	all := slices.Clone(l.splits)
	l.shown.Store(&all)
}

// shownSplits returns the splits of the lane. Any goroutine may call it.
func (l *sourceLane) shownSplits() []*activeSplit {
	if all := l.shown.Load(); all != nil {
		return *all
	}
	return nil
}

// over reports whether the lane has read its input, and none can follow.
func (l *sourceLane) over() bool {
	return !slices.ContainsFunc(l.inputs, func(in *sourceInput) bool { return in.live }) && l.hasReadAll()
}

// hasReadAll reports whether all of the lane's current splits have ended.
func (l *sourceLane) hasReadAll() bool {
	return !slices.ContainsFunc(l.splits, func(s *activeSplit) bool { return !s.ended })
}
