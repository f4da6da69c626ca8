package run

import (
	"cmp"
	"fmt"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/plan"
)

// warnUnbounded warns about operators that wait for the end of an unbounded input, and would
// therefore never emit.
func (r *jobProcess) warnUnbounded(graph *planner.Graph) {
	unbounded := make([]string, len(graph.Nodes)) // by node: why its input is unbounded
	for i, n := range graph.Nodes {               // in topological order
		switch {
		case n.Spec.Source == nil:
		case r.discoverer(n.Spec.Name) != nil:
			unbounded[i] = fmt.Sprintf("the source %q never ends", n.Spec.Name)
		case r.live(n.Spec.Name):
			unbounded[i] = "the input does not end in a run with --until-idle"
		}
		for _, in := range n.Spec.Inputs {
			unbounded[i] = cmp.Or(unbounded[i], unbounded[in])
		}
		if n.Out.Delay == base.EndOfTime && unbounded[i] != "" {
			r.opt.Notice(fmt.Sprintf("Warning: the last row of each key waits in %q for the next row, and windows after it "+
				"wait for the end of the input, but %s. To limit the wait, add lookahead: 1h to over (Lookahead in Go).",
				n.Spec.Name, unbounded[i]))
		}
		if n.Spec.Kind == plan.KindFinal && n.In[0].Changelog && unbounded[i] != "" {
			r.opt.Notice(fmt.Sprintf("Warning: the rows of %q are emitted only when the input ends, but %s. "+
				"To get results earlier, write the "+
				"changes (changes: true in a job file, or Changes in Go), or use a table or a compacted topic with a key.",
				n.Spec.Name, unbounded[i]))
		}
	}
}
