package startup

import "golang.org/x/sync/errgroup"

// callsAtOnce is the number of sources or destinations that a start waits for at a time. A
// connector with few connections limits its calls further.
const callsAtOnce = 64

// forEach calls do for the indexes below n, concurrently.
func forEach(n int, do func(i int)) {
	if n == 1 {
		do(0)
		return
	}
	var calls errgroup.Group
	calls.SetLimit(callsAtOnce)
	for i := range n {
		calls.Go(func() error {
			do(i)
			return nil
		})
	}
	_ = calls.Wait() // no call fails
}

// forEachInGroups is like forEach, but the calls of one group run one after another, in order.
func forEachInGroups(n int, groupOf func(i int) string, do func(i int)) {
	var groups [][]int
	positions := map[string]int{} // in groups
	for i := range n {
		name := groupOf(i)
		at, isKnown := positions[name]
		if !isKnown {
			at = len(groups)
			positions[name], groups = at, append(groups, nil)
		}
		groups[at] = append(groups[at], i)
	}
	forEach(len(groups), func(at int) {
		for _, i := range groups[at] {
			do(i)
		}
	})
}
