package rank

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/plan"
)

// topForm is how the operator works. It depends on the rows of the input.
type topForm string

const (
	// bestForm keeps the best row of each key as its values.
	bestForm topForm = "best"
	// rankedForm keeps entries of rows.
	rankedForm topForm = "ranked"
	// datedForm keeps entries of rows until the watermark has passed the event time that all rows of a key
	// share. Its output is append-only.
	datedForm topForm = "dated"
	// firstForm emits the first row of each key by event time. Its output is append-only too.
	firstForm topForm = "first"
	// lastForm keeps the latest row of each run of rows.
	lastForm topForm = "last"
)

func topFormOf(s *plan.TopSpec, in operator.RowType) topForm {
	switch {
	case s.N == 1 && s.By == nil && !s.Latest && !s.Ties && s.Rank == "" && !in.Changelog:
		return firstForm
	case in.Timed && slices.ContainsFunc(in.Key, func(c string) bool { return slices.Contains(in.TimeKeys, c) }):
		return datedForm
	case s.Within > 0:
		return lastForm
	case s.N == 1 && !s.Ties && !in.Changelog:
		return bestForm
	}
	return rankedForm
}
