package coord

import (
	"cmp"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// loads holds the utilization caused by each partition. It is nil if no lane is known to be busy.
type loads map[laneKey]float64

const (
	// minBusy is how busy at least one lane must be for partitions to be assigned by load.
	minBusy = 0.5
	// slack is the hysteresis: how far a group's load may be from its quota before partitions move.
	slack = 0.25
	// minLoad is a partition's minimum weight relative to the average, which spreads idle
	// partitions.
	minLoad = 0.1
)

// loads estimates partition loads by dividing each lane's utilization evenly.
func (m *Machine) loads() loads {
	out, worth := loads{}, false
	for _, w := range m.members {
		if w.observed.load == nil || !w.hasGroup {
			continue
		}
		for _, l := range w.observed.load.Lanes {
			var own []laneKey
			for st, p := range checkpoint.PartitionsOf(m.manifest, w.group) {
				if st.Id == l.Stage && p.Lo >= l.Lo && p.Hi <= l.Hi {
					own = append(own, laneKey{st.Id, p.Lo})
				}
			}
			for _, k := range own {
				out[k] = l.Busy / float64(len(own))
			}
			worth = worth || (len(own) > 0 && l.Busy >= minBusy)
		}
	}
	if !worth {
		return nil
	}
	return out
}

// of returns the load of each partition of a stage, or nil if any is unknown.
func (l loads) of(st *pb.Stage) []float64 {
	out, sum := make([]float64, len(st.Partitions)), 0.0
	for i, p := range st.Partitions {
		x, ok := l[laneKey{st.Id, p.Lo}]
		if !ok {
			return nil
		}
		out[i], sum = x, sum+x
	}
	if sum == 0 {
		return nil
	}
	for i := range out {
		out[i] = max(out[i], minLoad*sum/float64(len(out)))
	}
	return out
}

// divideByLoad places the items without a live owner by longest-processing-time scheduling. It then moves
// single items from heavy groups to the lightest one, until all are within slack of their quota. A group
// that had no items gets its whole quota: the others would be within slack even if it got nothing.
func divideByLoad(items []owned, load []float64, live []uint32) {
	quota, has := 0.0, map[uint32]float64{}
	var orphans []int
	for i, g := range items {
		quota += load[i] / float64(len(live))
		if slices.Contains(live, *g) {
			has[*g] += load[i]
		} else {
			orphans = append(orphans, i)
		}
	}
	had := maps.Clone(has)
	lightest := func() uint32 {
		return slices.MinFunc(live, func(a, b uint32) int { return cmp.Compare(has[a], has[b]) })
	}
	slices.SortStableFunc(orphans, func(a, b int) int { return cmp.Compare(load[b], load[a]) })
	for _, i := range orphans {
		*items[i] = lightest()
		has[*items[i]] += load[i]
	}
	for range items {
		to, best := lightest(), -1
		isHungry := had[to] == 0 || has[to] < (1-slack)*quota
		for i, from := range items {
			// Without a margin, noise in the loads would swap the roles of two groups.
			isGain := has[to]+(1+slack)*load[i] < has[*from]
			if !isGain || (!isHungry && has[*from] <= (1+slack)*quota) {
				continue
			}
			// Among equals, the last item goes, so that adjacent items stay together.
			if best < 0 || cmp.Or(cmp.Compare(has[*from], has[*items[best]]), cmp.Compare(load[i], load[best])) >= 0 {
				best = i
			}
		}
		if best < 0 {
			return
		}
		has[*items[best]] -= load[best]
		has[to] += load[best]
		*items[best] = to
	}
}
