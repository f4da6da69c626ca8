package node

import (
	"fmt"
	"math/bits"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// largeState is the number of rows at which the unbounded state of an operator first gets a warning.
const largeState = 10_000_000

// growthWatch warns when unbounded state reaches largeState, and again each time it doubles.
//
// The plan alone does not justify a warning: a GROUP BY over countries is unbounded too, but stops
// growing at once. The thresholds are fixed, so a series of short runs warns as often as one long run.
type growthWatch struct {
	notice    func(string)
	operators []unboundedOperator
}

type unboundedOperator struct {
	name    string
	warning string
	passed  int // the number of thresholds that its state has reached
}

func newGrowthWatch(p *plan.Plan, first *pb.Manifest, notice func(string)) *growthWatch {
	w := &growthWatch{notice: notice}
	if p.Script == nil {
		return w // The warnings and their remedies are in terms of SQL.
	}
	rows := checkpoint.CompactedRows(first)
	for _, n := range p.Nodes {
		if warning := p.StateWarning(n); warning != "" {
			w.operators = append(w.operators, unboundedOperator{n.Name, warning, thresholdsPassed(rows[n.Name])})
		}
	}
	return w
}

// observe checks a committed manifest. Calls must not overlap.
func (w *growthWatch) observe(manifest *pb.Manifest) {
	if len(w.operators) == 0 {
		return
	}
	rows := checkpoint.CompactedRows(manifest)
	for i, o := range w.operators {
		if passed := thresholdsPassed(rows[o.name]); passed > o.passed {
			w.operators[i].passed = passed
			w.notice(fmt.Sprintf("Warning: %s. This state has grown to %d million rows.", o.warning, rows[o.name]/1e6))
		}
	}
}

func thresholdsPassed(rows int64) int { return bits.Len64(uint64(rows / largeState)) }
