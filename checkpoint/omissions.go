package checkpoint

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Omissions finds the input that is missing from the results of a checkpoint.
type Omissions struct {
	manifest *pb.Manifest
	plan     *plan.Plan
	counts   []*pb.OperatorCounts // by node; nil if it has had no rows
}

// OmissionsOf indexes the counts of a manifest, whose plan is p.
func OmissionsOf(manifest *pb.Manifest, p *plan.Plan) Omissions {
	byName := make(map[string]*pb.OperatorCounts, len(manifest.Operators))
	for _, o := range manifest.Operators {
		byName[o.Name] = o
	}
	counts := make([]*pb.OperatorCounts, len(p.Nodes))
	for id, n := range p.Nodes {
		counts[id] = byName[n.Name]
	}
	return Omissions{manifest, p, counts}
}

// From returns the input that is missing from the rows of a node of the manifest's plan. It
// also returns the last checkpoint at which omitted rows came back, or 0.
func (x Omissions) From(result *plan.Node) (o connectors.Omission, repaired uint64) {
	var dead, most int64
	noteReason := func(rows int64, reason string) {
		if rows > most {
			most, o.Reason = rows, reason
		}
	}
	x.plan.WalkUpstream(result, func(n *plan.Node) bool {
		counts := x.counts[n.ID]
		inherited := DecodeOmission(counts.GetInherited())
		failing, cause := Failing(counts)
		// A replay is counted at its source, even if a later operator had rejected the record.
		rejected := counts.GetDead() - counts.GetReplayed() - counts.GetLateLetters()
		noteReason(failing, cause.GetReason())
		noteReason(rejected, counts.GetReason())
		noteReason(inherited.Rows, inherited.Reason)

		dead += rejected
		o.Rows += failing + inherited.Rows
		o.Late += counts.GetLate() + inherited.Late
		o.Gaps += counts.GetGaps() + inherited.Gaps
		o.Uncertain = o.Uncertain || inherited.Uncertain
		repaired = max(repaired, counts.GetRepaired())
		if n.Source != nil {
			source := SourceOf(x.manifest, n.Name)
			o.Gaps += source.GetGaps() + splitsSetAside(source)
		}
		return true
	})
	o.Rows += max(0, dead)
	if o.Rows == 0 {
		o.Reason = ""
	}
	if x.plan.HasSecrets && o.Reason != "" {
		o.Reason = withheldCause
	}
	return o, repaired
}

func splitsSetAside(source *pb.Source) (n int64) {
	for _, s := range source.GetSplits() {
		if isSetAside(s) {
			n++
		}
	}
	return n
}

// commitInherited makes the reported omissions of a source's input visible, together with its rows.
func commitInherited(o *pb.OperatorCounts, checkpoint uint64) {
	if o.NextInherited == nil {
		return
	}
	was, now := DecodeOmission(o.Inherited), DecodeOmission(o.NextInherited)
	if was.Uncertain || now.Rows < was.Rows || now.Late < was.Late || now.Gaps < was.Gaps {
		o.Repaired = checkpoint
	}
	o.Inherited, o.NextInherited = o.NextInherited, nil
}

// EncodeOmission returns the stored form of an omission.
func EncodeOmission(o connectors.Omission) *pb.Omission {
	return &pb.Omission{Rows: o.Rows, Reason: o.Reason, Late: o.Late, Gaps: o.Gaps, Uncertain: o.Uncertain}
}

// DecodeOmission is the inverse of EncodeOmission. o may be nil.
func DecodeOmission(o *pb.Omission) connectors.Omission {
	if o == nil {
		return connectors.Omission{}
	}
	return connectors.Omission{Rows: o.Rows, Reason: o.Reason, Late: o.Late, Gaps: o.Gaps, Uncertain: o.Uncertain}
}

// DescribeFailingRow returns why the query of a view fails on some row, or "". It ignores the rows
// that are missing from the views which the query reads, and the records of streams, which nobody
// can correct.
func DescribeFailingRow(manifest *pb.Manifest, p *plan.Plan, view *plan.Node) (problem string) {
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
		counts := OperatorOf(manifest, n.Name)
		if rows, cause := Failing(counts); rows > 0 {
			problem = fmt.Sprintf("%s, as in %s. Correct the rows at their source, or guard the expression with CASE "+
				"or WHERE", cause.Reason, cause.Example)
		} else if counts.GetDead() > counts.GetLateLetters() && !slices.ContainsFunc(p.SourcesOf(n), isVariable) {
			problem = counts.Reason
		}
		return true
	})
	return CauseForReaders(manifest, problem)
}
