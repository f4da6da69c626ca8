package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A build ends in several swaps, so that a slow result delays no other. A result shares its swap
// with the results that read it, or else a reader could see the new rows of one beside the earlier
// rows of the other.

// PlanSwaps divides the build of a manifest, if it has one, into swaps. p must be its plan.
func PlanSwaps(manifest *pb.Manifest, p *plan.Plan) {
	build := manifest.Build
	if build == nil {
		return
	}
	var results []*plan.Node
	viewsAt := map[*plan.Node][]int{} // the views whose rows a node has, as indexes into results
	isBuilding := setOf(build.Results)
	for _, n := range p.Nodes {
		if !isBuilding[n.Name] {
			continue
		}
		if n.View != nil {
			rows := p.RowsOfView(n)
			viewsAt[n] = append(viewsAt[n], len(results))
			viewsAt[rows] = append(viewsAt[rows], len(results))
		}
		results = append(results, n)
	}
	isSource, isBackfill := setOf(build.Sources), map[string]bool{}
	for _, b := range build.Backfills {
		isBackfill[b.Operator] = true
	}
	own, together := make([]*pb.Swap, len(results)), newDisjointSets(len(results))
	for i, result := range results {
		own[i] = &pb.Swap{Results: []string{result.Name}}
		p.WalkUpstream(result, func(n *plan.Node) bool {
			if isSource[n.Name] {
				own[i].Sources = append(own[i].Sources, n.Name)
			} else if isBackfill[n.Name] {
				own[i].Backfills = append(own[i].Backfills, n.Name)
			}
			for _, view := range viewsAt[n] {
				together.join(i, view)
			}
			return true
		})
	}
	build.Swaps = mergeSwaps(own, together)
}

// mergeSwaps returns one swap for each set, in the order of their first members.
func mergeSwaps(own []*pb.Swap, sets disjointSets) (swaps []*pb.Swap) {
	merged := map[int]*pb.Swap{}
	for i, s := range own {
		into := merged[sets.find(i)]
		if into == nil {
			into = &pb.Swap{}
			merged[sets.find(i)] = into
			swaps = append(swaps, into)
		}
		into.Results = append(into.Results, s.Results...)
		into.Sources = append(into.Sources, s.Sources...)
		into.Backfills = append(into.Backfills, s.Backfills...)
	}
	for _, s := range swaps {
		s.Sources = slices.Compact(slices.Sorted(slices.Values(s.Sources)))
		s.Backfills = slices.Compact(slices.Sorted(slices.Values(s.Backfills)))
	}
	return swaps
}

// disjointSets is a union-find structure. Each element holds its parent.
type disjointSets []int

func newDisjointSets(n int) disjointSets {
	sets := make(disjointSets, n)
	for i := range sets {
		sets[i] = i
	}
	return sets
}

func (s disjointSets) find(i int) int {
	for s[i] != i {
		s[i] = s[s[i]]
		i = s[i]
	}
	return i
}

func (s disjointSets) join(a, b int) { s[s.find(a)] = s.find(b) }

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// swapOf returns what the operator of a result waits for. For any other name, that is the whole
// build.
func swapOf(build *pb.Build, operator string) *pb.Swap {
	if s := find(build.GetSwaps(), func(s *pb.Swap) bool { return slices.Contains(s.Results, operator) }); s != nil {
		return s
	}
	whole := &pb.Swap{Results: build.GetResults(), Sources: build.GetSources()}
	for _, b := range build.GetBackfills() {
		whole.Backfills = append(whole.Backfills, b.Operator)
	}
	return whole
}

// settleSwaps ends the swaps whose backfills are complete, and whose sources are not behind.
func settleSwaps(manifest *pb.Manifest, isHeld func(result string) bool, isBehind map[string]bool) {
	build := manifest.Build
	unfinished := map[string]*pb.Backfill{}
	for _, b := range build.Backfills {
		unfinished[b.Operator] = b
	}
	var ended []*pb.Swap
	for _, s := range build.Swaps {
		if slices.ContainsFunc(s.Sources, func(source string) bool { return isBehind[source] }) {
			continue
		}
		isComplete := !slices.ContainsFunc(s.Results, isHeld)
		for _, name := range s.Backfills {
			if b := unfinished[name]; b != nil {
				b.Waits = false // the stored rows have all their columns
				isComplete = false
			}
		}
		if isComplete {
			ended = append(ended, s)
		}
	}
	for _, s := range ended {
		endSwap(manifest, s)
	}
}

// endSwap shows the results of a swap. Its sources leave the build even if other swaps read them:
// they have caught up, and visible results now depend on them.
func endSwap(manifest *pb.Manifest, s *pb.Swap) {
	build := manifest.Build
	for _, operator := range s.Results {
		if r := RecordOf(manifest, operator); r != nil { // an index has none
			r.Failures = 0
		}
	}
	build.Results = without(build.Results, s.Results)
	build.Sources, build.Whole = without(build.Sources, s.Sources), without(build.Whole, s.Sources)
	build.Swaps = slices.DeleteFunc(build.Swaps, func(other *pb.Swap) bool { return other == s })
	for _, other := range build.Swaps {
		other.Sources = without(other.Sources, s.Sources)
	}
}

func without(all, some []string) []string {
	return slices.DeleteFunc(all, func(name string) bool { return slices.Contains(some, name) })
}
