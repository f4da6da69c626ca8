package inline

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// twoPhase gives an operator.TwoPhase its inputs in order. Run reads the build input first, but a node
// with several consumers may deliver the other input early. Those batches wait here.
type twoPhase struct {
	op      operator.TwoPhase
	build   int
	built   bool
	filters []*keyFilter
	passes  []*keyPass
	waiting []*batch.Batch
	bytes   int64 // of waiting
}

func newTwoPhase(op operator.TwoPhase, in []operator.RowType) *twoPhase {
	p := &twoPhase{op: op, build: op.BuildInput()}
	if op.DropsUnmatched() {
		p.filters = newKeyFilters(in)
	}
	return p
}

// holds notes a batch, and reports whether it has taken ownership because the batch must wait.
func (p *twoPhase) holds(n *node, input int, b *batch.Batch) bool {
	if input == p.build {
		in := n.In[input]
		p.filters = slices.DeleteFunc(p.filters, func(f *keyFilter) bool {
			return !f.add(b.Cols[in.Columns.FieldIndices(in.Key[f.key])[0]], b.Sel)
		})
		p.passes = slices.DeleteFunc(p.passes, func(k *keyPass) bool { return !k.add(b.Cols[k.from], n.all.Of(b)) })
	}
	if input == p.build || p.built {
		return false
	}
	b = batch.Compact(b)
	p.waiting, p.bytes = append(p.waiting, b), p.bytes+b.Bytes()+int64(len(b.Keys.Bytes)+12*b.N)
	return true
}

// endBuild starts the second phase.
func (p *twoPhase) endBuild(n *node) error {
	probe := 1 - p.build
	for _, f := range p.filters {
		if from := n.from[probe]; len(from.to) == 1 {
			f.seal()
			f.install(from, n.In[probe].Key[f.key])
		}
	}
	for _, k := range p.passes {
		k.deliver()
	}
	p.built, p.filters, p.passes = true, nil, nil
	for i, b := range p.waiting {
		p.waiting[i] = nil
		if err := n.take(probe, b); err != nil {
			return err
		}
	}
	p.waiting, p.bytes = nil, 0
	return nil
}
