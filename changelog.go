package sabot

import (
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Changes converts a changelog to an append-only stream. It appends the string column op, which is
// "insert" or "delete". An update appears as a delete of the old row and an insert of the new row.
// If s is already append-only, every row is an insert.
//
// If the log of a join, aggregate, top-N or window function goes straight to a committed sink without a
// key, an insert and a delete of equal rows cancel out within a checkpoint, and within an output of a
// transactional sink.
func (s *Stream) Changes() *Stream {
	out, n := s.then(plan.KindChanges, "", nil)
	n.Changes = &plan.ChangesSpec{Op: "op"}
	return out
}

// Final buffers a changelog and emits the rows that remain when the input ends. An append-only
// stream passes through immediately. The name identifies the operator's state.
//
// If a later run reads more input, it emits the differences when that input ends. They may retract
// published rows, which stops the job if the sink is append-only.
func (s *Stream) Final(name string) *Stream {
	out, n := s.then(plan.KindFinal, name, nil)
	s.job().requireName(n, "Final")
	return out
}

// View keeps the current rows of the stream in the job's state, as a materialized view. Anyone who
// can read the bucket can query it in SQL, whether the job runs or not. The stream may be a
// changelog, and may have duplicates.
//
// Queries that name a value for each key column read only the rows with these values. The key need
// not be unique. It defaults to a unique key that the plan implies, such as the grouping columns of
// an aggregate, and otherwise to all columns.
//
// A view may have the name of an operator, because its own operator gets the suffix ".view".
func (s *Stream) View(name string, key ...string) *View {
	if len(key) > 0 {
		s = s.KeyBy(key...).stream
	} else {
		s = s.step(plan.KeyBySpec{})
	}
	_, n := s.then(plan.KindView, name+".view", nil)
	n.View = &plan.ViewSpec{Name: name}
	return &View{s.job(), n}
}

// View is a materialized view of a job.
type View struct {
	job  *Job
	node *plan.Node
}

// History makes the job keep the changes of the view for at least d. Other jobs and subscriptions
// then read only these changes, and queries can read the view as it was. The duration may differ at
// each start.
func (v *View) History(d time.Duration) {
	if d < 0 {
		v.job.Problem(v.node.At, fmt.Errorf("the history of view %q cannot be negative", v.node.View.Name))
	}
	v.node.View.History = d
}
