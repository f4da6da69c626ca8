package sqljob

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// emission says when the rows of a result appear.
type emission struct {
	// isFinal is set if windows emit each result once, when they close.
	isFinal bool
	// mustAppend is set if the statement is refused unless all of its rows become final.
	mustAppend bool
}

// emissionOf returns the emission of a result with an option. Only a result that holds exactly its current rows
// shows open windows by default.
func emissionOf(emit declared.Emit, holdsRows, onlyAppends bool) emission {
	return emission{
		isFinal:    emit == declared.EmitFinal || (emit == "" && !holdsRows),
		mustAppend: emit == declared.EmitFinal || onlyAppends,
	}
}

// timing returns a statement's requirements for its operators.
func (q *query) timing() algebra.Timing { return algebra.TimingOf(q.isFinal, q.ttl() > 0) }

// readsTime reports whether a statement has windows, or reads a table with a watermark, also through views.
func (c *compiler) readsTime(q *query) bool {
	for _, t := range q.tables {
		if v := c.viewTables[t]; t.EventTime != "" || (v != nil && v.readsTime) {
			return true
		}
	}
	return q.traits.HasTimeWindow
}

// needsFinalRows reports whether a result must compute a view again, without the rows of its open windows.
func (c *compiler) needsFinalRows(q *result, t *algebra.Table) bool {
	v := c.viewTables[t]
	if v == nil || !t.Changing || v.isFinal || !q.ReadsFinalRows(t.ID) {
		return false
	}
	if c.continuesWith(q, t) { // computing the view again would repeat the rows that the result must skip
		return false
	}
	// A result that can take changes gets them, unless that would merely expose the open windows.
	return c.TypeOf(v.computed).EventTime.Settles || (q.mustAppend && v.readsTime)
}

// checkReplacedRows refuses a result that would keep both rows of a key that a view has forgotten. The view replaces the
// old row, but its readers get only the new one.
func (c *compiler) checkReplacedRows(q *result) error {
	for _, s := range q.Scans {
		v := c.viewTables[q.tables[s.Table]]
		if v == nil || c.TypeOf(v.computed).Forgets == "" {
			continue
		}
		// With a TTL of its own, an aggregation or a top-N also forgets keys, but it does not pass on the view's.
		regroups := q.traits.HasAggregate || q.traits.HasTop
		if s.LookedUp || (q.mayStartOver && (regroups || c.TypeOf(q.root).Forgets == "")) {
			return fmt.Errorf("with state_ttl, the view %q forgets keys without retracting their rows, so this query would "+
				"count a key twice if it returns: compute that when you read the view, or give the view state_ttl = 'off'", v.name)
		}
	}
	return nil
}

// sorted applies the ORDER BY of an INSERT. With LIMIT or DISTINCT ON, that clause selects the rows instead.
func sorted(r binder.Relation, q *parser.Query) binder.Relation {
	body, _ := q.Body.(*parser.Select)
	selectsRows := q.Limit != nil || q.Offset != nil || (body != nil && body.DistinctOn != nil)
	if q.OrderBy != nil && len(r.Order) > 0 && !selectsRows {
		r.Node = &algebra.Node{Op: algebra.SortOp, Inputs: []*algebra.Node{r.Node}, Order: r.Order}
	}
	return r
}

// checkFinal returns an error if the rows of a result can change, although it must append them.
func (c *compiler) checkFinal(q *result, emit declared.Emit) error {
	if !q.mustAppend || !c.TypeOf(q.root).Changelog || c.readsOnlyChanges(q) {
		return nil
	}
	cause := c.causeOfChanges(q)
	if cause != "" {
		cause += ". "
	}
	if emit == declared.EmitFinal {
		return fmt.Errorf("the rows of this query can change, but emit = 'final' needs rows that cannot: %sTo get the "+
			"changes instead, remove that option", cause)
	}
	return errors.New("the rows of this query can change, but the table can only append them: " + cause +
		"To write such rows, add final = true to its options to write the result when the input ends, or changes = true to " +
		"write each insert and delete, or use a postgres, iceberg or compacted kafka table with a PRIMARY KEY")
}

// causeOfChanges names the clause that lets the rows of a result change. It is empty if the result has kept its nodes,
// and only the options of its table have changed.
func (c *compiler) causeOfChanges(q *result) string {
	var changing []string
	readsStream := false
	for _, s := range q.Scans {
		switch t := q.tables[s.Table]; {
		case t == nil || t.Constant != nil || q.OnlyLooksUp(t.ID): // it makes no difference
		case !t.Changing:
			readsStream = true
		case !slices.Contains(changing, t.Name):
			changing = append(changing, t.Name)
		}
	}
	changesAnyway := q.traits.HasAggregate && !q.traits.HasTimeWindow
	if !readsStream || changing == nil || !q.traits.HasJoin || changesAnyway {
		return q.cause
	}
	return fmt.Sprintf("to join each row once, with what %s has at that time, write JOIN %s FOR SYSTEM_TIME AS OF "+
		"proctime(), followed by its alias", strings.Join(changing, " and "), changing[0])
}
