package planner

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/join"
	"github.com/sabot-stream/sabot/plan"
)

// uses maps each column in use to a node that reads it, for error messages.
type uses map[string]*Node

func (u uses) add(by *Node, columns ...string) {
	for _, c := range columns {
		if u[c] == nil {
			u[c] = by
		}
	}
}

// addAll adds the columns of another set.
func (u uses) addAll(others uses) {
	for c, by := range others {
		u.add(by, c)
	}
}

// used returns, for each node, the output columns that are read downstream. This is a backward
// liveness analysis: a column is live if a node reads it, or passes it on to a live column.
func (b *binder) used() []uses {
	used, late := make([]uses, len(b.nodes)), make([]uses, len(b.nodes)) // late: for late outputs
	for i := range used {
		used[i], late[i] = uses{}, uses{}
	}
	for _, n := range slices.Backward(b.nodes) {
		id := n.Spec.ID
		for i, in := range n.Spec.Inputs {
			of := used[in]
			if n.Out.Late {
				of = late[in]
			}
			if n.Out.Reads != nil {
				of.add(n, n.Out.Reads[i]...)
			}
			for _, c := range n.Out.Copies {
				if by := used[id][c.Name]; by != nil && c.Input == i {
					of.add(by, c.Column)
				}
			}
			if n.Out.Passes {
				of.addAll(used[id])
			}
			of.addAll(late[id]) // late rows have the columns of the input
		}
	}
	return used
}

// ofTable returns the table columns that a lookup needs, given its live output columns.
func (n *Node) ofTable(used uses) *arrow.Schema {
	read := uses{}
	read.add(n, n.Out.Reads[1]...)
	for _, c := range n.Out.Copies {
		if used[c.Name] != nil && c.Input == 1 {
			read.add(n, c.Column)
		}
	}
	var fields []arrow.Field
	for _, f := range n.In[1].Columns.Fields() {
		if read[f.Name] != nil {
			fields = append(fields, f)
		}
	}
	return arrow.NewSchema(fields, nil)
}

// TableColumns returns a lookup table's columns of supported types, in the form that a plan stores.
func TableColumns(s *arrow.Schema) []plan.Column { return join.TableColumns(s) }

// WithTable returns a copy of a lookup node with the columns and version of its table.
func WithTable(n *plan.Node, columns []plan.Column, version string) *plan.Node {
	node, lookup := *n, *n.Lookup
	lookup.Columns, lookup.Version = columns, version
	node.Lookup = &lookup
	return &node
}

// projected returns the live columns of each source and lookup table, by name. A live column of an
// unsupported type is reported as an error of the node that reads it.
func (b *binder) projected() map[string]*arrow.Schema {
	used := b.used()
	out := map[string]*arrow.Schema{}
	for _, n := range b.nodes {
		if n.Spec.Lookup != nil {
			out[n.Spec.Name] = n.ofTable(used[n.Spec.ID])
		}
		if n.Spec.Source == nil {
			continue
		}
		in := used[n.Spec.ID]
		// The source itself reads the columns of the event time.
		for _, time := range n.Out.Reads {
			in.add(n, time...)
		}
		var fields []arrow.Field
		for _, f := range n.Out.Columns.Fields() {
			by := in[f.Name]
			if by != nil && !batch.Supported(f.Type) {
				b.problem(by.Spec, "it reads all columns, but column %q of source %q has type %s, "+
					"which jobs do not support: remove it with drop, or select the columns that are needed, before it",
					f.Name, n.Spec.Name, f.Type)
			}
			if by != nil {
				fields = append(fields, f)
			}
		}
		if len(fields) == 0 { // the job only counts rows, and a batch needs at least one column
			i := slices.IndexFunc(n.Out.Columns.Fields(), func(f arrow.Field) bool { return batch.Supported(f.Type) })
			if i < 0 {
				b.problem(n.Spec, "jobs do not support the type of any of its columns: %s", n.Out)
				continue
			}
			fields = n.Out.Columns.Fields()[i : i+1]
		}
		out[n.Spec.Name] = arrow.NewSchema(fields, nil)
	}
	return out
}
