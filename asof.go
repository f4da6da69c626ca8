package sabot

import "github.com/sabot-stream/sabot/internal/plan"

// AsOfJoin is a temporal join. It matches each row of k with the latest row of other that has the
// same key and an equal or earlier event time, such as the price at the time of a trade:
//
//	trades.KeyBy("symbol").AsOfJoin("priced", quotes.KeyBy("symbol"), sabot.Within(time.Minute),
//		sabot.Columns(sabot.Col("symbol"), sabot.Col("amount"), sabot.Col("quotes.price")))
//
// Unmatched rows are dropped. Ties on event time go to the row with the greatest values, so the
// result is deterministic. Output rows keep k's event time, are emitted once the watermark passes,
// and are never retracted.
//
// [Columns] and [Names] work as in [Keyed.Join]. [Within] and [Between] limit the age of a match.
// Without a limit, each key's latest row stays in state forever.
func (k *Keyed) AsOfJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.asOf(plan.InnerJoin, name, other, opts)
}

// LeftAsOfJoin is like [Keyed.AsOfJoin], but keeps unmatched rows and pads them with nulls.
func (k *Keyed) LeftAsOfJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.asOf(plan.LeftJoin, name, other, opts)
}

func (k *Keyed) asOf(how plan.JoinKind, name string, other *Keyed, opts []JoinOption) *Stream {
	out := k.join(how, name, other, opts)
	n, j := out.node(), out.job()
	n.Kind = plan.KindAsOf
	s := n.Join
	if s.Where != nil || s.Window != nil || s.Keep != 0 {
		j.problem(n.At, "the as-of join %q does not support Where, InWindow or KeepFor: filter its inputs, and limit "+
			"the age of a match with Within", n.Name)
	}
	if s.Current {
		j.problem(n.At, "the as-of join %q does not support CurrentRows: use Join or LeftJoin", n.Name)
	}
	if s.Within != nil {
		if s.Within.Before < 0 || s.Within.After < 0 {
			j.problem(n.At, "Between of the as-of join %q has a negative duration: it sets the maximum age of a match",
				n.Name)
		}
		if s.Within.Before == 0 && s.Within.After > 0 {
			j.problem(n.At, "the match of the as-of join %q is never later than its row: set the maximum age with "+
				"Within (within: 1h in a job file)", n.Name)
		}
		s.Within.After = 0 // a match is never later
	}
	return out
}
