package algebra_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

var opNames = map[algebra.Op]string{
	algebra.ScanOp: "scan", algebra.ProjectOp: "project", algebra.FilterOp: "filter", algebra.JoinOp: "join",
	algebra.AggregateOp: "aggregate", algebra.UnionOp: "union", algebra.TopOp: "top", algebra.WindowOp: "over",
	algebra.UnnestOp: "unnest", algebra.TimeWindowOp: "time window", algebra.AsOfOp: "as-of join",
	algebra.LookupOp: "lookup join", algebra.DuringOp: "during", algebra.DeltaJoinOp: "delta join",
	algebra.MatchOp: "match",
}

// printPlan returns a line for each operator, above its inputs. An operator with several parents gets a
// label, and is printed once. Projections that only drop columns are left out, except at the root.
func printPlan(root *algebra.Node) string {
	parents := map[*algebra.Node]int{}
	var count func(n *algebra.Node)
	count = func(n *algebra.Node) {
		parents[n]++
		if parents[n] == 1 {
			for _, in := range n.Inputs {
				count(in)
			}
		}
	}
	count(root)

	var out strings.Builder
	labels := map[*algebra.Node]int{}
	var write func(n *algebra.Node, indent string)
	write = func(n *algebra.Node, indent string) {
		switch {
		case labels[n] > 0:
			fmt.Fprintf(&out, "%ssee #%d\n", indent, labels[n])
			return
		case parents[n] > 1:
			labels[n] = len(labels) + 1
			fmt.Fprintf(&out, "%s#%d %s\n", indent, labels[n], describe(n))
		case n != root && n.Op == algebra.ProjectOp && n.PassesThrough(n.Columns()):
			write(n.Inputs[0], indent)
			return
		default:
			fmt.Fprintf(&out, "%s%s\n", indent, describe(n))
		}
		for _, in := range n.Inputs {
			write(in, indent+"  ")
		}
	}
	write(root, "")
	return out.String()
}

func describe(n *algebra.Node) string {
	words := []string{opNames[n.Op]}
	add := func(applies bool, format string, args ...any) {
		if applies {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	if n.Table != nil {
		words = append(words, n.Table.Name)
	}
	add(n.Kind != "", "%s", n.Kind)
	add(len(n.Exprs) > 0, "[%s]", list(n.Exprs, exprText))
	add(len(n.Keys) > 0, "by [%s]", strings.Join(n.Keys, ", "))
	add(len(n.Order) > 0, "order [%s]", list(n.Order, orderText))
	add(len(n.Aggs) > 0, "[%s]", list(n.Aggs, aggText))
	add(n.Op == algebra.WindowOp, "frame %s to %s", n.Frame.Start, n.Frame.End)
	add(n.Frame.Range, "(range)")
	add(n.Op == algebra.TopOp, "limit %d", n.Limit)
	add(n.Ties, "with ties")
	add(n.Dense, "dense")
	add(n.Position != "", "numbered as %s", n.Position)
	add(n.KeepEmpty, "keep empty")
	add(n.Moving != "", "as a dynamic filter, %s moves", n.Moving)
	add(n.Sorted, "by range")
	add(n.Greatest, "keep greatest")
	if w := n.Window; w != nil {
		add(true, "%s window", w.Kind)
		add(w.Size > 0, "size %s slide %s", w.Size, w.Slide)
		add(w.Gap > 0, "gap %s", w.Gap)
	}
	if n.During != nil {
		add(true, "watches [%s]", list(n.During.Watches, func(w plan.Watch) string { return w.Value.Text() }))
	}
	return strings.Join(words, " ")
}

func list[T any](items []T, text func(T) string) string {
	var texts []string
	for _, item := range items {
		texts = append(texts, text(item))
	}
	return strings.Join(texts, ", ")
}

func exprText(e plan.Expr) string {
	if text := e.Text(); e.Name == "" || e.Name == text {
		return text
	}
	return e.Name + " := " + e.Text()
}

func orderText(o plan.Order) string {
	if o.Descending {
		return o.Column + " desc"
	}
	return o.Column
}

func aggText(a plan.Agg) string {
	args := strings.Join(slices.DeleteFunc([]string{a.Column, a.By}, func(c string) bool { return c == "" }), ", ")
	if a.Distinct {
		args = "distinct " + args
	}
	text := fmt.Sprintf("%s := %s(%s)", a.Name, a.Func, args)
	if a.Filter != nil {
		text += " where " + a.Filter.Text()
	}
	return text
}
