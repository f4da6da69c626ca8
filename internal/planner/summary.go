package planner

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// IsSQL reports whether a script has created all results of a plan, so that its relations describe the whole job.
func IsSQL(p *plan.Plan) bool {
	described := map[string]bool{}
	for _, r := range p.Relations {
		for _, name := range r.Nodes {
			described[name] = true
		}
	}
	for _, n := range p.Nodes {
		isOfGo := (n.IsResult() || n.Source != nil) && !described[n.Name]
		if isOfGo && n.Mirror == nil && !n.TakesRequests() && (n.Source == nil || !n.Source.Constant) {
			return false
		}
	}
	return p.Script != nil
}

// KindName returns the word for a kind of relation in a summary.
func KindName(kind plan.RelationKind) string {
	if kind == plan.MaterializedRelation {
		return "view"
	}
	return string(kind)
}

// Summary describes a job in SQL with one line for each table, mirror, function, materialized view, index and sink.
func (g *Graph) Summary() string {
	relations := map[string]*plan.Relation{}
	for _, r := range g.Plan.Relations {
		relations[r.ID] = r
	}
	lines := map[string][]string{}
	for _, r := range g.Plan.Relations {
		if r.Kind == plan.PlainViewRelation { // its readers compute it
			continue
		}
		var columns, inputs []string
		for _, c := range r.Columns {
			columns = append(columns, c.Name+" "+types.NameOfStored(c.Type))
		}
		for _, id := range r.Reads {
			inputs = append(inputs, g.shownName(relations[id]))
		}
		line := fmt.Sprintf("%s (%s)", g.shownName(r), strings.Join(columns, ", "))
		if inputs != nil {
			line += " from " + strings.Join(inputs, ", ")
		}
		lines[KindName(r.Kind)] = append(lines[KindName(r.Kind)], line)
	}
	for _, n := range g.Plan.Nodes {
		if f, ok := n.Impl.(*udf.External); ok && n.Process != nil {
			lines["function"] = append(lines["function"], f.Name+" returns a table")
		} else if ok {
			lines["function"] = append(lines["function"], f.Name+" returns "+types.NameOfStored(n.Call.Type))
		} else if n.IsMirrorCatalog() {
			lines["mirror"] = append(lines["mirror"], n.Name+": "+g.DescribeMirror(n.Name))
		} else if n.Index != nil {
			_, view := g.Plan.IndexInputs(n)
			lines["index"] = append(lines["index"], n.Index.Name+" on "+view.View.Name)
		}
	}
	var b strings.Builder
	for _, kind := range []string{"table", "mirror", "function", "view", "index", "sink"} {
		for _, line := range slices.Compact(slices.Sorted(slices.Values(lines[kind]))) {
			fmt.Fprintf(&b, "%-8s %s\n", kind, line)
		}
	}
	return b.String()
}

// shownName returns the name of a relation. A file that a query names has none, because its URL may hold secrets.
func (g *Graph) shownName(r *plan.Relation) string {
	if r.Name == "" && r.Nodes != nil {
		return g.Plan.TableReadBy(r.Nodes[0])
	}
	return cmp.Or(r.Name, "a file")
}
