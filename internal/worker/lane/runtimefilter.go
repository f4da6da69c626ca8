package lane

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/planner"
)

// runtimeFilter wraps the filter of a downstream operator, so that metrics count the rejected rows
// as if they had been sent.
type runtimeFilter struct {
	operator.RuntimeFilter
	from *node
	path []*node // any local KeyBys, then the operator that filters
}

// newRuntimeFilter returns the filter that the planner has pushed into from, or nil.
func newRuntimeFilter(n *planner.Node, from *node) operator.RuntimeFilter {
	if !n.Enabled.Has(operator.MaterializeLate) {
		return nil
	}
	f := &runtimeFilter{from: from}
	for at := from; f.RuntimeFilter == nil; {
		at = at.to[0].(*node)
		f.path = append(f.path, at)
		f.RuntimeFilter, _ = at.op.(operator.RuntimeFilter)
	}
	return f
}

// Prefilter implements operator.RuntimeFilter.
func (c *runtimeFilter) Prefilter(b *batch.Batch, dst []int32) []int32 {
	before := len(dst)
	last := c.path[len(c.path)-1]
	leave := last.scope.enter(last.call(nil))
	dst = c.RuntimeFilter.Prefilter(b, dst)
	leave()
	ignored := int64(b.Len() - (len(dst) - before))
	for _, n := range c.path {
		n.counts.in += ignored
		if n != last {
			n.counts.out += ignored
		}
	}
	c.from.counts.out += ignored
	return dst
}
