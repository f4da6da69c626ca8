package sabot

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/connectors"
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
//
// If an input is a changelog, the join keeps all rows of both inputs. Within then only limits which
// rows match, and InWindow and KeepFor are refused.
//
// A null key matches nothing. Integer keys may differ in their sizes.
func (k *Keyed) Join(name string, other *Keyed, opts ...JoinOption) *Stream {
	return k.join(plan.InnerJoin, name, other, opts)
}

// LeftJoin is a left outer [Keyed.Join]: unmatched rows of k are padded with nulls. A time-bounded
// join emits such a row once the watermark rules out a match. Otherwise the row is emitted
// immediately and retracted if a match arrives, so the output is a changelog.
//
// With a time bound, the event time of an unmatched row is the last time at which it could match.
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

// SemiJoin emits each row of k that has at least one match, once, like EXISTS in SQL. The row is
// emitted with its own event time when its first match arrives, so it may be late for a window.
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
	left := k.input()
	j := left.job()
	var right *Stream
	if other != nil {
		right = other.input()
	}
	out, n := j.add(plan.KindJoin, name, nil, left, right)
	n.Join = &plan.JoinSpec{How: how, Names: [2]string{j.nameOf(left), j.nameOf(right)}}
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
// state. A row that repeats a key becomes a dead letter if a join still stores the first row.
// Otherwise the job trusts the declaration.
func Unique(columns ...string) SourceOption {
	return func(j *Job, n *plan.Node) {
		n.Source.Unique = slices.Clone(columns)
		if len(columns) == 0 {
			j.problem(n.At, "Unique of %q has no columns", n.Name)
		}
	}
}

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
				"Within", n.Name)
		}
		s.Within.After = 0 // a match is never later
	}
	return out
}

// Lookup is an inner lookup join: it enriches each row with the matching rows of a table. Tables
// come from [TableOf], [LookupFunc] or a connector.
//
//	countries := sabot.TableOf(file.Source{URL: "countries.csv"})
//	orders.Lookup("countries", countries, sabot.On("country", "code"),
//		sabot.Columns(sabot.Col("id"), sabot.Col("countries.name").As("country")))
//
// It emits one row per match, and null keys never match. [On] is required; [Columns], [Where] and
// [Names] are optional. Expressions qualify a table column with the lookup's name, unless the
// column name is unambiguous.
func (s *Stream) Lookup(name string, table connectors.Table, opts ...JoinOption) *Stream {
	return s.lookup(plan.InnerJoin, name, table, opts)
}

// LeftLookup is like [Stream.Lookup], but keeps unmatched rows and pads them with nulls.
func (s *Stream) LeftLookup(name string, table connectors.Table, opts ...JoinOption) *Stream {
	return s.lookup(plan.LeftJoin, name, table, opts)
}

func (s *Stream) lookup(how plan.JoinKind, name string, table connectors.Table, opts []JoinOption) *Stream {
	j := s.job()
	out, n := s.then(plan.KindLookup, name, table)
	n.Lookup = &plan.LookupSpec{How: how}
	n.Join = &plan.JoinSpec{How: how, Names: [2]string{j.nameOf(s), n.Name}}
	for _, o := range opts {
		o(j, n)
	}
	options := n.Join
	n.Join = nil
	if options.Within != nil || options.Window != nil || options.Keep != 0 {
		j.problem(n.At, "the lookup %q does not support time bounds: remove Within, Between, InWindow and KeepFor",
			n.Name)
	}
	if len(n.Lookup.On) == 0 {
		j.problem(n.At, "%q needs a lookup key: add On(column, tableColumn)", n.Name)
	}
	if whole, ok := table.(connectors.WholeTable); table == nil || (ok && whole.Source == nil) {
		j.problem(n.At, "the table of %q is nil", n.Name)
	} else if ok {
		n.Lookup.Identity = connectors.OfSource(whole.Source).Location
	}
	n.Lookup.Names, n.Lookup.Where, n.Lookup.Select = options.Names, options.Where, options.Select
	return out
}

// On adds an equality between a stream column and a table column to a lookup. Repeat it for a
// composite key.
func On(column, ofTable string) JoinOption {
	return func(j *Job, n *plan.Node) {
		if n.Lookup == nil {
			j.problem(n.At, "On applies only to lookups: the join %q takes its keys from KeyBy", n.Name)
			return
		}
		n.Lookup.On = append(n.Lookup.On, plan.On{Column: column, Table: ofTable})
	}
}

// TableOption configures [TableOf].
type TableOption func(*connectors.WholeTable)

// TableLimit limits the memory, in bytes, for the table columns that the job uses. The job stops if
// the table is larger. The default is 256 MiB.
func TableLimit(bytes int64) TableOption {
	return func(t *connectors.WholeTable) { t.MaxBytes = bytes }
}

// TableOf turns a bounded source into a lookup table. Each process loads the columns that it needs
// into memory at the first lookup. Changes to the source take effect when the job restarts.
func TableOf(s connectors.Source, opts ...TableOption) connectors.Table {
	t := connectors.WholeTable{Source: s, MaxBytes: connectors.DefaultTableBytes}
	for _, o := range opts {
		o(&t)
	}
	return t
}
