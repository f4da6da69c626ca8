package sabot

import (
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/plan"
)

// Changes returns the changes of a stream as rows of their own, which are never retracted. The text
// column op follows the columns of the stream: insert for a row that has become part of the result, and
// delete for one that no longer is. A row whose values change is deleted as it was and inserted as it
// is. The rows of a stream without retractions are all inserts.
func (s *Stream) Changes() *Stream {
	out, n := s.then(plan.KindChanges, "", nil)
	n.Changes = &plan.ChangesSpec{Op: "op"}
	return out
}

// Final returns the rows of a stream that have not been retracted when its input ends. A stream without
// retractions passes at once. State is stored under name.
//
// If the input goes on after its end, the next end adds the changes since then. They may retract rows
// that have been published, which stops the job if its sink can only add rows.
func (s *Stream) Final(name string) *Stream {
	out, n := s.then(plan.KindFinal, name, nil)
	if name == "" {
		s.job.problem(n.At, "Final needs a name, under which its state is stored")
	}
	return out
}

// changes reports whether rows of s may be retracted, as far as the operators alone can tell.
func (s *Stream) changes() bool {
	var change func(n *plan.Node) bool
	change = func(n *plan.Node) bool {
		switch n.Kind {
		case plan.KindSource:
			return connectors.IsChangelog(n.Impl)
		case plan.KindAggregate, plan.KindTop, plan.KindOver:
			return true
		case plan.KindWindow, plan.KindSession, plan.KindProcess, plan.KindChanges, plan.KindFinal:
			return false
		case plan.KindJoin:
			if n.Join.How != plan.InnerJoin && n.Join.How != plan.SemiJoin {
				return true
			}
		}
		return slices.ContainsFunc(n.Inputs, func(in int) bool { return change(s.job.nodes[in]) })
	}
	return change(s.node)
}

// changesOf returns the change of each key in a checkpoint: the row that it has now, or the one that it has
// no longer.
func (s *Stream) changesOf(key []string) *Stream {
	out, n := s.KeyBy(key...).stream.then(plan.KindChanges, "", nil)
	n.Changes = &plan.ChangesSpec{Op: connectors.OpColumn, Key: slices.Clone(key)}
	return out
}
