package checkpoint

import (
	"fmt"
	"testing"
)

func TestOldOutputsAreRemovedTwice(t *testing.T) {
	manifest, r := sampleManifest(), sampleReport()
	manifest.OldRuns = []string{"run0"}
	if !Unswept(manifest) || !SweepDue(manifest) {
		t.Error("the outputs of the earlier run are not to be removed")
	}
	r.Swept = true
	mustApply(t, manifest, r)
	if Unswept(manifest) || SweepDue(manifest) || len(manifest.OldRuns) != 1 {
		t.Errorf("after the first time: swept %v, old runs %v", manifest.Swept, manifest.OldRuns)
	}
	manifest.Ended = true
	if !SweepDue(manifest) {
		t.Error("they are not to be removed again when the input has ended")
	}
}

func TestOldRunsAreBounded(t *testing.T) {
	manifest := FreshManifest(nil, Start{Job: "job", Run: "run-0"})
	start := func(i int) { manifest = FreshManifest(manifest, Start{Job: "job", Run: fmt.Sprint("run-", i)}) }
	for i := range 20 { // runs that are all replaced before they have removed anything
		start(i + 1)
	}
	if len(manifest.OldRuns) != 20 {
		t.Errorf("%d old runs, want all 20, because their outputs are still there", len(manifest.OldRuns))
	}
	for i := range 20 {
		manifest.Swept = true
		start(i + 21)
	}
	if n := len(manifest.OldRuns); n != maxOldRuns+1 || manifest.OldRuns[n-1] != "run-39" || manifest.Swept {
		t.Errorf("old runs %v", manifest.OldRuns)
	}
}
