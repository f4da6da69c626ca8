package edit

import (
	"errors"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// Facts are the inputs of Decide other than the two plans. The caller gathers them by I/O.
type Facts struct {
	// Schemas has all columns of each source of the next plan, and of each source in Sources.
	Schemas map[string]*arrow.Schema
	// Sources has the current splits of each source that has been described, without positions. A stored
	// source that is missing cannot continue.
	Sources map[string]*pb.Source
	// Expired has the result of WhyExpired for some sources of the stored plan.
	Expired map[string]string
	// Audits has an entry for some sinks whose rows would be replaced. It is nil if no rows are foreign.
	Audits map[string]*connectors.ForeignRowsError

	Resnapshot []string // the sources that are read again on request
	Retyped    []string // the tables whose new sources must not reuse state, which has outdated values
	Rebuild    []string // the views that are built again on request
	SetAside   []string // the stored results that have just failed, by node; removing them loses nothing
	// Damaged lists the objects that cannot be read. If there are any, the results of the tables in
	// Resnapshot are built again instead of corrected.
	Damaged []checkpoint.BadObject
	// ReplacesOutput is set if the user prefers building a sink again to keeping the rows of other writers.
	ReplacesOutput bool
	Discovers      func(source *plan.Node) bool // reports whether its splits may change without the job changing
	Partitions     int                          // of each stage, for a job without keyed stages so far
	DisabledRules  []string
	Types          *planner.TypeCache // may be nil
}

// Needs lists the facts that Decide lacks.
type Needs struct {
	Expired []*plan.Node // sources of the stored plan
	Audits  []*plan.Node // sinks
	Sources []*plan.Node // new sources, with their connectors
}

// Any reports whether a fact is missing.
func (n Needs) Any() bool { return len(n.Expired)+len(n.Audits)+len(n.Sources) > 0 }

// Decision is the result of Decide.
type Decision struct {
	// Needs lists missing facts. If there are any, the other fields are unset, and the caller must call Continue.
	Needs Needs

	Graph *planner.Graph // the merged plan
	// IsUnchanged is set if Graph is the stored plan, and all of its nodes continue.
	IsUnchanged bool
	// Builds is set if the edit builds a result, which a job that has finished can do, too.
	Builds       bool
	Items        []Item
	Operators    []Item          // the outcome of each operator, for display on request
	ChangedSinks map[string]bool // the sinks that are new, or get other rows or another destination

	change  checkpoint.Change
	outputs []outputChange
	// encodePlan does its work once, although a start asks for the manifest in several rounds.
	encodePlan func() ([]byte, error)

	// With Needs, these are the merge from which Continue resumes.
	merger *merger
	merged *merged
}

// Decide merges the stored plan, which is that of the manifest, with the next plan. It modifies none of them.
// It returns an error of kind Invalid if the merged plan cannot be bound.
func Decide(manifest *pb.Manifest, stored *plan.Plan, next *planner.Graph, facts Facts) (Decision, error) {
	c, err := compare(manifest, stored, next, facts)
	if err != nil {
		return Decision{}, err
	}
	limits := newConstraints()
	for _, s := range c.stored.Nodes {
		// Outputs are stored under the name of their sink, so a new sink takes its name from any other node.
		if n := c.next.named[s.Name]; n != nil && n.Sink != nil && s.Sink == nil {
			limits.unusable[s], limits.reasons[s] = true, "a sink has taken its name"
		}
	}
	return search(c, limits)
}

// Continue resumes a decision that has Needs. The facts must be the earlier ones with the answers.
// The result equals Decide's result for these facts, and replaces d.
func (d Decision) Continue(facts Facts) (Decision, error) {
	m, p := d.merger, d.merged
	if !m.fits(p, facts) {
		return Decide(m.manifest, m.stored.Plan, m.bound, facts)
	}
	m.setFacts(facts)
	return m.conclude(p)
}

// fits reports whether a merge remains valid with more facts. Only conclude reads Facts.Expired and
// Facts.Audits, but the merge has assumed the columns of the sources that were not described.
func (m *merger) fits(p *merged, facts Facts) bool {
	for _, n := range m.undescribed(p) {
		if facts.Sources[n.Name] == nil {
			continue // there is no news of it
		}
		assumed, found := p.schemas[n.Name], facts.Schemas[n.Name]
		if !assumed.Equal(found) || !assumed.Metadata().Equal(found.Metadata()) {
			return false
		}
		if m.stored.named[n.Name] != nil { // it was stale for lack of a description
			return false
		}
	}
	return true
}

// search repeats the merge with more constraints until the merged plan can use its state.
func search(c *comparison, limits *constraints) (Decision, error) {
	for {
		before := limits.size()
		m := merge(c, limits)
		if limits.size() > before {
			continue
		}
		p := m.assemble()
		err := m.bind(p)
		if err != nil {
			m.constrainFailure(p, err)
		} else {
			err = m.verify(p)
		}
		if limits.size() > before {
			continue
		}
		if err != nil {
			return Decision{}, explainFailure(err)
		}
		return m.conclude(p)
	}
}

// conclude returns the decision for a merged plan that can use its state, unless the facts favor another merge.
func (m *merger) conclude(p *merged) (Decision, error) {
	if needs := m.missingFacts(p); needs.Any() {
		return Decision{Needs: needs, merger: m, merged: p}, nil
	}
	before := m.constraints.size()
	m.preferContinuing(p)
	if m.constraints.size() > before {
		return search(m.comparison, m.constraints)
	}
	if sources := m.undescribed(p); sources != nil {
		return Decision{Needs: Needs{Sources: sources}, merger: m, merged: p}, nil
	}
	d := m.report(p)
	d.encodePlan = sync.OnceValues(func() ([]byte, error) { return checkpoint.EncodePlan(d.Graph.Plan) })
	return d, nil
}

func explainFailure(err error) error {
	return base.WithKind(base.Invalid, errors.Join(errors.New("the edited job does not fit the state that it keeps"), err))
}

// undescribed returns the sources of the merged plan that the facts lack.
func (m *merger) undescribed(p *merged) (sources []*plan.Node) {
	for _, n := range p.Nodes {
		if n.Source != nil && m.facts.Sources[n.Name] == nil {
			sources = append(sources, n)
		}
	}
	return sources
}

// Verdict returns the most severe outcome, or Kept if the decision has no items.
func (d Decision) Verdict() (worst Outcome) {
	for _, i := range d.Items {
		worst = max(worst, i.Outcome)
	}
	return worst
}

// Manifest returns the manifest from which the edited job resumes. The argument must be the manifest that
// Decide has got, and the verdict must be less severe than Drain.
func (d Decision) Manifest(manifest *pb.Manifest) (_ *pb.Manifest, err error) {
	change := d.change
	change.Fingerprint = d.Graph.Fingerprint()
	if change.Plan, err = d.encodePlan(); err != nil {
		return nil, err
	}
	manifest = checkpoint.Changed(manifest, change)
	for _, o := range d.outputs {
		o.apply(manifest)
	}
	return manifest, nil
}

// StandIns returns the stored sources that a plan lacks, although it reads their tables. Each has the
// connector that the plan has for its table. The facts of Decide must describe these, too.
func StandIns(stored, next *plan.Plan) (sources []*plan.Node) {
	ofTable := map[string][]*plan.Node{}
	for _, n := range next.Nodes {
		if n.Source != nil {
			ofTable[n.TableName()] = append(ofTable[n.TableName()], n)
		}
	}
	for _, s := range stored.Nodes {
		if s.Source == nil {
			continue
		}
		twins := slices.DeleteFunc(slices.Clone(ofTable[s.TableName()]), func(n *plan.Node) bool { return !n.IsTwinOf(s) })
		hasNamesake := slices.ContainsFunc(twins, func(n *plan.Node) bool { return n.Name == s.Name })
		if len(twins) > 0 && !hasNamesake {
			n := twins[len(twins)-1]
			standIn := plan.NewNode(plan.Named{Name: s.Name, Spec: n, Impl: n.Impl})
			standIn.SetTable(s.TableName())
			sources = append(sources, standIn)
		}
	}
	return sources
}
