package edit

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// reporter derives the items of a decision, and the change of the manifest, from a merged plan.
type reporter struct {
	*merger
	plan               *merged
	emitted            emitted
	ofStored, ofMerged subjects
	positions          map[string]*pb.Source // of the stored sources, by name
	// continuesIn has, for nodes of the merged plan, a sink that continues with their rows.
	continuesIn map[*plan.Node]*plan.Node
	// appendedTo has, for stored nodes, a sink that has got their rows and is not built again.
	appendedTo map[*plan.Node]*plan.Node

	items   []Item
	change  checkpoint.Change
	outputs []outputChange
}

// report returns the decision for a merged plan whose facts are complete.
func (m *merger) report(p *merged) Decision {
	r := &reporter{
		merger:      m,
		plan:        p,
		emitted:     m.emitted(p),
		ofStored:    subjectsOf(m.stored.Plan),
		ofMerged:    subjectsOf(p.Plan),
		positions:   sourcesByName(m.manifest.Sources),
		continuesIn: m.continuingReaders(p),
		appendedTo:  m.appendingReaders(p),
	}
	r.change.Suspended = proto.CloneOf(&pb.Manifest{Suspended: m.manifest.Suspended}).Suspended
	r.job()
	recopied := r.sources()
	r.ids()
	kept := r.tables()
	r.views()
	changedSinks := r.sinks(recopied, kept)
	r.change.Kept = map[string]bool{}
	for name := range kept {
		r.change.Kept[name] = true
	}
	r.change.Build = m.planBuild(p)
	r.change.Replaced = m.replacedRows(p, r.change.Build)
	r.change.Damaged = m.facts.Damaged
	r.change.Stages = r.stages(kept)
	r.change.Operators = r.counts()

	startsEmpty := func(x *placed) bool { return x.stored == nil }
	return Decision{
		Graph:        p.bound,
		IsUnchanged:  !slices.ContainsFunc(p.nodes, startsEmpty) && p.bound.Matches(m.manifest),
		Builds:       slices.ContainsFunc(p.results, func(x *result) bool { return x.rule == built }),
		Items:        summarize(r.items),
		Operators:    r.operators(),
		ChangedSinks: changedSinks,
		change:       r.change,
		outputs:      r.outputs,
	}
}

// continuingReaders returns reporter.continuesIn.
func (m *merger) continuingReaders(p *merged) map[*plan.Node]*plan.Node {
	readers := map[*plan.Node]*plan.Node{}
	for _, r := range p.results {
		if r.rule == continued && r.node.Sink != nil && !r.node.IsMirrored() {
			assignReader(p.graph, readers, p.nodeOf(r.placed))
		}
	}
	return readers
}

// appendingReaders returns reporter.appendedTo.
func (m *merger) appendingReaders(p *merged) map[*plan.Node]*plan.Node {
	readers := map[*plan.Node]*plan.Node{}
	for _, s := range m.stored.Nodes {
		if s.Sink == nil || s.IsMirrored() || s.Sink.EqualsQuery || m.successor[s] != nil {
			continue
		}
		if slices.Contains(m.facts.SetAside, s.Name) {
			continue // The start has accepted that it misses rows.
		}
		if _, isGivenUp := m.isGivenUp(p, s); !isGivenUp {
			assignReader(m.stored.graph, readers, s)
		}
	}
	return readers
}

// assignReader records a sink for the nodes upstream that have none yet. It omits the tables that rows only
// look up, because those are built like a view.
func assignReader(g *graph, readers map[*plan.Node]*plan.Node, sink *plan.Node) {
	g.mainInputs(sink, func(n *plan.Node) bool {
		if readers[n] != nil {
			return true
		}
		readers[n] = sink
		return false
	})
}

func (r *reporter) add(of subject, part string, o Outcome, format string, args ...any) {
	r.items = append(r.items, Item{Kind: of.kind, Name: of.name, Part: part, Outcome: o, Reason: fmt.Sprintf(format, args...)})
}

// note adds an item about a node of the merged plan.
func (r *reporter) note(n *plan.Node, part string, o Outcome, format string, args ...any) {
	r.add(r.ofMerged.of(n, r.continuesIn[n]), part, o, format, args...)
}

// noteStored adds an item about a stored node.
func (r *reporter) noteStored(s *plan.Node, part string, o Outcome, format string, args ...any) {
	r.add(r.ofStored.of(s, r.appendedTo[s]), part, o, format, args...)
}

// since names the point in the input at which the edit takes effect.
func (r *reporter) since() string {
	at := time.UnixMicro(r.manifest.CommittedUs).UTC().Format(time.RFC3339)
	return fmt.Sprintf("checkpoint %d (%s)", r.manifest.Epoch, at)
}

