package sim

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// mutation switches off a rule, or a set of rules that cover each other. The named scenario must
// then fail; if none is named, some random history must.
type mutation struct {
	rules    []string
	scenario string
	// seed is one that is known to fail, if most do not. It is tried first; when the simulation changes,
	// others may have to follow.
	seed int64
	kind Kind
}

const tombstone = "a tombstone's segment is split, compacted on one side, merged"

func mutations() []mutation {
	all := []mutation{
		{rules: []string{NoTerm, NoGeneration}, scenario: "a new coordinator reuses the number of a delayed report"},
		{rules: []string{IgnoreBounds}, scenario: tombstone},
		{rules: []string{WideBounds}, scenario: tombstone},
		{rules: []string{AlwaysBottom}, scenario: "compaction of tombstones above older rows"},
		{rules: []string{NoNonce}, scenario: "identical bodies"},
		{rules: []string{OwnNonce}, scenario: "CAS answer lost"},
		{rules: []string{OtherBytes}, scenario: "CAS applied late, after a timeout"},
		{rules: []string{NoFloor}, scenario: "compaction ends after it was given up, and its output is deleted"},
		{rules: []string{SweepOnce}, scenario: "fresh against a frozen publisher of an earlier run"},
		{rules: []string{NoClonePin}, seed: 13},
		{rules: []string{ForeignDeletes}, scenario: "clone drops objects of the source job without deleting them"},
		{rules: []string{UnaskedIdle}, seed: 765},
		{rules: []string{OneWatermark}},
		{rules: []string{LowestInput}},
		{rules: []string{StaleNotices}, scenario: "a notice arrives in the next generation"},
		{rules: []string{IgnoreGaps}, scenario: "notice lost"},
		{rules: []string{KeepDuplicates}, scenario: "notices duplicated"},
		{rules: []string{NoChecksum}, scenario: "shuffle object damaged"},
		{rules: []string{BarrierCredit}, scenario: "a barrier passes a stage without credits"},
		{rules: []string{SharedCredits}, scenario: "backpressure in both stages"},
		{rules: []string{NoSweep}, scenario: "worker dies between upload and notice"},
		{rules: []string{NoExtraCheckpoint}, scenario: "a watermark lags in an idle job"},
		{rules: []string{AnyVersion}, scenario: "a barrier overtakes the successor of a shard"},
		{rules: []string{StalePeers}, scenario: "a lane without rows adopts a listing before its peer"},
		{rules: []string{ListsAgain}, kind: Live},
		{rules: []string{EarlySuccessors}, kind: Live},
		{rules: []string{Unsettled}, kind: Live, seed: 100},
		{rules: []string{SilentLoss}, kind: Live},
		{rules: []string{SweepDefinitions}, kind: Invocations},
		{rules: []string{EarlySweep}, kind: Invocations},
		{rules: []string{RebaseOn412}, kind: Invocations},
		{rules: []string{ReuseNames}, kind: Invocations},
		{rules: []string{ShowPartial}, kind: Logged},
		{rules: []string{KeepLog}, kind: Logged},
		{rules: []string{SilentExpiry}, kind: Logged},
		{rules: []string{BlurCheckpoints}, kind: Logged, seed: 1138},
		{rules: []string{CollectReplaced}, kind: Edited, seed: 270},
		{rules: []string{KeepReplaced}, kind: Edited, seed: 575},
		{rules: []string{EarlierListing}, kind: Synced, seed: 554},
	}
	for _, rule := range []string{
		HalfReport, NoRestart, NoRowBounds, AppendCompact, TornOutputs, NoInputCheck, MixPeriods,
		AmbiguousDone, RebaseOn412, SweepAll, NoPins, PinAfterCopy, RunlessNames, EarlyPublish, DropEarly,
		FinishEarly, ReuseNames, KeepNumbers, KeepGeneration, EagerWatermark, SkipEmptyBarriers, EarlyNotice,
		OwnRowsFirst, AnyOrder, FreezeEarly, BehindBarrier, PartialCommit, EarlyDelete, KeepShuffles, OwnSummary,
		ClosePartial, NoMerge, MergeClosed,
	} {
		all = append(all, mutation{rules: []string{rule}})
	}
	for _, rule := range []string{
		ShowUnbuilt, PublishUnbuilt, ReplaceUnbuilt, SwapUnreplayed, SwapBehind, SwapPartial, SwapInSteps,
		ReplayAgain, LateProgress, PassUnreplayed,
	} {
		all = append(all, mutation{rules: []string{rule}, kind: Edited})
	}
	for _, rule := range []string{IgnoreAllowance, MoveAfterCommit, MoveAfterPin, MoveBelowFloor} {
		all = append(all, mutation{rules: []string{rule}, kind: Inlined})
	}
	for _, rule := range []string{JoinOpenRound, AnswerUncommitted, AnswerHeld} {
		all = append(all, mutation{rules: []string{rule}, kind: Synced})
	}
	return all
}

func without(names ...string) Rules {
	rules := Rules{}
	for _, n := range names {
		rules[n] = true
	}
	return rules
}

// TestMutations switches off each protocol rule. Some history must then violate an invariant, which
// shows that the rule is needed and tested.
func TestMutations(t *testing.T) {
	tier.Integration(t)
	for _, l := range mutations() {
		t.Run(strings.Join(l.rules, " and "), func(t *testing.T) {
			run, n := func(seed int64) Outcome { return Seed(seed, *stepsFlag, without(l.rules...), l.kind) }, int64(4000)
			for _, sc := range scenarios() {
				if sc.name == l.scenario {
					run, n = func(seed int64) Outcome { return sc.run(seed, without(l.rules...)) }, 8
				}
			}
			for i := range n {
				seed := (l.seed + i) % n
				if o := run(seed); o.Violation != "" && !strings.HasPrefix(o.Violation, notReached) {
					t.Logf("seed %d, step %d: %.200s", seed, o.Step, o.Violation)
					return
				}
			}
			t.Errorf("none of %d histories fails without the rule", n)
		})
	}
}

// TestRulesThatOthersCover switches off all rules for which no failing history is known; see the
// package documentation. If one of them begins to matter, this test fails.
func TestRulesThatOthersCover(t *testing.T) {
	tier.Integration(t)
	rules, n := without(NoRequestGeneration, NoRun), int64(300)
	if !tier.IsFull() {
		n = 30
	}
	for seed := range n {
		if o := Seed(seed, *stepsFlag, rules, Steady); o.Violation != "" {
			t.Fatalf("seed %d, step %d: %s", seed, o.Step, o.Violation)
		}
	}
	for _, sc := range scenarios() {
		if o := sc.run(0, rules); o.Violation != "" {
			t.Errorf("%s: step %d: %s", sc.name, o.Step, o.Violation)
		}
	}
}
