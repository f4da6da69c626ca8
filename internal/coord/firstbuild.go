package coord

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A client's statement must fail if it would fail in Postgres. So the checkpoint that would complete
// its view or unique index is not committed if a single row fails, and the next start undoes the
// statement. Later failures only cause warnings, because the source has already committed them.

// checkFirstBuilds returns an operatorError if the next manifest ends such a build with failing rows.
func (m *Machine) checkFirstBuilds(next *pb.Manifest) error {
	if !checkpoint.HasUnfinishedResults(m.manifest) || checkpoint.SourceOf(next, plan.RequestsSource) == nil {
		return nil
	}
	p, err := checkpoint.PlanOf(m.manifest)
	if err != nil {
		return err
	}
	for _, n := range p.Nodes {
		view := n
		if n.Index != nil {
			_, view = p.IndexInputs(n)
		}
		if view.View == nil || !canUndo(p, view) || isBuilt(m.manifest, n, view) || !isBuilt(next, n, view) {
			continue
		}
		var problem string
		if n.Index != nil {
			problem = describeDuplicate(next, p, n)
		} else {
			problem = checkpoint.CauseForReaders(m.manifest, describeFailingRow(next, p, n))
		}
		if problem == "" {
			continue
		}
		err := operatorError{n.Name, base.WithKind(base.Invalid, errors.New(problem))}
		if m.canSetAside(rejectionsOf(err)) { // No client may make the job fail.
			return err
		}
	}
	return nil
}

func canUndo(p *plan.Plan, view *plan.Node) bool {
	return slices.ContainsFunc(p.Undos, func(u plan.Undo) bool { return slices.Contains(u.Built, view.View.Name) })
}

// isBuilt reports whether n, which is a view or one of its indexes, has all rows.
func isBuilt(manifest *pb.Manifest, n, view *plan.Node) bool {
	return !checkpoint.Building(manifest, n.Name) && !checkpoint.Building(manifest, view.Name) &&
		!checkpoint.LacksRows(checkpoint.RecordOf(manifest, view.Name))
}

// describeDuplicate returns "" unless an index is unique, and has a key twice.
func describeDuplicate(manifest *pb.Manifest, p *plan.Plan, index *plan.Node) string {
	check := p.UniqueCheckOf(index)
	if check == nil {
		return ""
	}
	rows, cause := checkpoint.Failing(checkpoint.OperatorOf(manifest, check.Name))
	if rows == 0 {
		return ""
	}
	return fmt.Sprintf("could not create unique index %q: %s is duplicated", index.Index.Name, cause.Example)
}

// describeFailingRow returns why the query of a view fails on some row, or "". It ignores the rows
// that are missing from the views which the query reads, and the records of streams, which nobody
// can correct.
func describeFailingRow(manifest *pb.Manifest, p *plan.Plan, view *plan.Node) (problem string) {
	reads, isInput := p.ViewsReadBy(view.Name), map[*plan.Node]bool{}
	for _, n := range p.Nodes {
		if n.View != nil && n != view && slices.Contains(reads, n.View.Name) {
			p.WalkUpstream(n, func(x *plan.Node) bool {
				isNew := !isInput[x]
				isInput[x] = true
				return isNew
			})
		}
	}
	isVariable := func(source *plan.Node) bool { return !source.Source.Constant }
	p.WalkUpstream(view, func(n *plan.Node) bool {
		if isInput[n] || problem != "" {
			return false
		}
		counts := checkpoint.OperatorOf(manifest, n.Name)
		if rows, cause := checkpoint.Failing(counts); rows > 0 {
			problem = fmt.Sprintf("%s, as in %s. Correct the rows at their source, or guard the expression with CASE "+
				"or WHERE", cause.Reason, cause.Example)
		} else if counts.GetDead() > 0 && !slices.ContainsFunc(p.SourcesOf(n), isVariable) {
			problem = counts.Reason
		}
		return true
	})
	return problem
}

// checksUniqueness reports whether the failures of an operator are duplicates in a unique index. Its
// view lacks no row because of them.
func checksUniqueness(manifest *pb.Manifest, operator string) bool {
	return slices.ContainsFunc(manifest.Tables, func(t *pb.Table) bool {
		return t.Operator == operator && t.Kind == string(plan.KindUnique)
	})
}
