package edit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// Outcome is the effect of an edit on a table, view, sink or operator.
type Outcome uint8

// The outcomes, by increasing severity.
const (
	Kept    Outcome = iota // unchanged
	Changed                // resumes, but behaves differently
	New                    // starts empty
	Removed                // removed without affecting other results
	Dropped                // state or positions are lost; the user must allow it
	Drain                  // the old program must first finish work in progress
	Refused                // impossible
)

var outcomeNames = [...]string{"kept", "changed", "new", "removed", "dropped", "drain first", "refused"}

func (o Outcome) String() string { return outcomeNames[o] }

// MarshalText implements encoding.TextMarshaler.
func (o Outcome) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// Item is the outcome for something that the user has named: a table, a view, an index, a sink, a mirror, or
// an operator with state.
type Item struct {
	Kind    string  `json:"kind,omitempty"` // such as view
	Name    string  `json:"name"`           // empty: the whole job
	Part    string  `json:"part,omitempty"` // a handle or an aggregate, for example; empty: all of it
	Outcome Outcome `json:"outcome"`
	Reason  string  `json:"reason,omitempty"`
}

func (i Item) String() string {
	name := "the job"
	if i.Name != "" {
		name = fmt.Sprintf("%q", i.Name)
	}
	if i.Part != "" {
		name += ", " + i.Part
	}
	if i.Reason == "" {
		return fmt.Sprintf("%s: %s", i.Outcome, name)
	}
	return fmt.Sprintf("%s: %s: %s", i.Outcome, name, i.Reason)
}

// subject identifies the table, view, sink or operator of an item. The zero value is the whole job.
type subject struct{ kind, name string }

// kindOrder lists the kinds of subject in the order in which they are shown.
var kindOrder = []string{"", "table", "source", "mirror", "operator", "view", "index", "sink"}

// subjects names the nodes of a plan as its user does.
type subjects struct {
	isScript  bool
	relations map[string]*plan.Relation // by node
}

func subjectsOf(p *plan.Plan) subjects {
	s := subjects{isScript: planner.IsSQL(p), relations: map[string]*plan.Relation{}}
	for _, r := range p.Relations {
		for _, name := range r.Nodes {
			s.relations[name] = r
		}
	}
	return s
}

// of returns the subject of a node. An operator that the user has not named belongs to a result, which may
// be nil.
func (s subjects) of(n, result *plan.Node) subject {
	name := n.Label()
	if r := s.relations[n.Name]; r != nil && cmp.Or(r.Name, r.File) != "" {
		name = cmp.Or(r.Name, r.File)
	} else if n.Source != nil {
		name = n.TableName()
	}
	switch {
	case n.IsMirrored() || n.IsMirrorCatalog():
		return subject{"mirror", n.Mirror.Name}
	case n.View != nil:
		return subject{"view", n.View.Name}
	case n.Index != nil:
		return subject{"index", n.Index.Name}
	case n.Sink != nil:
		return subject{"sink", name}
	case n.Source != nil && n.Source.Constant && result != nil, n.Source == nil && s.isScript && result != nil:
		return s.of(result, nil)
	case n.Source != nil && s.isScript:
		return subject{"table", name}
	case n.Source != nil:
		return subject{"source", name}
	}
	return subject{"operator", n.Label()}
}

// pronoun refers to an operator in an item. The items of a script are about the result to which the operator belongs.
func (s subjects) pronoun(n *plan.Node) string {
	if s.isScript {
		return "its " + string(n.Kind)
	}
	return "it"
}

// isShown reports whether a node has an item even if it has not changed.
func (s subjects) isShown(g *graph, n *plan.Node) bool {
	switch {
	case n.IsMirrored(), n.TakesRequests():
		return false
	case n.Source != nil:
		return !n.Source.Constant
	}
	return n.IsTerminal() || (!s.isScript && g.isStateful(n) && hasOwnName(n))
}

// Unchanged returns the decision for a job whose plan is still that of a manifest. It serves only for display.
func Unchanged(manifest *pb.Manifest, stored *plan.Plan) Decision {
	g := storedGraph(manifest, stored)
	d, names := Decision{IsUnchanged: true}, subjectsOf(g.Plan)
	for _, n := range g.Nodes {
		of := names.of(n, nil)
		if names.isShown(g, n) {
			d.Items = append(d.Items, Item{Kind: of.kind, Name: of.name, Reason: progressOf(manifest, n)})
		}
		if !n.IsMirrored() {
			d.Operators = append(d.Operators, Item{Kind: string(n.Kind), Name: n.Name})
		}
	}
	d.Items = summarize(d.Items)
	return d
}

// progressOf describes the build of a result that an earlier edit has begun, or returns "".
func progressOf(manifest *pb.Manifest, n *plan.Node) string {
	if !checkpoint.Building(manifest, n.Name) {
		return ""
	}
	return fmt.Sprintf("it is still being built (%s)", checkpoint.DescribeBuild(manifest, n.Name))
}

// summarize leaves one item for each subject that loses nothing, and one for each part and each loss.
func summarize(items []Item) (summary []Item) {
	isLost := map[subject]bool{}
	for _, i := range items {
		of := subject{i.Kind, i.Name}
		isLost[of] = isLost[of] || (i.Outcome >= Dropped && i.Part == "")
	}
	positions := map[subject]int{}
	isShown := map[Item]bool{}
	for _, i := range items {
		of := subject{i.Kind, i.Name}
		at, isKnown := positions[of]
		switch isWhole := i.Part == "" && i.Outcome < Dropped; {
		case isShown[i], isWhole && isLost[of]: // it would add nothing
		case isWhole && isKnown:
			summary[at] = combine(summary[at], i)
		case isWhole:
			positions[of] = len(summary)
			fallthrough
		default:
			summary = append(summary, i)
		}
		isShown[i] = true
	}
	slices.SortStableFunc(summary, func(a, b Item) int {
		return cmp.Or(slices.Index(kindOrder, a.Kind)-slices.Index(kindOrder, b.Kind), strings.Compare(a.Name, b.Name))
	})
	return summary
}

// combine merges two items about the same subject, such as a source and its twin.
func combine(a, b Item) Item {
	if a.Outcome > b.Outcome {
		a, b = b, a
	}
	if a.Outcome == Kept && b.Outcome == New && a.Kind == "operator" { // another result needs its own copy
		return Item{Kind: a.Kind, Name: a.Name, Reason: "the results that are built get another copy of it"}
	}
	if a.Outcome != b.Outcome && (a.Outcome != Kept || b.Outcome != Removed) {
		a.Outcome = Changed
	}
	if a.Reason == "" || b.Reason == "" || a.Reason == b.Reason {
		a.Reason = cmp.Or(a.Reason, b.Reason)
	} else {
		a.Reason += "; " + b.Reason
	}
	return a
}

// listColumns lists some columns of a node with their types.
func listColumns(n *plan.Node, names []string) string {
	var all []string
	for _, name := range plan.Visible(names) {
		if i := n.ColumnIndex(name); i >= 0 {
			name += " " + types.NameOfStored(n.Columns[i].Type)
		}
		all = append(all, name)
	}
	return cmp.Or(strings.Join(all, ", "), "empty")
}
