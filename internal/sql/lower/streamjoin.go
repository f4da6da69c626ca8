package lower

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/eventtime"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// hasOuterRows reports whether a join returns rows that have no match.
func hasOuterRows(n *algebra.Node) bool { return n.Kind != plan.InnerJoin && n.Kind != plan.SemiJoin }

// distanceOf bounds the time between the rows of a pair. The operands of an equality may be expressions, such as
// a.at::date = b.at::date.
func (l *lowering) distanceOf(n *algebra.Node, rows [2]Stream) eventtime.Distance {
	scopes := [2]eventtime.Scope{rows[0].rowType().TimeScope(), rows[1].rowType().TimeScope()}
	conditions := slices.Clone(n.Exprs)
	for _, e := range algebra.Equalities(n) {
		left, isLeftTime := scopes[0].Describe(e.Sides[0])
		right, isRightTime := scopes[1].Describe(e.Sides[1])
		// Subqueries are joined with IS NOT DISTINCT FROM, which is an equality unless both times can be null.
		if !isLeftTime || !isRightTime || (e.NullSafe && left.Padded && right.Padded) {
			continue
		}
		var names [2]plan.Expr
		for i, c := range []eventtime.Column{left, right} {
			if names[i] = e.Sides[i]; names[i].Op != plan.OpCol {
				names[i] = plan.Col(names[i].Text())
				scopes[i].Trait = scopes[i].With(names[i].Column, c)
			}
		}
		conditions = append(conditions, names[0].Eq(names[1]))
	}
	join := eventtime.Join{Left: scopes[0].Trait, Right: scopes[1].Trait, Constraints: eventtime.Constraints(conditions...)}
	return join.Distance()
}

// intervalJoin lowers a join whose condition limits the distance between the event times of its inputs. The condition
// itself stays.
func (l *lowering) intervalJoin(n *algebra.Node, rows [2]Stream, d demand) Stream {
	// An unmatched row must wait only until the time that limits its matches. In a funnel, all steps end an hour
	// after the first, so a row that has waited in the previous join does not wait again.
	distance := l.distanceOf(n, rows)
	deadline, ok := rows[0].rowType().EventTime.DeadlineOf(distance.Limit)
	if hasOuterRows(n) && ok && deadline.Length > 0 && !deadline.Varies {
		rows[0], _ = l.moveToDeadline(rows[0], deadline)
		distance = l.distanceOf(n, rows)
	}
	spec, inputs := l.joinInputs(n, rows)
	spec.Within, spec.DynamicFilter = &plan.Bounds{Before: -distance.Lo, After: distance.Hi}, ""
	spec.Early = rows[0].rowType().Changelog || rows[1].rowType().Changelog || (hasOuterRows(n) && !d.Final)
	out := l.Add(named(l.name("join"), spec), inputs...)
	out.usesTime = true
	return out
}

// streamOfFixedJoin returns the input of a join that can look its rows up in the other, because that never changes. The
// join then stores only the fixed rows, and its result is as append-only and as timely as the stream.
func streamOfFixedJoin(n *algebra.Node, rows [2]Stream, d demand) (side int, ok bool) {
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
		keepsTime := len(t.EventTime.Columns) > 0 && (d.UsesTime || in.usesTime)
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
