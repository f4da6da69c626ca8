package lane

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// chooser passes the question which rows are needed on to the operator that reads them. The rows left out count
// as if they had been sent.
type chooser struct {
	operator.RuntimeFilter
	from *node
	path []*node // that the rows pass, up to the one that chooses
}

// ask connects an operator that can leave out rows with the next one, if that ignores some. The targets must be
// known.
func (n *node) ask() {
	asker, ok := n.op.(operator.Asker)
	if !ok {
		return
	}
	c := &chooser{from: n}
	for at := n; len(at.to) == 1; {
		if at, ok = at.to[0].(*node); !ok {
			return
		}
		c.path = append(c.path, at)
		if c.RuntimeFilter, ok = at.op.(operator.RuntimeFilter); ok {
			asker.Ask(c)
			return
		}
		if !operator.IsPassThrough(at.op) {
			return
		}
	}
}

// Prefilter implements operators.Chooser.
func (c *chooser) Prefilter(b *batch.Batch, dst []int32) []int32 {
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
