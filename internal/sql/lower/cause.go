package lower

import (
	"fmt"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// causeOfChanges explains why n lets rows change, although its input rows cannot. It names the nearest spelling
// whose rows become final, if there is one.
func (l *lowering) causeOfChanges(n *algebra.Node, d demand) string {
	switch n.Op {
	case algebra.ScanOp:
		if l.scans[n].rowType().EventTime.Settles {
			return fmt.Sprintf("the view %q shows its open windows. Give it the option emit = 'final'", n.Table.Name)
		}
		return fmt.Sprintf("rows of %q can be updated or deleted", n.Table.Name)
	case algebra.DuringOp:
		return "now() changes the result as time passes"
	case algebra.TimeWindowOp:
		if n.Window.Kind == plan.SessionWindow && l.readsTime(n) {
			return "a later row can extend a session. Group session(...) directly by its partition and window_start, " +
				"and filter the rows in a subquery before it"
		}
	}
	clause, remedy := describe(n)
	if !l.readsTime(n) {
		return clause + ", and its input has no WATERMARK that could make a row final"
	}
	if !d.Final {
		return clause
	}
	if _, groupsWindows := algebra.AsWindowAggregation(n); groupsWindows {
		remedy = "The windows must use a WATERMARK column, and cannot follow lead, or a join that does not bound the " +
			"times of its inputs"
	}
	return clause + ". " + remedy
}

// describe returns n's effect on earlier rows, and a way to make them final.
func describe(n *algebra.Node) (clause, remedy string) {
	const period = "window_start of tumble(...), or date_trunc of the WATERMARK column"
	switch n.Op {
	case algebra.AggregateOp:
		if len(n.Keys) == 0 {
			return "an aggregate without GROUP BY changes with each row", "Group by " + period
		}
		return "GROUP BY updates a group whenever it gets another row", "Also group by " + period
	case algebra.TopOp:
		return "a later row can displace one that LIMIT, DISTINCT ON or a filter on a rank has kept",
			"Order by the WATERMARK column, ascending, or also partition by " + period
	case algebra.WindowOp:
		return "a later row can change the results of OVER for earlier rows",
			"Order by the WATERMARK column, ascending, and look ahead in only one OVER clause, or also partition by " + period
	case algebra.JoinOp, algebra.DeltaJoinOp:
		return "a later match retracts a row that an outer join or NOT EXISTS has returned",
			"Bound the WATERMARK columns of its inputs, as in b.at BETWEEN a.at AND a.at + INTERVAL '1 hour'"
	case algebra.AsOfOp:
		return "a later row can become the nearest match of ASOF JOIN", "Compare the WATERMARK columns of its inputs with >="
	case algebra.MatchOp:
		return "a later row can change the matches of MATCH_RECOGNIZE", "Order by the WATERMARK column, ascending"
	}
	return "a later row can extend a session", "Use the WATERMARK column as its time"
}
