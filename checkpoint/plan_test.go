package checkpoint

import (
	"runtime"
	"testing"
	"weak"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestManifestsShareTheirPlanUntilTheLastIsGone(t *testing.T) {
	planOf := func(manifest *pb.Manifest) weak.Pointer[plan.Plan] {
		p, err := PlanOf(manifest)
		check(t, err)
		return weak.Make(p)
	}
	awaitRelease := func(p weak.Pointer[plan.Plan]) {
		tier.Wait(t, "the release of a plan", func() bool {
			runtime.GC()
			return p.Value() == nil
		})
	}
	first := definedManifest("and shared")
	second := TakeOver(first)
	shared, other := planOf(first), planOf(definedManifest("and edited"))
	if planOf(second) != shared || other == shared {
		t.Fatal("only equal plans must be shared")
	}
	runtime.KeepAlive(first)

	awaitRelease(other)
	if planOf(second) != shared {
		t.Error("the plan was released with its first manifest")
	}
	awaitRelease(shared)
}

func TestUnreadablePlansAreCorrupt(t *testing.T) {
	for _, manifest := range []*pb.Manifest{nil, {}, {Plan: []byte(`{"nodes":[`)}} {
		if _, err := PlanOf(manifest); base.KindOf(err) != base.Corrupt {
			t.Errorf("the plan %q gave %v", manifest.GetPlan(), err)
		}
	}
}
