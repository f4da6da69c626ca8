package lane

import (
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// workingCopies estimates how many copies of a computed value exist at once. Growing its buffer
// copies it, and so does a shuffle.
const workingCopies = 2

// Largest returns the operator with the most memory over all lanes, which must have stopped.
func (s *Set) Largest() (op string, bytes int64) {
	totals := map[string]int64{}
	for _, l := range s.lanes {
		for _, n := range l.nodes {
			totals[n.name] += n.memory()
			if totals[n.name] > bytes {
				op, bytes = n.name, totals[n.name]
			}
		}
	}
	return op, bytes
}

// memory estimates the bytes of an operator's state, its buffers and the values that it computes.
func (n *node) memory() (bytes int64) {
	if n.state != nil {
		bytes += n.state.Bytes()
	}
	if b, ok := n.op.(operator.Buffering); ok {
		bytes += b.Buffered()
	}
	return bytes + workingCopies*n.working
}

// minWorking is the size below which computed values are an ordinary batch, and no cause to fail.
const minWorking = 4 << 20

// charge records that an operator is computing values of the given size.
func (n *node) charge(bytes int64) {
	if bytes >= minWorking {
		n.working = max(n.working, bytes)
	}
}

// chargeOutput precedes the emission of a batch by a projection. Repeating a column costs the
// projection nothing, but the next operator may copy all of the batch at once.
func (n *node) chargeOutput(bytes int64) error {
	n.charge(bytes)
	if n.reserve != nil && bytes >= minWorking {
		return n.reserve(bytes)
	}
	return nil
}

// expressionLimit returns the limit for the expressions of a client's operator. One evaluation can
// outgrow the machine or take hours, so it cannot wait for the checks between two batches.
func (l *lane) expressionLimit(n *node) kernel.Limit {
	var last int64
	return func(bytes int64) error {
		n.charge(bytes)
		growth := bytes - last
		last = bytes
		if growth >= minWorking { // A function is about to allocate that much at once.
			return l.spiller.guard.Reserve(growth)
		}
		return l.interrupted()
	}
}
