package sabot

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Join is an inner equi-join of two keyed streams.
//
//	orders.KeyBy("id").Join("paid", payments.KeyBy("order_id"), sabot.Within(time.Hour),
//		sabot.Columns(sabot.Col("orders.id"), sabot.Col("payments.cents")))
//
// Expressions qualify a column with its stream's name, as in orders.id, unless the column name is
// unambiguous. Without [Columns], the output has the columns of both inputs. Join keys appear once,
// and a conflicting name from other gets the stream's name as a prefix, as in payments_at. An
// output row has the later of the two event times.
//
// Both inputs are buffered in state, which the name identifies. State grows forever unless it is
// bounded by [Within], [InWindow], [KeepFor], [Unique], or a time predicate such as bids.at <=
// auctions.ends. The plan command shows how long a join keeps rows.
func (k *Keyed) Join(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.InnerJoin, name, other, opts)
}

// LeftJoin is a left outer [Keyed.Join]: unmatched rows of k are padded with nulls. A time-bounded
// join emits such a row once the watermark rules out a match. Otherwise the row is emitted
// immediately and retracted if a match arrives, so the output is a changelog.
func (k *Keyed) LeftJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.LeftJoin, name, other, opts)
}

// RightJoin is a right outer join. See [Keyed.LeftJoin] for when unmatched rows are emitted.
func (k *Keyed) RightJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.RightJoin, name, other, opts)
}

// FullJoin is a full outer join. See [Keyed.LeftJoin] for when unmatched rows are emitted.
func (k *Keyed) FullJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.FullJoin, name, other, opts)
}

// SemiJoin emits each row of k that has at least one match, once, like EXISTS in SQL.
func (k *Keyed) SemiJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.SemiJoin, name, other, opts)
}

// AntiJoin emits the rows of k that have no match, like NOT EXISTS in SQL. See [Keyed.LeftJoin] for
// when they are emitted.
func (k *Keyed) AntiJoin(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.AntiJoin, name, other, opts)
}

// JoinOption configures a join or lookup.
type JoinOption func(*Job, *plan.Node)

func (k *Keyed) join(how plan.JoinKind, name string, other *Keyed, opts []JoinOption) *Stream {
	j := k.stream.job()
	var right *Stream
	if other != nil {
		right = other.stream
	}
	out, n := j.add(plan.KindJoin, name, nil, k.stream, right)
	n.Join = &plan.JoinSpec{How: how, Names: [2]string{j.nameOf(k.stream), j.nameOf(right)}}
	j.requireName(n, "a join")
	for _, o := range opts {
		o(j, n)
	}
	if s := n.Join; s.Within != nil && s.Window != nil {
		j.problem(n.At, "the join %q has both Within and InWindow: use one of them", name)
	}
	return out
}

// nameOf returns the name of the nearest explicitly named operator at or upstream of s.
func (j *Job) nameOf(s *Stream) string {
	if s == nil {
		return ""
	}
	n := s.node()
	for j.outline().IsUnnamed(n) && len(n.Inputs) > 0 {
		n = j.outline().FirstInput(n)
	}
	return n.Name
}

// Names sets the aliases that qualify columns in a join's expressions. By default, each input uses
// the name of its last named operator.
func Names(first, second string) JoinOption {
	return func(_ *Job, n *plan.Node) { n.Join.Names = [2]string{first, second} }
}

// Columns selects a join's output columns. Computed columns must be named with As.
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

// Where adds a predicate to the join condition, like ON in SQL. Several predicates are combined
// with AND.
func Where(e Expr) JoinOption {
	return func(_ *Job, n *plan.Node) {
		e := e // the option may be reused for another join
		if n.Join.Where != nil {
			e = n.Join.Where.And(e)
		}
		n.Join.Where = &e
	}
}

// Within makes an interval join: rows match only if their event times are at most d apart.
func Within(d time.Duration) JoinOption { return Between(d, d) }

// Between makes an asymmetric interval join: a left row with event time t matches right rows in
// [t-before, t+after].
func Between(before, after time.Duration) JoinOption {
	return func(j *Job, n *plan.Node) {
		if before+after < 0 {
			j.problem(n.At, "no rows can match in %q: the bounds are %s before and %s after", n.Name, before, after)
		}
		n.Join.Within = &plan.Bounds{Before: before, After: after}
	}
}

// InWindow makes a window join: rows match only within the same tumbling or hopping window. The
// output has the columns window_start and window_end, which the join's expressions may also use.
func InWindow(w Window) JoinOption {
	return func(j *Job, n *plan.Node) {
		why := w.check()
		if why == "" && (w.spec.NodeKind() != plan.KindWindow || w.spec.Kind == plan.CumulatingWindow || w.spec.Lateness > 0) {
			why = "must be tumbling or hopping, without a lateness"
		}
		if why != "" {
			j.problem(n.At, "the windows of %q %s", n.Name, why)
		}
		n.Join.Window = &w.spec
	}
}

// KeepFor sets an event-time TTL on a join's state, so rows more than d apart never match. Unlike
// with [Within], an outer join emits an unmatched row immediately and retracts it if a match
// arrives.
func KeepFor(d time.Duration) JoinOption {
	return func(j *Job, n *plan.Node) { n.Join.Keep = j.nonNegative(n, "KeepFor", d) }
}

// CurrentRows makes an inner or left join enrich a stream from a table that changes, like FOR
// SYSTEM_TIME AS OF proctime() in SQL. Each row of the first input, which must be append-only, joins the
// rows that the second has at the next checkpoint between two source transactions. It keeps its event
// time, and is never retracted. After each start of the job, the stream waits until the table has
// caught up.
func CurrentRows() JoinOption {
	return func(_ *Job, n *plan.Node) { n.Join.Current = true }
}

// Unique declares that the columns form a unique key of the source, which lets joins keep less
// state. Rows found to violate it become dead letters.
func Unique(columns ...string) SourceOption {
	return func(j *Job, n *plan.Node) {
		n.Source.Unique = slices.Clone(columns)
		if len(columns) == 0 {
			j.problem(n.At, "Unique of %q has no columns", n.Name)
		}
	}
}
