package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Optimize returns an equivalent plan with only the columns in keep. The plan must not be correlated.
func (c *Columns) Optimize(root *Node, keep []string, options Options) *Node {
	c.estimates.sizes = options.Rows
	root = c.hoistClock(c.stampArrivals(root))
	o := &optimizer{Columns: c, Options: options, parents: countParents(root), shared: map[*Node]*Node{}}
	root = o.push(root, nil)
	if slices.ContainsFunc(Postorder(root), callsExternal) {
		root = o.transform(o.transform(root, o.postponeCalls), o.liftCalls)
	}
	root = o.transform(root, o.narrower().pushLimit)
	root = o.stampRows(root, keep)
	root = o.transform(root, o.hashMultikey)
	root = o.transform(o.transform(root, topN), c.lookUpAfterSessions)
	root = o.surveyIndexes(o.transform(root, o.compareWithExtreme), keep)
	root = o.joinIndexes(o.transform(root, o.aggregateEagerly), keep)
	root = o.transform(root, c.identifyLookupRows)
	root = prune(o.transform(root, c.preserveKeys), keep)
	c.keyStampedRows(root)
	if o.applies(plan.DynamicFilterRule) {
		markDynamicFilters(root, ParentsOf(root))
	}
	o.markRangeJoins(root)
	return root
}
