package sabot

import (
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/mirror"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Defer adds operators that can be built only when the columns of the sources are known, and returns a
// stream that stands for their result. It is intended for front ends such as SQL. Inputs lists the streams
// that build may read.
//
// Build is called at least once at every start of the job, but not by its workers; see [Job.Connect]. It
// must depend only on its argument. It returns nil if it has no result, or has reported a problem.
func (j *Job) Defer(build func(*Expansion) *Stream, inputs ...*Stream) *Stream {
	return &Stream{j, j.add(plan.KindDeferred, "", build, inputs...)}
}

// Deferred reports whether the job needs Resolve.
func (j *Job) Deferred() bool {
	return slices.ContainsFunc(j.nodes, func(n *plan.Node) bool { return n.Kind == plan.KindDeferred || n.IsMirrorCatalog() })
}

// DescribeFunc returns the columns of a source or a lookup table, whose connector is n.Impl.
type DescribeFunc func(n *plan.Node) (*arrow.Schema, error)

// Start holds the facts from which the deferred parts of a job are built.
type Start struct {
	// Earlier has the decisions of the last checkpoint, and is nil for a new run. Whatever is not
	// determined by the program, such as one of the facts below, must be taken from there if possible,
	// and be stored in Expansion.Decisions.
	Earlier  map[string]string
	Describe DescribeFunc
	// SourceBytes has the size of each source that Describe has been called for, by name. It is 0 if unknown.
	SourceBytes map[string]int64
	// Resnapshot names the sources that this start reads again. Their columns may take new types.
	Resnapshot []string
	// Stored has the captured tables that Expansion.Backfill can replay, by source.
	Stored map[string]plan.StoredTable
	// Joinable names the stored results of Expansion.Arrange that may get new joins.
	Joinable      []string
	DisabledRules []string // optimizations that must not be applied to new parts
	// Mirrors has the tables of the job's mirrors. Resolve does not add the operators that copy them.
	Mirrors []plan.Mirror
	// CanReread reports whether a new reader of a source's input would get all rows that the job has read from
	// it. If it is nil, Expansion.Review has no effect.
	CanReread func(source *plan.Node) bool
}

// Expansion is one pass over the deferred parts of a job.
type Expansion struct {
	Start
	Job       *Job // receives the operators
	Decisions map[string]string
	Relations []*plan.Relation // for plan.Plan.Relations
	Shared    map[any]any      // for the parts of one front end
	Obsolete  []string         // see Review

	reviews []func() []string
	mirrors map[string]*mirror.Mirror
	sinks   map[*Stream]plan.SinkSpec // see DescribeSink
	streams map[*plan.Node]*Stream    // by node of the outline
}

// Stream returns the counterpart in x.Job of an input of Defer, or nil after a problem.
func (x *Expansion) Stream(s *Stream) *Stream { return x.streams[s.node] }

// Review adds a function that is called when all parts are built, and names the earlier decisions that the new
// ones have made obsolete. If there are any, the expansion is repeated once, with these names in Obsolete. The
// function's own decisions are discarded.
func (x *Expansion) Review(review func() (obsolete []string)) { x.reviews = append(x.reviews, review) }

// Own attributes the operators that are added from now on to a label and a source location, until the
// returned function is called. Unnamed operators are numbered within the scope, so that their names, by
// which dead letters are replayed, do not depend on the rest of the job.
func (x *Expansion) Own(scope, label, location string) (restore func()) {
	j := x.Job
	outer, owner, at := j.scope, j.owner, j.location
	j.scope, j.owner, j.location = scope, label, location
	return func() { j.scope, j.owner, j.location = outer, owner, at }
}

// View is like Stream.View, but also names the operator, whose state is the view. It returns the rows
// for Backfill.
func (x *Expansion) View(s *Stream, spec plan.ViewSpec, operator string) *Stream {
	return s.view(spec, operator, nil)
}

// Backfill returns the rows of a view, a captured table or JoinArranged, without their event times. If an edit has
// added the operator with this name, they begin with the rows that are stored.
func (x *Expansion) Backfill(stored *Stream, name string) *Stream {
	out, _ := stored.then(plan.KindBackfill, name, nil)
	return out
}

// Index keeps the rows of a view in another order too. view is the result of View, and columns names all
// its columns. The name identifies the operator.
func (x *Expansion) Index(view *Stream, columns []string, spec plan.IndexSpec, name string) {
	key := plan.GlobalKey
	for slices.Contains(columns, key) {
		key += "_"
	}
	rows := x.Backfill(view, name+".backfill").Add(Lit(spec.Key).As(key))
	_, n := rows.KeyBy(key).stream.then(plan.KindIndex, name, nil)
	n.Index = &spec
}

// SetTable sets plan.SourceSpec.Table for a stream from Job.Source.
func (x *Expansion) SetTable(source *Stream, table string) {
	if spec := source.node.Source; spec != nil { // otherwise the job has a problem
		spec.Table = table
	}
}

// DescribeSink sets the plan.SinkSpec, except for its identity, of the sink of a deferred part's
// result.
func (x *Expansion) DescribeSink(result *Stream, spec plan.SinkSpec) { x.sinks[result] = spec }

// Upstream returns a copy of the plan that computes s, which is its last node.
func (x *Expansion) Upstream(s *Stream) *plan.Plan {
	nodes, _ := x.Job.needed(func(n *plan.Node) bool { return n == s.node })
	return &plan.Plan{Job: x.Job.name, Nodes: nodes}
}

// Resolve returns the complete plan of a job with deferred parts, which package run does at every start.
// The job is not modified.
func (j *Job) Resolve(start Start) (*plan.Plan, error) {
	p, obsolete, err := j.expand(start, nil)
	if err == nil && len(obsolete) > 0 {
		p, _, err = j.expand(start, obsolete)
	}
	if err != nil || maps.Equal(p.Decisions, start.Earlier) {
		return p, err
	}
	// The next start begins with the new decisions, and must arrive at the same plan.
	p, _, err = j.expand(Start{Earlier: p.Decisions, Describe: start.Describe, Mirrors: start.Mirrors}, nil)
	return p, err
}

// expand builds the deferred parts. Unless some decisions are obsolete already, it returns the result of the reviews.
func (j *Job) expand(start Start, obsolete []string) (p *plan.Plan, found []string, err error) {
	if _, err := j.Plan(); err != nil {
		return nil, nil, err
	}
	out := NewJob(j.name)
	out.at, out.unnamed, out.decisions = j.at, maps.Clone(j.unnamed), map[string]string{}
	out.statements, out.externals = j.statements, j.externals
	x := &Expansion{Start: start, Job: out, Decisions: out.decisions, Shared: map[any]any{}, Obsolete: obsolete,
		sinks: map[*Stream]plan.SinkSpec{}, streams: map[*plan.Node]*Stream{}, mirrors: j.mirrors()}
	for _, n := range j.nodes {
		var inputs []*Stream
		for _, in := range n.Inputs {
			inputs = append(inputs, x.streams[j.nodes[in]])
		}
		if !slices.Contains(inputs, nil) {
			x.streams[n] = x.repeat(n, inputs)
		}
	}
	if obsolete == nil && start.CanReread != nil && len(out.problems) == 0 {
		x.Decisions = maps.Clone(x.Decisions)
		for _, review := range x.reviews {
			found = append(found, review()...)
		}
	}
	// A part may have built operators only to learn their columns.
	nodes, copies := out.needed((*plan.Node).IsTerminal)
	for n, c := range copies {
		out.automatic[c], out.lateRows[c] = out.automatic[n], out.lateRows[n]
	}
	out.nodes = nodes
	if p, err = out.Plan(); err == nil {
		p.Relations = x.Relations
	}
	return p, found, err
}

// repeat adds the counterpart of a node of the outline.
func (x *Expansion) repeat(n *plan.Node, inputs []*Stream) *Stream {
	defer x.Own(n.Name, n.Owner, n.At)()
	if build, ok := n.Impl.(func(*Expansion) *Stream); ok {
		return build(x)
	}
	var sink plan.SinkSpec
	if n.Sink != nil {
		sink = x.sinks[inputs[0]]
	}
	if n.Kind == plan.KindSink && (inputs[0].node.Changes == nil || inputs[0].node.Changes.Key == nil) {
		inputs[0] = inputs[0].forSink(n.Impl) // only now is it known whether the input retracts
	}
	added := x.Job.add(n.Kind, n.Name, n.Impl, inputs...)
	id, from := added.ID, added.Inputs
	*added = *n
	added.ID, added.Inputs = id, from
	if sink != (plan.SinkSpec{}) {
		sink.Identity = n.Sink.Identity
		added.Sink = &sink
	}
	return &Stream{x.Job, added}
}

// needed returns renumbered copies of the given nodes and of all nodes upstream, and each copy by its
// original.
func (j *Job) needed(root func(*plan.Node) bool) (nodes []*plan.Node, copies map[*plan.Node]*plan.Node) {
	copies = map[*plan.Node]*plan.Node{}
	for _, n := range slices.Backward(j.nodes) {
		if root(n) || copies[n] != nil {
			copies[n] = new(*n)
			for _, in := range n.Inputs {
				copies[j.nodes[in]] = j.nodes[in] // until it is visited
			}
		}
	}
	for _, n := range j.nodes {
		if c := copies[n]; c != nil {
			c.ID, c.Inputs = len(nodes), nil
			for _, in := range n.Inputs {
				c.Inputs = append(c.Inputs, copies[j.nodes[in]].ID)
			}
			nodes = append(nodes, c)
		}
	}
	return nodes, copies
}
