package sabot

import (
	"cmp"
	"slices"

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
// operator.
type Keyed struct{ stream *Stream }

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
	return &Keyed{out}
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
func (k *Keyed) Stream() *Stream { return k.stream }

// Union merges keyed streams with the same columns and key, however they were partitioned before.
func (k *Keyed) Union(others ...*Keyed) *Keyed {
	streams := make([]*Stream, len(others))
	for i, o := range others {
		if o != nil {
			streams[i] = o.stream
		}
	}
	return &Keyed{k.stream.Union(streams...)}
}

// Late returns the side output of late rows of the operator that produces s: rows that missed all
// their windows, or arrived behind the watermark at [Keyed.Over] or at a process function with
// [InTimeOrder]. It has the columns of the operator's input.
func (s *Stream) Late() *Stream { return (*Stream)(s.outline().Late()) }
