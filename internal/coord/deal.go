package coord

import (
	"math"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// dealByLag redistributes the open splits by their lag if tasks read them. Tasks keep nothing
// between checkpoints, so moving a split is free, and a wave lasts as long as its slowest task.
func dealByLag(manifest *pb.Manifest, status []SplitStatus) {
	if !checkpoint.InWaves(manifest) {
		return
	}
	lags := map[splitKey]float64{}
	for _, s := range status {
		lags[splitKey{s.Source, s.ID}] = float64(max(s.LagRows, s.LagBytes))
	}
	// Sources measure lag in different units, so each source is balanced separately.
	groups := checkpoint.GroupsIn(manifest, 0)
	for _, src := range manifest.Sources {
		var open []owned
		var lag []float64
		for _, sp := range src.Splits {
			if !sp.Ended && len(sp.After) == 0 && !src.Sequential && src.ChangeLog == "" {
				sp.Group = math.MaxUint32 // no owner
				open, lag = append(open, &sp.Group), append(lag, max(1, lags[splitKey{src.Name, sp.Id}]))
			}
		}
		divideByLoad(open, lag, groups)
		// The next source begins with the groups that got nothing.
		used := len(open) % len(groups)
		groups = slices.Concat(groups[used:], groups[:used])
	}
}
