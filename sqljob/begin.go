package sqljob

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// An INSERT that begins now reads the sources and views that the job already has, from their
// committed positions. The boundary is therefore exact: it gets the rows that the job had not read
// at the edit. The tables that it only looks up are complete, as for any other statement.

const beginsWithView = "create a materialized view with the query and let the job build it; then add the INSERT, " +
	"and select from that view"

// inputKey identifies a table or a view in plan.Query.Follows.
func (c *compiler) inputKey(t *algebra.Table) string {
	if s := c.sources[t]; s != nil {
		return s.table
	}
	return t.ID
}

// continuesWith reports whether a result gets only the further rows of a table.
func (c *compiler) continuesWith(q *result, t *algebra.Table) bool {
	return q.Follows[c.inputKey(t)] > 0
}

// beginNow plans a new result again, so that it skips the rows that the job has read. A table that
// the job has not read stays as it is, and the start decides whether that is acceptable.
func (c *compiler) beginNow(q *result) (*result, error) {
	follows := map[string]int{}
	for _, s := range q.Scans {
		t := q.tables[s.Table]
		if t == nil || q.OnlyLooksUp(t.ID) {
			continue
		}
		switch source := c.sources[t]; {
		case c.viewTables[t] != nil:
			follows[t.ID] = q.revision
		case source == nil: // a constant, or a stream of the Go program, which has no history anyway
		case t.Changing:
			// A change names the row that it replaces, which the job must have stored.
			stored, isStored := c.Stored[q.Shares[t.ID]]
			if !isStored || !source.isStoredIn(stored, slices.Collect(maps.Keys(s.Columns)), false) {
				return nil, fmt.Errorf("the INSERT into %q cannot begin now, because the job does not store the columns "+
					"that it reads from %q: %s", q.name, t.Name, beginsWithView)
			}
			follows[source.table] = q.revision
		default:
			for revision := c.Earlier.Revision; revision > 0; revision-- { // the oldest is the least likely to be behind
				if c.EarlierInput(sourceName(source.table, revision)).Table == t.ID {
					follows[source.table] = revision
				}
			}
		}
	}
	again, err := catalog{compiler: c, revision: q.revision, follows: follows}.bindQuery(q.relation, nil)
	if err != nil {
		return nil, fmt.Errorf("%w\nAn INSERT that begins now has the columns with which the job began to read its "+
			"tables. To use a newer column, declare it", err)
	}
	q = c.plan(again, nil, false)
	q.Follows = follows
	return q, nil
}

// checkBeginning refuses an INSERT that has skipped rows without which its results would be wrong.
func (c *compiler) checkBeginning(q *result) error {
	if q.optimized == nil { // the start that planned it has checked it
		return nil
	}
	skipsChanges := false
	for _, t := range q.tables {
		skipsChanges = skipsChanges || (t.Changing && c.continuesWith(q, t))
	}
	keepsRows := algebra.Contains(q.optimized, algebra.AggregateOp, algebra.TopOp, algebra.WindowOp, algebra.TimeWindowOp,
		algebra.DuringOp, algebra.MatchOp, algebra.LookupOp)
	switch {
	case len(q.Follows) > 0 && algebra.Contains(q.optimized, algebra.JoinOp, algebra.DeltaJoinOp, algebra.AsOfOp):
		return errors.New("this INSERT begins now, so its join would lack the earlier rows of its inputs: look the " +
			"table up with FOR SYSTEM_TIME AS OF proctime(), or " + beginsWithView)
	case skipsChanges && keepsRows:
		return errors.New("this INSERT begins now, so its query would get changes of rows that it has never seen: " +
			beginsWithView)
	}
	return nil
}
