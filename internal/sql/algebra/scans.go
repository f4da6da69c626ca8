package algebra

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// ReadFrom returns the Table.Source of a connector that needs no options and no conversions.
func ReadFrom(source connectors.Source) func(name string) []plan.Spec {
	return func(name string) []plan.Spec { return []plan.Spec{SourceSpec(name, source, plan.SourceSpec{})} }
}

// SourceSpec returns the spec of the source with a connector and some options, whose identity it sets.
func SourceSpec(name string, source connectors.Source, options plan.SourceSpec) plan.Spec {
	caps := source.Capabilities()
	options.Identity, options.Supplied = caps.Location, caps.Supplied
	return plan.Named{Name: name, Spec: options, Impl: source}
}

// StoredExprs returns the Exprs of a scan in terms of the columns of Table.Source.
func (n *Node) StoredExprs() []plan.Expr {
	exprs := slices.Clone(n.Exprs)
	for i, e := range exprs {
		exprs[i].Column = cmp.Or(n.Table.StoredNames[e.Column], e.Column)
	}
	return exprs
}

// DescribeScans returns the scans of an optimized plan as a job stores them, without their nodes.
func (c *Columns) DescribeScans(root *Node, timing Timing) (scans []plan.Scan) {
	// The rows of these nodes reach the root other than through the right input of a lookup.
	reaches := map[*Node]bool{root: true}
	nodes := Postorder(root)
	for _, n := range slices.Backward(nodes) {
		for i, in := range n.Inputs {
			reaches[in] = reaches[in] || (reaches[n] && (n.Op != LookupOp || i == 0))
		}
	}
	timings := timingsOf(nodes, timing)
	for _, n := range nodes {
		if n.Op != ScanOp {
			continue
		}
		scan := plan.Scan{Table: n.Table.ID, Join: n.Delta, Index: n.Index, Columns: map[string]plan.TableColumn{}}
		scan.LookedUp, scan.Final = !reaches[n], timings[n].Final
		scan.IsOwn = n.Lookup || n.Table.Constant != nil
		for _, e := range n.Exprs {
			column := plan.TableColumn{}
			if n.Delta == nil {
				column = n.Table.identify(e.Column, c.Type(e.Name))
			}
			scan.Columns[cmp.Or(n.Table.StoredNames[e.Column], e.Column)] = column
		}
		scans = append(scans, scan)
	}
	return scans
}

// Contains reports whether a plan has any of the given operators.
func Contains(root *Node, ops ...Op) bool {
	return slices.ContainsFunc(Postorder(root), func(n *Node) bool { return slices.Contains(ops, n.Op) })
}
