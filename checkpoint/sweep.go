package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// A fresh run removes the outputs of earlier runs when it starts, and again before it finishes. The
// second pass catches outputs from zombie publishers.

// maxOldRuns limits the runs that await a second pass, which an unbounded job never makes.
const maxOldRuns = 8

// oldRuns returns the earlier runs whose outputs must be removed by the run that follows old.
func oldRuns(old *pb.Manifest) []string {
	runs := slices.Clone(old.OldRuns)
	if n := len(runs) - maxOldRuns; n > 0 && old.Swept {
		runs = runs[n:]
	}
	return append(runs, old.Run)
}

// Unswept reports whether the outputs of earlier runs have not been removed yet.
func Unswept(manifest *pb.Manifest) bool { return len(manifest.OldRuns) > 0 && !manifest.Swept }

// SweepDue reports whether the outputs of earlier runs must be removed now.
func SweepDue(manifest *pb.Manifest) bool {
	return Unswept(manifest) || (len(manifest.OldRuns) > 0 && manifest.Ended)
}

func (f *applier) applySweep() {
	switch {
	case f.r.SweptLast:
		f.manifest.OldRuns, f.manifest.Swept = nil, false
	case f.r.Swept:
		f.manifest.Swept = len(f.manifest.OldRuns) > 0
	}
}
