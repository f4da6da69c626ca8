package coord

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// loads holds the utilization caused by each partition. It is nil if no lane is known to be busy.
type loads map[laneKey]float64

const (
	// minBusy is how busy at least one lane must be for partitions to be assigned by load.
	minBusy = 0.5
	// slack is the hysteresis: how far a group may exceed its quota before it loses partitions.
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

// divideByLoad lets each group keep items up to its quota plus slack, and places the rest by greedy
// longest-processing-time scheduling: the heaviest item goes to the least loaded group.
func divideByLoad(items []owned, load []float64, live []uint32) {
	quota := 0.0
	for _, x := range load {
		quota += x / float64(len(live))
	}
	has := map[uint32]float64{}
	var left []int
	for i, g := range items {
		if slices.Contains(live, *g) && (has[*g] == 0 || has[*g]+load[i] <= (1+slack)*quota) {
			has[*g] += load[i]
		} else {
			left = append(left, i)
		}
	}
	slices.SortStableFunc(left, func(a, b int) int { return cmp.Compare(load[b], load[a]) })
	for _, i := range left {
		g := slices.MinFunc(live, func(a, b uint32) int { return cmp.Compare(has[a], has[b]) })
		*items[i] = g
		has[g] += load[i]
	}
}
