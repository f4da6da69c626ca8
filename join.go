package sabot

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/plan"
)

// Join pairs the rows of k with those of another stream that have an equal key.
//
//	orders.KeyBy("id").Join("paid", payments.KeyBy("order_id"), sabot.Within(time.Hour),
//		sabot.Columns(sabot.Col("orders.id"), sabot.Col("payments.cents")))
//
// Expressions name the columns of both streams by the names of the streams, as in orders.id, or just by id
// if the other stream has no such column. Without the option Columns, the result has all columns. Of two
// columns that must be equal it has the first one, and otherwise the second one of two equal names gets
// the name of its stream in front, as in payments_at.
//
// Rows wait for each other in state, which is stored under name. It grows forever unless something bounds
// it: the options Within, InWindow or KeepFor, a condition such as bids.at <= auctions.ends, or a column
// that is declared as unique (see Unique). The command plan shows what a join keeps.
//
// A joined row has the later one of the two event times.
func (k *Keyed) Join(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.InnerJoin, name, other, opts)
}

// LeftJoin is Join that also returns the rows of k without a match, with nulls for the other stream. If
// time bounds the join, it returns them when no match can come any more. Otherwise it returns them at once
// and takes them back if a match comes, so the result is a changelog.
func (k *Keyed) LeftJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.LeftJoin, name, other, opts)
}

// RightJoin is Join that also returns the rows of the other stream without a match; see LeftJoin.
func (k *Keyed) RightJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.RightJoin, name, other, opts)
}

// FullJoin is Join that also returns the rows of both streams without a match; see LeftJoin.
func (k *Keyed) FullJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.FullJoin, name, other, opts)
}

// SemiJoin returns the rows of k that have a match, each once.
func (k *Keyed) SemiJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.SemiJoin, name, other, opts)
}

// AntiJoin returns the rows of k that have no match; see LeftJoin.
func (k *Keyed) AntiJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.AntiJoin, name, other, opts)
}

// JoinOption is an option of a join.
type JoinOption func(*Job, *plan.Node)

func (k *Keyed) join(how plan.JoinKind, name string, other *Keyed, opts []JoinOption) *Stream {
	j := k.stream.job
	var right *Stream
	if other != nil {
		right = other.stream
	}
	n := j.add(plan.KindJoin, name, nil, k.stream, right)
	n.Join = &plan.JoinSpec{How: how, Names: [2]string{j.nameOf(k.stream), j.nameOf(right)}}
	if name == "" {
		j.problem(n.At, "a join needs a name, under which its state is stored")
	}
	for _, o := range opts {
		o(j, n)
	}
	if s := n.Join; s.Within != nil && s.Window != nil {
		j.problem(n.At, "the join %q has both Within and InWindow: use one of them", name)
	}
	return &Stream{j, n}
}

// nameOf returns the name of the last operator of a stream that the user has named.
func (j *Job) nameOf(s *Stream) string {
	if s == nil {
		return ""
	}
	n := s.node
	for j.automatic[n] && len(n.Inputs) > 0 {
		n = j.nodes[n.Inputs[0]]
	}
	return n.Name
}

// Names sets the names by which the expressions of a join refer to its streams. By default, these are the
// names of the streams.
func Names(first, second string) JoinOption {
	return func(_ *Job, n *plan.Node) { n.Join.Names = [2]string{first, second} }
}

// Columns sets the columns of a join's result. An expression other than a plain column needs a name: see
// Expr.As.
func Columns(columns ...Expr) JoinOption {
	return func(j *Job, n *plan.Node) {
		n.Join.Select = slices.Clone(columns)
		for i, e := range columns {
			if e.Name == "" && e.Op != plan.OpCol {
				j.problem(n.At, "column %d of %q has no name: add .As(name)", i+1, n.Name)
			}
		}
		if len(columns) == 0 {
			j.problem(n.At, "Columns of %q has no columns", n.Name)
		}
	}
}

// Where adds a condition that two rows with equal keys must meet to match.
func Where(e Expr) JoinOption {
	return func(_ *Job, n *plan.Node) {
		if n.Join.Where != nil {
			e = n.Join.Where.And(e)
		}
		n.Join.Where = &e
	}
}

// Within lets two rows match only if their event times are at most d apart.
func Within(d time.Duration) JoinOption { return Between(d, d) }

// Between lets two rows match only if the second one comes at most before earlier than the first, and at
// most after later, by event time.
func Between(before, after time.Duration) JoinOption {
	return func(j *Job, n *plan.Node) {
		if before+after < 0 {
			j.problem(n.At, "no rows can match in %q: the bounds are %s before and %s after", n.Name, before, after)
		}
		n.Join.Within = &plan.Bounds{Before: before, After: after}
	}
}

// InWindow lets two rows match only if they are in the same window. The result has the columns window_start
// and window_end, which expressions may use too.
func InWindow(w Window) JoinOption {
	return func(j *Job, n *plan.Node) {
		why := w.check()
		if why == "" && (w.spec.Kind == plan.SessionWindow || w.spec.Lateness > 0) {
			why = "must be tumbling or hopping, without a lateness"
		}
		if why != "" {
			j.problem(n.At, "the windows of %q %s", n.Name, why)
		}
		n.Join.Window = &w.spec
	}
}

// KeepFor drops the rows of a join after d, by event time. Rows that are more than d apart never match.
// Unlike with Within, an outer join emits an unmatched row at once, and retracts it if a match arrives.
func KeepFor(d time.Duration) JoinOption {
	return func(j *Job, n *plan.Node) { n.Join.Keep = j.positive(n, "KeepFor", d) }
}

// Unique declares that no two rows of a source have the same values in these columns, like the primary key of
// a table. Joins then keep less state. If the declaration is wrong, rows that repeat a value become dead
// letters.
func Unique(columns ...string) SourceOption {
	return func(j *Job, n *plan.Node) {
		n.Source.Unique = slices.Clone(columns)
		if len(columns) == 0 {
			j.problem(n.At, "Unique of %q has no columns", n.Name)
		}
	}
}
