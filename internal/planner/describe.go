package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Fingerprint hashes the plan and its column types. Rules do not affect it. It is computed once, so the
// nodes must not change after the first call.
func (g *Graph) Fingerprint() string { return g.fingerprint() }

// Matches reports whether a manifest was committed by the same job, so that it needs no edit.
func (g *Graph) Matches(manifest *pb.Manifest) bool {
	return manifest.Fingerprint == g.Fingerprint()
}

// columns returns the columns of each node as text.
func (g *Graph) columns() []string {
	out := make([]string, len(g.Nodes))
	for i, n := range g.Nodes {
		if n.Out.Columns != nil {
			out[i] = n.Out.String()
		}
	}
	return out
}

// Describe formats the stages and their operators, with columns, state retention and applied rules.
func (g *Graph) Describe() string {
	var b strings.Builder
	for _, st := range g.Stages {
		fmt.Fprintf(&b, "stage %d", st.ID)
		if keys := plan.Visible(st.keys()); len(keys) > 0 {
			fmt.Fprintf(&b, ", by %s", strings.Join(keys, ", "))
		} else if st.Keyed() {
			b.WriteString(", on a single lane")
		}
		b.WriteByte('\n')
		for _, n := range st.Nodes {
			if n.Spec.IsMirrorCatalog() {
				fmt.Fprintf(&b, "  %-9s %s: %s\n", "mirror", n.Spec.Name, g.DescribeMirror(n.Spec.Name))
			}
			if n.Spec.IsMirrorCatalog() || n.Spec.IsMirrored() {
				continue
			}
			fmt.Fprintf(&b, "  %-9s %s", n.Spec.Kind, n.Spec.Label())
			if shown := visible(n.Out); shown != "" {
				fmt.Fprintf(&b, " -> %s", shown)
			}
			b.WriteByte('\n')
			for _, state := range n.Out.Keeps {
				fmt.Fprintf(&b, "            keeps %s\n", state)
			}
			if n.Spec.IsShared {
				fmt.Fprintf(&b, "            rule %s: serves %s\n", plan.SharedIndexRule, strings.Join(g.resultsOf(n), ", "))
			}
			for _, r := range n.Applied {
				fmt.Fprintf(&b, "            rule %s: %s\n", r.Name, r.Effect)
			}
		}
	}
	return b.String()
}

// DescribeMirror counts the tables of a mirror.
func (g *Graph) DescribeMirror(name string) string {
	active, setAside := 0, 0
	for _, t := range g.Plan.MirrorOf(name).Tables {
		if t.Active() {
			active++
		}
	}
	for _, t := range g.Plan.MirrorOf(name).Copied() {
		if t.Problem != "" {
			setAside++
		}
	}
	text := english.Plural(active, "table", "") + " of " + secret.Redact(g.Plan.Node(name).Source.Identity)
	if views := g.Plan.MirrorOf(name).Views; views != nil {
		copied := slices.DeleteFunc(slices.Clone(views), func(v plan.MirrorTable) bool { return !v.Active() })
		text = english.Plural(len(copied), "view", "") + " over " + text
	}
	if g.Plan.Node(name).Mirror.OnDemand {
		text += ", captured only if a statement reads them"
	}
	if setAside > 0 {
		text += fmt.Sprintf(", and %d set aside", setAside)
	}
	return text
}

// resultsOf returns the labels of the views and sinks that depend on n.
func (g *Graph) resultsOf(n *Node) (labels []string) {
	reached := map[*Node]bool{n: true}
	for _, x := range g.Nodes[n.Spec.ID:] {
		for i := 0; reached[x] && i < len(x.Consumers); i++ {
			reached[x.Consumers[i]] = true
		}
		if reached[x] && x.Spec.IsResult() {
			labels = append(labels, x.Spec.Label())
		}
	}
	return labels
}

// StateNotes returns a line for each distinct result of plan.Plan.StateWarning.
func (g *Graph) StateNotes() string {
	var b strings.Builder
	seen := map[string]bool{}
	for _, n := range g.Nodes {
		if w := g.Plan.StateWarning(n.Spec); w != "" && !seen[w] {
			seen[w] = true
			fmt.Fprintf(&b, "warning: %s\n", w)
		}
	}
	return b.String()
}

// visible lists the columns without plan.GlobalKey.
func visible(t operator.RowType) string {
	if t.Columns == nil {
		return ""
	}
	t.Columns = arrow.NewSchema(slices.DeleteFunc(t.Columns.Fields(), func(f arrow.Field) bool {
		return f.Name == plan.GlobalKey
	}), nil)
	return t.ColumnsWith(types.Name)
}

// UserNames is like plan.Plan.UserNames, but computes them only once. The caller must not modify the result.
func (g *Graph) UserNames() plan.UserNames { return g.userNames() }

// Described describes the nodes for the manifest, so that tools can show the graph without the
// program.
func (g *Graph) Described() (out []*pb.Described) {
	redact, userNames := secret.Redactor(), g.Plan.UserNames()
	for _, st := range g.Stages {
		for _, n := range st.Nodes {
			d := &pb.Described{
				Name:      n.Spec.Name,
				Stage:     uint32(st.ID),
				Key:       st.keys(),
				Keeps:     retentionTexts(n),
				Publishes: n.Spec.Publishes(),
				Immediate: n.Spec.Kind == plan.KindSinkNow,
				Asserts:   n.Spec.Filter != nil && n.Spec.Filter.Calls(plan.Assert),
				Transient: connectors.OfSource(n.Spec.Impl).Transient,
			}
			if name := userNames.Of(d.Name); name != d.Name {
				d.Owner = name
			}
			d.Function, d.NeedsLaterRows = plan.FunctionName(n.Spec.FunctionID()), g.Plan.NeedsLaterRows(n.Spec)
			_, d.FollowsLog = connectors.AsCapture(n.Spec.Impl)
			_, rewinds := n.Spec.Impl.(connectors.Rewinder)
			d.Rewinds = rewinds && !n.Spec.IsMirrorSink()
			d.Keyed = len(connectors.OfSink(n.Spec.Impl).Key) > 0
			if n.Out.Columns != nil {
				d.Columns = n.Out.String()
			}
			if n.Spec.Source != nil {
				d.Location = redact(n.Spec.Source.Identity)
			} else if n.Spec.Sink != nil {
				d.Location = redact(n.Spec.Sink.Identity)
			}
			out = append(out, d)
		}
	}
	return out
}

// keys returns the names of the columns by which the stage is partitioned.
func (s *Stage) keys() (names []string) {
	for _, f := range s.KeyFields {
		names = append(names, f.Name)
	}
	return names
}

func retentionTexts(n *Node) (texts []string) {
	for _, state := range n.Out.Keeps {
		texts = append(texts, state.String())
	}
	return texts
}
