package sabot

import (
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/plan"
)

// Stream is the output of one operator: rows with named columns.
type Stream struct {
	job  *Job
	node *plan.Node
}

// Name returns the name of the operator that produces the stream.
func (s *Stream) Name() string { return s.node.Name }

func (s *Stream) then(kind plan.NodeKind, name string, impl any) (*Stream, *plan.Node) {
	n := s.job.add(kind, name, impl, s)
	return &Stream{s.job, n}, n
}

// Filter keeps the rows for which e is true.
func (s *Stream) Filter(e Expr) *Stream {
	out, n := s.then(plan.KindFilter, "", nil)
	n.Filter = &e
	return out
}

// Select computes new columns. An expression other than a plain column needs a name: see Expr.As.
func (s *Stream) Select(columns ...Expr) *Stream { return s.project("Select", columns) }

// Add is Select for columns beside those of the stream, which stay. One that has the name of an existing column replaces
// it:
//
//	orders.Add(sabot.Col("price").Mul(sabot.Col("items")).As("total"))
func (s *Stream) Add(columns ...Expr) *Stream {
	out := s.project("Add", columns)
	out.node.Others = &plan.OthersSpec{}
	return out
}

// Drop removes columns. All others stay.
func (s *Stream) Drop(columns ...string) *Stream {
	out, n := s.then(plan.KindProject, "", nil)
	if len(columns) == 0 {
		s.job.problem(n.At, "Drop has no columns")
	}
	n.Others = &plan.OthersSpec{Without: slices.Clone(columns)}
	return out
}

// project adds an operator that computes columns. Method is the caller's name.
func (s *Stream) project(method string, columns []Expr) *Stream {
	out, n := s.then(plan.KindProject, "", nil)
	if len(columns) == 0 {
		s.job.problem(n.At, "%s has no columns", method)
	}
	seen := map[string]bool{}
	for _, e := range columns {
		if e.Name == "" {
			e.Name = e.Column
		}
		if e.Name == "" {
			s.job.problem(n.At, "a column of %s has no name: add .As(name)", method)
		}
		if seen[e.Name] {
			s.job.problem(n.At, "%s has two columns %q", method, e.Name)
		}
		seen[e.Name] = true
		n.Project = append(n.Project, e)
	}
	return out
}

// Union returns the rows of s and all others, which must have the same columns. Rows that have passed
// a KeyBy can be united with others that have passed one with columns of the same types.
func (s *Stream) Union(others ...*Stream) *Stream {
	n := s.job.add(plan.KindUnion, "", nil, append([]*Stream{s}, others...)...)
	return &Stream{s.job, n}
}

// Sink publishes the rows through a committed sink, each of them exactly once if the sink is
// idempotent. See the interface Sink.
//
// If the result of s changes while rows arrive, the sink must have a key, such as that of a Postgres table
// or a compacted Kafka topic. Otherwise, write its Changes, or the Final rows.
func (s *Stream) Sink(name string, sink connectors.Sink) {
	if keyed, ok := sink.(connectors.UpsertSink); ok && s.changes() && len(keyed.UpsertKey()) > 0 {
		s = s.changesOf(keyed.UpsertKey())
	}
	_, n := s.then(plan.KindSink, name, sink)
	n.Sink = &plan.SinkSpec{Identity: identity(sink)}
	if sink == nil {
		s.job.problem(n.At, "sink %q is nil", name)
	}
}

// Immediate writes the rows to an immediate sink as soon as they are produced, at least once.
func (s *Stream) Immediate(name string, sink connectors.ImmediateSink) {
	_, n := s.then(plan.KindSinkNow, name, sink)
	n.Sink = &plan.SinkSpec{Identity: identity(sink)}
	if sink == nil {
		s.job.problem(n.At, "sink %q is nil", name)
	}
}

func identity(c any) string {
	if id, ok := c.(connectors.Identifier); ok {
		return id.Identity()
	}
	return ""
}

// Keyed is a stream partitioned by key: all rows of a key reach the same lane of the next
// operator.
type Keyed struct{ stream *Stream }

// KeyBy partitions the rows by the values of the columns. Nulls are equal, NaNs are equal, and -0
// equals +0.
func (s *Stream) KeyBy(columns ...string) *Keyed {
	out, n := s.then(plan.KindKeyBy, "", nil)
	n.Key = slices.Clone(columns)
	seen := map[string]bool{}
	for _, c := range columns {
		if c == "" || seen[c] {
			s.job.problem(n.At, "the column %q of KeyBy is empty or repeated", c)
		}
		seen[c] = true
	}
	if len(columns) == 0 {
		s.job.problem(n.At, "KeyBy has no columns")
	}
	return &Keyed{out}
}

// Union returns the rows of k and all others, which must have the same columns and the same key. It
// also unites streams that Stream.Union cannot, because some of them have passed a KeyBy before.
func (k *Keyed) Union(others ...*Keyed) *Keyed {
	streams := make([]*Stream, len(others))
	for i, o := range others {
		if o != nil {
			streams[i] = o.stream
		}
	}
	return &Keyed{k.stream.Union(streams...)}
}

// Late returns the rows that came too late for the operator that produces s: for all of their windows,
// or for a process function with InTimeOrder. Its columns are those of the operator's input.
func (s *Stream) Late() *Stream {
	out, _ := s.then(plan.KindLateRows, "", nil)
	return out
}
