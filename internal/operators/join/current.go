package join

import (
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/plan"
)

// A join with plan.JoinSpec.Current is half of a symmetric hash join: the stream, which is the first
// input, only probes, and the table is only stored. The lane decides when the stream's rows arrive.

// checkCurrent returns an error if the options or the inputs do not suit such a join.
func checkCurrent(s *plan.JoinSpec, stream operator.RowType) error {
	switch {
	case s.How != plan.InnerJoin && s.How != plan.LeftJoin, s.Within != nil, s.Window != nil, s.Keep > 0:
		return errors.New("CurrentRows needs an inner or left join without Within, InWindow or KeepFor")
	case stream.Changelog: // a retraction would find other rows than its insert did
		return fmt.Errorf("only append-only rows can look up the current rows of a table, but those of %q can "+
			"change: join without FOR SYSTEM_TIME AS OF (CurrentRows in Go), or aggregate sessions in a subquery "+
			"before the join", stream.From)
	}
	return nil
}

// planCurrent removes the retention rules that assume that both sides probe.
func (j *joinPlan) planCurrent() {
	stream, table := j.sides[0], j.sides[1]
	j.sides[0] = joinSide{fields: stream.fields, outer: stream.outer, isOrdered: true, latest: true}
	j.sides[1] = joinSide{fields: table.fields, retracts: table.retracts, isOrdered: true}
}

// currentTraits returns the traits of the output, which are those of the stream.
func (j *joinPlan) currentTraits() operator.Traits {
	t := j.names.in[0].Project(j.out.namesOf(0))
	if table := j.names.in[1]; !table.Changelog || !table.IsUnique(table.Key) {
		t.Unique = nil
	}
	return t
}

// processCurrent takes the place of process.
func (j *join) processCurrent(out operator.Collector) error {
	if j.in == 0 && j.keys.Complete() { // a key that the table lacks needs no slot
		j.slots = j.keys.Find(j.b.Hashes, j.b.Keys, j.b.Sel, j.slots)
		return j.probeOnly(out)
	}
	j.slots = j.keys.Slots(j.b.Hashes, j.b.Keys, j.b.Sel, j.slots)
	if j.in == 0 {
		j.prefetch()
		return j.probeOnly(out)
	}
	if err := j.prepareProbes(out); err != nil {
		return err
	}
	table := j.state[1]
	table.bind(j.b)
	for v := range j.probes {
		if !j.probes[v].null {
			j.store(table, v)
		}
	}
	table.writeValues()
	return nil
}
