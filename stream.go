package sabot

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/outline"
)

// Stream is the output of one operator: rows with named columns.
type Stream outline.Stream

func (s *Stream) outline() *outline.Stream { return (*outline.Stream)(s) }
func (s *Stream) job() *Job                { return (*Job)(s.outline().Job()) }
func (s *Stream) node() *plan.Node         { return s.outline().Node() }

// Name returns the name of the operator that produces the stream.
func (s *Stream) Name() string { return s.node().Name }

// then adds a node without options.
func (s *Stream) then(kind plan.NodeKind, name string, impl any) (*Stream, *plan.Node) {
	return s.job().add(kind, name, impl, s)
}

// step adds an unnamed operator.
func (s *Stream) step(spec plan.Spec) *Stream { return (*Stream)(s.outline().Then(spec)) }

// endsOperator declares that s is a projection that belongs to the operator before it, whose late rows late returns.
func (s *Stream) endsOperator(late func() *Stream) {
	s.outline().EndsOperator(func() *outline.Stream { return late().outline() })
}

// Label names the unnamed steps that lead to s, such as [Stream.Filter] and [Stream.Select], and
// returns s. The web page, errors and dead letters show these steps as one operator. Without a label,
// they appear as part of the named operator or sink that they feed. Labels can change freely,
// because no state is stored under them.
func (s *Stream) Label(name string) *Stream {
	s.job().outline().Label(s.node(), name)
	return s
}

// Filter keeps the rows for which e is true. Rows for which it is false or null are dropped.
func (s *Stream) Filter(e Expr) *Stream { return s.step(plan.FilterSpec{Condition: e}) }

// Select projects the stream to the given columns. Computed columns must be named with As.
func (s *Stream) Select(columns ...Expr) *Stream {
	return s.step(plan.ProjectSpec{Columns: s.job().namedColumns("Select", columns)})
}

// Add appends computed columns. A column with an existing name replaces that column.
//
//	orders.Add(sabot.Col("price").Mul(sabot.Col("items")).As("total"))
func (s *Stream) Add(columns ...Expr) *Stream {
	return s.step(plan.AddColumns(s.job().namedColumns("Add", columns)...))
}

// Drop removes the given columns.
func (s *Stream) Drop(columns ...string) *Stream {
	if len(columns) == 0 {
		s.job().problem(s.job().here(), "Drop has no columns")
	}
	return s.step(plan.DropColumns(slices.Clone(columns)...))
}

// namedColumns returns the columns of a projection, each with its name. method names the caller in errors.
func (j *Job) namedColumns(method string, columns []Expr) (named []Expr) {
	if len(columns) == 0 {
		j.problem(j.here(), "%s has no columns", method)
	}
	seen := map[string]bool{}
	for _, e := range columns {
		e.Name = cmp.Or(e.Name, e.Column)
		if e.Name == "" {
			j.problem(j.here(), "a column of %s has no name: add .As(name)", method)
		}
		if seen[e.Name] {
			j.problem(j.here(), "%s has two columns %q", method, e.Name)
		}
		seen[e.Name] = true
		named = append(named, e)
	}
	return named
}

// Union merges streams with the same columns, like UNION ALL in SQL. Streams downstream of a KeyBy
// can be merged only if their keys have the same types; otherwise use [Keyed.Union]. The result has an
// event time only if all streams have one.
func (s *Stream) Union(others ...*Stream) *Stream {
	out, _ := s.job().add(plan.KindUnion, "", nil, append([]*Stream{s}, others...)...)
	return out
}

// Sink publishes the rows after they are committed. Delivery is exactly-once if the sink is
// idempotent; see [connectors.Sink].
//
// A changelog needs a sink with a key, such as a Postgres or Iceberg table or a compacted topic. For
// other sinks, convert it with [Stream.Changes] or [Stream.Final].
func (s *Stream) Sink(name string, sink connectors.Sink) {
	_, n := s.then(plan.KindSink, name, sink)
	n.Sink = &plan.SinkSpec{Identity: connectors.OfSink(sink).Location}
	if sink == nil {
		s.job().problem(n.At, "sink %q is nil", name)
	}
}

