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

// checkFirstBuilds returns an operatorError if the next manifest, to which the reports are applied,
// ends such a build with failing rows. If no term can follow to undo the statement, it keeps these
// builds open instead, so that the next process finds their failures.
func (m *Machine) checkFirstBuilds(next *pb.Manifest, reports []*pb.Report) error {
	if !checkpoint.HasUnfinishedResults(m.manifest) || checkpoint.SourceOf(next, plan.RequestsSource) == nil {
		return nil
	}
	p, err := checkpoint.PlanOf(m.manifest)
	if err != nil {
		return err
	}
	var held []string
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
			problem = checkpoint.DescribeFailingRow(next, p, n)
		}
		if problem == "" {
			continue
		}
		err := operatorError{operator: n.Name, error: base.WithKind(base.Invalid, errors.New(problem))}
		if m.canSetAside(rejectionsOf(err)) { // No client may make the job fail.
			return err
		}
		if m.stopsOnRequest() || m.set.Containment == nil {
			held = append(held, n.Name)
			if !isBuilt(m.manifest, view, view) { // In a new run, an index has no build of its own.
				held = append(held, view.Name)
			}
		}
	}
	if held != nil {
		m.resetDraft(next)
		checkpoint.ApplyHolding(next, held, reports...) // Apply has accepted the reports.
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

// checksUniqueness reports whether the failures of an operator are duplicates in a unique index. Its
// view lacks no row because of them.
func checksUniqueness(manifest *pb.Manifest, operator string) bool {
	return slices.ContainsFunc(manifest.Tables, func(t *pb.Table) bool {
		return t.Operator == operator && t.Kind == string(plan.KindUnique)
	})
}
