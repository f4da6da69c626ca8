package outline

import "github.com/sabot-stream/sabot/internal/plan"

// Stream is the output of a node of an outline.
type Stream struct {
	job  *Job
	node *plan.Node
}

// Job returns the outline that has the stream.
func (s *Stream) Job() *Job { return s.job }

// Node returns the node that produces the stream. Its options may be changed until Job.Plan is called.
func (s *Stream) Node() *plan.Node { return s.node }

// Then adds an operator that reads s. If its expressions call external functions, it also adds the steps for these.
func (s *Stream) Then(spec plan.Spec) *Stream {
	steps, err := plan.LiftCalls(spec, s.job.Function)
	if err != nil {
		s.job.Mistake(s.job.Here(), "%v", err)
	}
	for _, step := range steps {
		s = s.job.Add(step, s)
	}
	return s
}

// Late returns the late rows of the operator that produces s.
func (s *Stream) Late() *Stream {
	if late := s.job.lateRows[s.node]; late != nil {
		return late()
	}
	return s.Then(plan.LateRowsSpec{})
}

// EndsOperator declares that s is a projection that belongs to the operator before it. Late then calls late.
func (s *Stream) EndsOperator(late func() *Stream) { s.job.lateRows[s.node] = late }