// Immediate writes rows as soon as they are produced, before they are committed. Delivery is
// at-least-once.
func (s *Stream) Immediate(name string, sink connectors.ImmediateSink) {
	_, n := s.then(plan.KindSinkNow, name, sink)
	n.Sink = &plan.SinkSpec{Identity: connectors.OfSink(sink).Location}
	if sink == nil {
		s.job().problem(n.At, "sink %q is nil", name)
	}
}

// Keyed is a stream partitioned by key: all rows of a key reach the same lane of the next
// operator. Several operators may read it, and a bad value in a source's record affects only those
// that use the value.
type Keyed struct {
	stream *Stream
	isRead bool
	// repeat partitions the same rows again. It is nil if all consumers can share stream.
	repeat func() *Stream
}

// input returns the rows for a new consumer. A source can withhold a record from some consumers only
// up to the first shuffle (see planner.Branch), so each consumer gets its own copy of that shuffle.
func (k *Keyed) input() *Stream {
	if k.isRead && k.repeat != nil {
		return k.repeat()
	}
	k.isRead = true
	return k.stream
}

// KeyBy hash-partitions the stream by the given columns. In keys, null equals null, NaN equals NaN,
// and -0 equals +0. If equal values can be written differently, the key of a result has a canonical
// form: a numeric has no trailing zeros, and a citext is in lower case.
func (s *Stream) KeyBy(columns ...string) *Keyed {
	out, n := s.then(plan.KindKeyBy, "", nil)
	n.Key = slices.Clone(columns)
	seen := map[string]bool{}
	for _, c := range columns {
		if c == "" || seen[c] {
			s.job().problem(n.At, "the column %q of KeyBy is empty or repeated", c)
		}
		seen[c] = true
	}
	if len(columns) == 0 {
		s.job().problem(n.At, "KeyBy has no columns")
	}
	keyed := &Keyed{stream: out}
	if !s.isShuffled() {
		keyed.repeat = func() *Stream {
			out, copied := s.then(plan.KindKeyBy, "", nil)
			copied.Key = slices.Clone(n.Key)
			copied.At = n.At
			return out
		}
	}
	return keyed
}

// isShuffled reports whether the rows have passed a KeyBy.
func (s *Stream) isShuffled() bool {
	n := s.node()
	for n.Kind != plan.KindKeyBy && len(n.Inputs) > 0 {
		n = s.job().outline().FirstInput(n)
	}
	return n.Kind == plan.KindKeyBy
}

// columns returns the names of the key.
func (k *Keyed) columns() []string {
	n := k.stream.node()
	for n.Kind == plan.KindUnion {
		n = k.stream.job().outline().FirstInput(n)
	}
	return n.Key
}

// Stream returns the rows without a key. They stay in their lanes.
func (k *Keyed) Stream() *Stream { return k.input() }

// Union merges keyed streams with the same columns and key, however they were partitioned before.
func (k *Keyed) Union(others ...*Keyed) *Keyed {
	others = slices.Clone(others)
	unite := func() *Stream {
		streams := make([]*Stream, len(others))
		for i, o := range others {
			if o != nil {
				streams[i] = o.input()
			}
		}
		return k.input().Union(streams...)
	}
	return &Keyed{stream: unite(), repeat: unite}
}

// Late returns the side output of late rows of the operator that produces s: rows that missed all
// their windows, or arrived behind the watermark at [Keyed.Over] or at a process function with
// [InTimeOrder]. It has the columns of the operator's input.
func (s *Stream) Late() *Stream { return (*Stream)(s.outline().Late()) }

