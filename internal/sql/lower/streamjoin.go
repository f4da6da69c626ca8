package lower

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// hasOuterRows reports whether a join returns rows that have no match.
func hasOuterRows(n *algebra.Node) bool { return n.Kind != plan.InnerJoin && n.Kind != plan.SemiJoin }

// timeEqualities returns the operands of the equalities between two times, such as a.at::date = b.at::date.
func timeEqualities(n *algebra.Node, rows [2]Stream) (all [][2]plan.Expr) {
	for _, e := range algebra.Equalities(n) {
		left, isLeftTime := rows[0].rowType().TimeScope().Describe(e.Sides[0])
		right, isRightTime := rows[1].rowType().TimeScope().Describe(e.Sides[1])
		// Subqueries are joined with IS NOT DISTINCT FROM, which is an equality unless both times can be null.
		mayMatchNulls := e.NullSafe && left.Padded && right.Padded
		if isLeftTime && isRightTime && !mayMatchNulls {
			all = append(all, e.Sides)
		}
	}
	return all
}

// timedInputs are the inputs of a join, with a column for each operand of timeEqualities.
type timedInputs struct {
	rows       [2]Stream
	equated    [2][]string // these columns, by input
	conditions []plan.Expr // the join's conditions, and the equalities of these columns
}

func (l *lowering) timedInputsOf(n *algebra.Node, rows [2]Stream) timedInputs {
	t := timedInputs{rows: rows, conditions: slices.Clone(n.Exprs)}
	for _, sides := range timeEqualities(n, rows) {
		for i, e := range sides {
			if e.Op != plan.OpCol {
				column := l.Columns.Define("time", e)
				t.rows[i], sides[i] = t.rows[i].extend(column), plan.Col(column.Name)
			}
			t.equated[i] = append(t.equated[i], sides[i].Column)
		}
		t.conditions = append(t.conditions, sides[0].Eq(sides[1]))
	}
	return t
}

// distance bounds the time between the rows of a pair.
func (t timedInputs) distance() eventtime.Distance {
	return eventtime.Join{
		Left:        t.rows[0].rowType().EventTime,
		Right:       t.rows[1].rowType().EventTime,
		Constraints: eventtime.Constraints(t.conditions...),
	}.Distance()
}

// intervalJoin lowers a join whose condition limits the distance between the event times of its inputs. The condition
// itself stays.
func (l *lowering) intervalJoin(n *algebra.Node, t timedInputs, d demand) Stream {
	// If rows match only within a window, they expire when it closes, and are not late before.
	before := t.distance()
	for i, in := range t.rows {
		deadline, ok := in.rowType().EventTime.DeadlineOf(t.equated[i]...)
		hasTighterBound := before.Hi-before.Lo < deadline.Length-time.Microsecond
		if ok && deadline.IsShared && deadline.Length > 0 && !hasTighterBound {
			t.rows[i], _ = l.moveToDeadline(in, deadline)
		}
	}
	// An unmatched row must wait only until the time that limits its matches. In a funnel, all steps end an hour
	// after the first, so a row that has waited in the previous join does not wait again.
	deadline, ok := t.rows[0].rowType().EventTime.DeadlineOf(t.distance().Limit)
	if hasOuterRows(n) && ok && deadline.Length > 0 && !deadline.Varies {
		t.rows[0], _ = l.moveToDeadline(t.rows[0], deadline)
	}
	rows, distance := t.rows, t.distance()
	spec, inputs := l.joinInputs(n, rows)
	spec.Within, spec.DynamicFilter = &plan.Bounds{Before: -distance.Lo, After: distance.Hi}, ""
	spec.Early = rows[0].rowType().Changelog || rows[1].rowType().Changelog || (hasOuterRows(n) && !d.Final)
	out := l.Add(named(l.name("join"), spec), inputs...)
	out.usesTime = true
	return out
}

// streamOfFixedJoin returns the input of a join that can look its rows up in the other, because that never changes. The
// join then stores only the fixed rows, and its result is as append-only and as timely as the stream.
func streamOfFixedJoin(n *algebra.Node, timed timedInputs, rows [2]Stream, d demand) (side int, ok bool) {
	if n.Kind == plan.FullJoin || n.Moving != "" {
		return 0, false
	}
	for side, in := range rows {
		t := in.rowType()
		if t.Changelog || !isFixed(n.Inputs[1-side]) || (side == 1 && n.Kind != plan.InnerJoin) {
			continue
		}
		// An ordinary join is append-only too, unless it has outer rows or its fixed input is an aggregate.
		wouldChange := hasOuterRows(n) || rows[1-side].rowType().Changelog
		// If the condition compares the event times, both inputs are streams whose rows may expire. A lookup would keep them all.
		keepsTime := len(t.EventTime.Columns) > 0 && (d.UsesTime || in.usesTime) && !timed.distance().HasBound()
		if keepsTime || (wouldChange && d.Final) {
			return side, true
		}
	}
	return 0, false
}

// joinFixed lowers a join whose input with the given index is a stream, and whose other input is fixed.
func (l *lowering) joinFixed(n *algebra.Node, rows [2]Stream, stream int) Stream {
	spec, inputs := l.joinInputs(n, rows)
	spec.Current = true
	return l.Add(named(l.name("lookup"), spec), inputs[stream], inputs[1-stream])
}
