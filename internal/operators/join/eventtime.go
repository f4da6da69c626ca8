package join

import (
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
)

// eventTime derives how the output columns relate to the event time, from the bounds that the join puts on the
// times of its inputs.
func (j *joinPlan) eventTime() eventtime.Trait {
	in := j.names.in
	if len(in[0].EventTime.Columns) == 0 || len(in[1].EventTime.Columns) == 0 || j.spec.Window != nil {
		return eventtime.Trait{Settles: j.isSettling}
	}
	qualified := func(side int, column string) string { return j.names.qualified(pairColumn{side, column}) }
	var conditions []plan.Expr
	if j.spec.Where != nil {
		conditions = j.where.Conjuncts()
	}
	for k := range min(len(in[0].Key), len(in[1].Key)) {
		conditions = append(conditions, plan.Col(qualified(0, in[0].Key[k])).Eq(plan.Col(qualified(1, in[1].Key[k]))))
	}
	join := eventtime.Join{
		Kind:        j.spec.How,
		Left:        in[0].EventTime.Rename(func(c string) []string { return []string{qualified(0, c)} }),
		Right:       in[1].EventTime.Rename(func(c string) []string { return []string{qualified(1, c)} }),
		Constraints: eventtime.Constraints(conditions...),
	}
	distance := join.Distance()
	if within := j.spec.Within; within != nil {
		distance.Lo, distance.Hi = -within.Before, within.After
	}
	var joined eventtime.Trait
	switch {
	case j.spec.How == plan.SemiJoin && !j.isSettling:
		if j.spec.Within != nil { // see delay
			joined = join.Left
		}
	case j.spec.How == plan.InnerJoin || j.spec.Within != nil:
		joined = join.Result(distance)
	}
	joined.Settles = j.isSettling
	return joined.Rename(func(name string) []string {
		c, err := j.names.find(name)
		if err != nil { // a semi or anti join hides its second input
			return nil
		}
		return j.out.namesOf(c.side)(c.name)
	})
}

// delay returns RowType.Delay. A row of a semi join keeps its own time, although it waits for its match.
func (j *joinPlan) delay() base.Time {
	if j.spec.How != plan.SemiJoin || j.spec.Within == nil || j.isSettling {
		return 0
	}
	return max(0, j.reach[0])
}