// Expr is a scalar expression over the columns of a row. Compose expressions with its methods:
//
//	sabot.Col("delay").Gt(15).And(sabot.Col("origin").Ne("JFK"))
type Expr = plan.Expr

// Col refers to a column by name.
func Col(name string) Expr { return plan.Col(name) }

// Lit returns a literal: nil, a bool, an integer, a float, a string, a time.Time or a
// time.Duration. In arithmetic with numbers, a duration is in microseconds. Any other type is an
// error at job start.
func Lit(v any) Expr { return plan.Lit(v) }

// Coalesce returns the first non-null argument. Errors in later arguments are ignored. Each
// argument is an [Expr] or a value accepted by [Lit].
func Coalesce(args ...any) Expr { return plan.Coalesce(args...) }

// If evaluates to then if cond is true, and to otherwise if cond is false or null. Errors in the
// branch not taken are ignored.
func If(cond Expr, then, otherwise any) Expr { return plan.If(cond, then, otherwise) }

// Cast converts a value to another type. If that fails, as for "n/a" to a number, the row becomes a
// dead letter.
func Cast(v any, to arrow.DataType) Expr { return plan.Cast(v, to) }

// TruncateTime rounds a time down to a multiple of d since 1970-01-01 UTC.
func TruncateTime(v any, d time.Duration) Expr { return plan.TruncateTime(v, d) }

// Extract returns one part of a time as int64: year, month, day, hour, minute, second, dow
// (Sunday is 0), isodow (Sunday is 7), doy, week, quarter, or epoch (whole seconds).
func Extract(part string, v any) Expr { return plan.Extract(part, v) }

// Call calls a scalar function by name, as in Call("lower", Col("city")). docs/reference/expressions.md lists
// the functions.
func Call(name string, args ...any) Expr { return plan.Call(name, args...) }

// Array builds a list from elements that have a common type.
func Array(elements ...any) Expr { return plan.Call("array", elements...) }

// Struct builds a struct from alternating field names and values, as in Struct("id", Col("n")).
func Struct(namesAndValues ...any) Expr { return plan.Call("named_struct", namesAndValues...) }

// Decimal returns an exact constant, such as "0.908", with the scale in which it is written.
func Decimal(digits string) Expr { return plan.Decimal(digits) }

// UnnestOption configures [Stream.Unnest].
type UnnestOption func(*plan.UnnestSpec)

// Unnest emits one row for each element of a list or JSON array, and for each entry of a map as a
// struct with the fields key and value. The element is appended as a column, which As names. If
// list is a plain column, that column is removed. All other columns are repeated. A row with a null
// or empty list is dropped.
//
//	orders.Unnest(sabot.Col("lineItems").As("item"), sabot.Position("line"))
func (s *Stream) Unnest(list Expr, opts ...UnnestOption) *Stream {
	spec := &plan.UnnestSpec{}
	for _, o := range append([]UnnestOption{Zip(list)}, opts...) {
		o(spec)
	}
	for _, e := range spec.Lists {
		if e.Name == "" {
			s.job().problem(s.job().here(), "the elements of Unnest have no name: add .As(name)")
		}
	}
	return s.step(*spec)
}

// Position adds an int64 column with the position of the element, starting at 1.
func Position(column string) UnnestOption { return func(u *plan.UnnestSpec) { u.Position = column } }

// KeepEmpty emits one row with a null element and position for a null or empty list, like a left
// join.
func KeepEmpty() UnnestOption { return func(u *plan.UnnestSpec) { u.KeepEmpty = true } }

// Zip unnests another list in step with the first. Shorter lists are padded with nulls.
func Zip(list Expr) UnnestOption {
	return func(u *plan.UnnestSpec) { u.Lists = append(u.Lists, list.As(cmp.Or(list.Name, list.Column))) }
}