// job checks the conditions that concern the job as a whole.
func (r *reporter) job() {
	switch {
	case r.manifest.FinishedUs != 0:
		r.add(subject{}, "", Refused, "it has finished, and there is no new input; use --fresh to start it again from the "+
			"beginning")
	case r.manifest.Ended:
		r.add(subject{}, "", Refused, "all its input has been read: start the unchanged job to let it finish, or use "+
			"--fresh to start again from the beginning")
	}
}

// views reports the views and indexes of both plans.
func (r *reporter) views() {
	for _, x := range r.plan.results {
		switch n := r.plan.nodeOf(x.placed); {
		case n.Index != nil:
			r.index(n, x)
		case n.View != nil:
			r.view(n, x)
		}
	}
	for _, s := range r.stored.Nodes {
		if r.plan.placedAs[s] != nil || (s.View == nil && s.Index == nil) {
			continue
		}
		if s.Index != nil {
			if !slices.ContainsFunc(r.plan.results, func(x *result) bool { return x.node.Index != nil && x.node.Index.Name == s.Index.Name }) {
				r.noteStored(s, "", Removed, "")
			}
			continue
		}
		successor, isGivenUp := r.isGivenUp(r.plan, s)
		if isGivenUp {
			r.checkInput(s, successor)
		}
		if successor == nil {
			r.noteStored(s, "", Removed, "")
		}
	}
}

// checkInput reports a result that is given up, and that holds the effect of input which may be gone.
func (r *reporter) checkInput(s *plan.Node, successor *result) {
	switch lost := r.lostInput(r.plan, s, successor); {
	case lost == "": // it can be built again
	case successor != nil:
		r.note(r.plan.nodeOf(successor.placed), "", Dropped, "it is built again, and may lack %s", lost)
	default:
		r.noteStored(s, "", Dropped, "it was removed, and could not be built again from %s", lost)
	}
}

func (r *reporter) view(n *plan.Node, x *result) {
	switch {
	case x.rule == built && x.was != nil:
		r.note(n, "", Changed, "it is built again, and readers see its earlier rows until it has caught up")
	case x.rule == built:
		r.note(n, "", New, "it can be read once it has caught up")
	case x.was.View.Name != n.View.Name:
		r.note(n, "", Changed, "it keeps the rows of %q", x.was.View.Name)
	case !slices.Equal(x.was.View.Visible(), n.View.Visible()):
		r.note(n, "", Changed, "it keeps its rows, with other names or columns")
	default:
		r.note(n, "", Kept, "%s", progressOf(r.manifest, n))
	}
	if x.rule == reused && !slices.Equal(x.was.View.Visible(), n.View.Visible()) {
		r.change.Renamed = append(r.change.Renamed, n.Name)
	}
	if x.rule != built {
		return
	}
	for _, source := range r.plan.mainInputs(n, beginsBuild(r.plan)) {
		if source.Source != nil && !r.plan.of(source).isWhole {
			r.note(n, "", r.items[len(r.items)-1].Outcome, "it has the rows of %q from %s on, because that input cannot be "+
				"read twice", source.QualifiedName(), r.since())
		}
	}
}

func (r *reporter) index(n *plan.Node, x *result) {
	_, view := r.plan.IndexInputs(n)
	existed := slices.ContainsFunc(r.stored.Nodes, func(s *plan.Node) bool { return s.Index != nil && s.Index.Name == n.Index.Name })
	switch {
	case x.rule == reused:
		r.note(n, "", Kept, "%s", progressOf(r.manifest, n))
	case existed:
		r.note(n, "", Changed, "it is built again from the rows of %q", view.View.Name)
	default:
		r.note(n, "", New, "queries use it once it has the rows of %q", view.View.Name)
	}
}

// counts returns the counts of the operators that the merged plan still has.
func (r *reporter) counts() (all []*pb.OperatorCounts) {
	for _, o := range r.manifest.Operators {
		n := r.plan.named[o.Name]
		if n == nil {
			continue
		}
		if x := r.plan.of(n); x.isWhole || (x.stored == nil && r.plan.isStateful(n)) {
			o = checkpoint.Rebuilt(o)
		}
		all = append(all, o)
	}
	return all
}

// operators returns Decision.Operators.
func (r *reporter) operators() (all []Item) {
	for _, n := range r.plan.Nodes {
		i := Item{Kind: string(n.Kind), Name: n.Name}
		switch s := r.plan.of(n).stored; {
		case n.IsMirrored():
			continue
		case s == nil:
			i.Outcome = New
		case !plan.SameOptions(s, n):
			i.Outcome = Changed
		}
		all = append(all, i)
	}
	for _, s := range r.stored.Nodes {
		if r.plan.placedAs[s] == nil && !s.IsMirrored() {
			all = append(all, Item{Kind: string(s.Kind), Name: s.Name, Outcome: Removed})
		}
	}
	return all
}
