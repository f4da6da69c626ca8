package planner

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/plan"
)

// ChangedMeanings describes the expressions and sort keys that g has in common with a committed plan
// of an earlier language version, but that now mean something else. An expression that the user has
// rewritten is an ordinary edit, and is not listed.
func (g *Graph) ChangedMeanings(was *plan.Plan) (lines []string) {
	if was.Language >= plan.Language {
		return nil
	}
	// Expressions are matched across the whole plan, because edits renumber unnamed operators.
	a := audit{stored: subexpressionsOf(was)}
	current := subexpressionsOf(g.Plan)
	for _, n := range was.Nodes {
		_, refs := n.Editable()
		for _, e := range refs.Exprs {
			if !current[identity(*e)] || e.Op == plan.OpLit {
				a.replaced = append(a.replaced, *e)
			}
		}
	}
	for _, n := range g.Nodes {
		_, refs := n.Spec.Editable()
		a.scope, a.found = scopeOf(n), nil
		for _, e := range refs.Exprs {
			before := len(a.found)
			a.syntax(*e)
			// Job files name the argument of an aggregate after its text, and the name identifies the state.
			a.semantics(*e, plan.Expr{})
			if len(a.found) > before && strings.ContainsAny(e.Name, " (+-*/%|.") {
				a.found[len(a.found)-1] += fmt.Sprintf("\n    to keep the state of its aggregate: put the rewritten "+
					"argument into add: {%q: ...}, and aggregate the column `%[1]s`, with the backquotes", e.Name)
			}
		}
		a.orders(refs.Orders, was.Node(n.Spec.Name))
		for _, text := range slices.Compact(a.found) {
			lines = append(lines, fmt.Sprintf("%s: %s %q: %s", n.Spec.At, n.Spec.Kind, n.Spec.Label(), text))
		}
	}
	return lines
}

// identity returns the stored form of an expression, without its output name.
func identity(e plan.Expr) string {
	b, _ := json.Marshal(e.As("")) // expressions consist of strings, numbers and lists
	return string(b)
}

func subexpressionsOf(p *plan.Plan) map[string]bool {
	all := map[string]bool{}
	var add func(plan.Expr)
	add = func(e plan.Expr) {
		all[identity(e)] = true
		for _, a := range e.Args {
			add(a)
		}
	}
	for _, n := range p.Nodes {
		_, refs := n.Editable()
		for _, e := range refs.Exprs {
			add(*e)
		}
	}
	return all
}

// audit compares the expressions of one node after another with the committed plan.
type audit struct {
	stored   map[string]bool // the identities of all committed subexpressions
	replaced []plan.Expr     // committed expressions that the new plan may lack
	scope    scope
	found    []string
}

func (a *audit) report(what, was, now, keep string) {
	a.found = append(a.found, fmt.Sprintf("%s\n    before: %s\n    now: %s\n    to keep the old meaning: %s",
		what, was, now, keep))
}

// semantics reports the parts of e that are stored as before, but are evaluated differently.
func (a *audit) semantics(e, parent plan.Expr) {
	u := usage{Expr: e, parent: parent, result: a.scope.typeOf(e)}
	for _, arg := range e.Args {
		a.semantics(arg, e)
		u.operands = append(u.operands, a.scope.typeOf(arg))
	}
	// A new cast around the expression states the user's intent.
	if !a.stored[identity(e)] || (parent.Op == plan.OpCast && !a.stored[identity(parent)]) {
		return
	}
	for _, m := range changedMeanings {
		if m.applies(u) {
			a.report(e.Text(), m.was, m.now, m.keep)
		}
	}
}

// syntax reports e if it is another reading of the text of a committed expression. Plans do not
// store that text, so we compare tokens.
func (a *audit) syntax(e plan.Expr) {
	spelling := func(e plan.Expr) string {
		return strings.ReplaceAll(strings.Join(e.Tokens(), "\x00"), "castint32", "castint64")
	}
	for _, old := range a.replaced {
		was, now := spelling(old), spelling(e)
		commented := strings.HasPrefix(was, now+"\x00-\x00neg\x00") // a--1
		if old.Name == e.Name && (was == now || commented) && old.Text() != storedForm(e).Text() {
			a.report(e.Text(), "it was read as "+old.Text(),
				"double quotes name a column, int has 32 bits, -- begins a comment, and precedence follows Postgres",
				"write "+old.Text())
		}
	}
}

// storedForm returns e as it would be read from a manifest.
func storedForm(e plan.Expr) (out plan.Expr) {
	_ = json.Unmarshal([]byte(identity(e)), &out) // it has just been encoded
	return out
}

// orders reports descending sort keys whose nulls have moved. was may be nil.
func (a *audit) orders(now []*plan.Order, was *plan.Node) {
	if was == nil {
		return
	}
	_, old := was.Editable()
	for _, o := range now {
		same := func(x *plan.Order) bool { return x.Column == o.Column && x.Descending && !x.NullsFirst }
		if o.Descending && o.NullsFirst && slices.ContainsFunc(old.Orders, same) {
			a.report(o.Column+" desc", "nulls sorted last", "nulls sort first",
				fmt.Sprintf("write %s desc nulls last, or sabot.Desc(%[1]q).WithNullsLast() in Go", o.Column))
		}
	}
}

// RenamedColumns describes the Go functions that returned other columns under a committed plan of an
// earlier language version, in which json tags had no effect.
func (g *Graph) RenamedColumns(was *plan.Plan, committed []*pb.Described) (lines []string) {
	for _, n := range g.Nodes {
		i := slices.IndexFunc(committed, func(d *pb.Described) bool { return d.Name == n.Spec.Name })
		returnsStruct := n.Spec.Process != nil || (n.Spec.Func != nil && !n.Out.Passes)
		if was.Language < plan.Language && i >= 0 && returnsStruct && !strings.HasPrefix(n.Out.String(), committed[i].Columns) {
			lines = append(lines, fmt.Sprintf("%s: the columns of %q\n    before: %s\n    now: %s\n"+
				"    to keep them: json tags now apply, so give each field its old name in a sabot tag",
				n.Spec.At, n.Spec.Name, committed[i].Columns, n.Out))
		}
	}
	return lines
}