// EventTime assigns the event time after stateless operators, such as [Stream.Unnest] or [FlatMap],
// and replaces any earlier event time. It must precede the first KeyBy. Watermarks are still
// tracked per split of the source. The expression and the options are as for [EventTimeOf].
//
// Only the rows that reach this step advance the watermark, so apply a selective filter after it.
// If the branches of a source have different event times, the slowest determines its watermark. Add
// the source twice to let them advance independently.
func (s *Stream) EventTime(e Expr, opts ...TimeOption) *Stream {
	out, n := s.then(plan.KindEventTime, "", nil)
	n.Time = &plan.TimeSpec{TimeExpr: &e}
	s.job().eventTime(n, opts)
	return out
}

// During keeps each row in the result while the wall clock is at or after the timestamp column from, and
// before the timestamp column until. A null bound is no bound. The output is a changelog without event
// time, in which rows come and go as time passes. A row stays in state, under the given name, until its
// period is over. Each bound that passes reads all rows of its key, so few rows should share a key.
func (k *Keyed) During(name, from, until string) *Stream {
	const stamp = "now()"
	begun, unfinished := Col(from).Le(Col(stamp)), Col(stamp).Lt(Col(until))
	spec := plan.DuringSpec{Stamp: stamp, Watches: []plan.Watch{{Value: begun}, {Value: unfinished}}}
	spec.Where = new(plan.Coalesce(begun, true).And(plan.Coalesce(unfinished, true)))
	rows := k.input().Add(plan.Cast(nil, types.TimestampTZ).As(stamp))
	out, n := rows.KeyBy(k.columns()...).stream.then(plan.KindDuring, name, nil)
	n.During = &spec
	out.job().requireName(n, "During")
	return out.Drop(stamp)
}

// Changes converts a changelog to an append-only stream. It appends the string column op, which is
// "insert" or "delete". An update appears as a delete of the old row and an insert of the new row.
// If s is already append-only, every row is an insert.
//
// If the log of a join, aggregate, top-N or window function goes straight to a committed sink without a
// key, an insert and a delete of equal rows cancel out within a checkpoint, and within an output of a
// transactional sink.
func (s *Stream) Changes() *Stream {
	out, n := s.then(plan.KindChanges, "", nil)
	n.Changes = &plan.ChangesSpec{Op: "op"}
	return out
}

// Final buffers a changelog and emits the rows that remain when the input ends. An append-only
// stream passes through immediately. The name identifies the operator's state.
//
// If a later run reads more input, it emits the differences when that input ends. They may retract
// published rows, which stops the job if the sink is append-only.
func (s *Stream) Final(name string) *Stream {
	out, n := s.then(plan.KindFinal, name, nil)
	s.job().requireName(n, "Final")
	return out
}

// View keeps the current rows of the stream in the job's state, as a materialized view. Anyone who
// can read the bucket can query it in SQL, whether the job runs or not. The stream may be a
// changelog, and may have duplicates.
//
// Queries that name a value for each key column read only the rows with these values. The key need
// not be unique. It defaults to a unique key that the plan implies, such as the grouping columns of
// an aggregate, and otherwise to all columns.
//
// A view may have the name of an operator, because its own operator gets the suffix ".view".
func (s *Stream) View(name string, key ...string) *View {
	if len(key) > 0 {
		s = s.KeyBy(key...).stream
	} else {
		s = s.step(plan.KeyBySpec{})
	}
	_, n := s.then(plan.KindView, name+".view", nil)
	n.View = &plan.ViewSpec{Name: name}
	return &View{s.job(), n}
}

// View is a materialized view of a job.
type View struct {
	job  *Job
	node *plan.Node
}

// History makes the job keep the changes of the view for at least d. Other jobs and subscriptions
// then read only these changes, and queries can read the view as it was. The duration may differ at
// each start.
func (v *View) History(d time.Duration) {
	if d < 0 {
		v.job.Problem(v.node.At, fmt.Errorf("the history of view %q cannot be negative", v.node.View.Name))
	}
	v.node.View.History = d
}
