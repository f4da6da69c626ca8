package startup

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// If an object of the job is missing or corrupt, the next start reads the tables again from which its
// state was computed, and rebuilds their results. If that would lose anything, the job stops instead,
// because sabot recover may find the same state in an earlier checkpoint.

func isDamage(r *pb.Rejection) bool { return r.Cause == pb.Rejection_DAMAGED_STATE }

// mayReplaceState reports whether a rejection is damage that new copies may remedy.
func (c Containment) mayReplaceState(manifest *pb.Manifest, r *pb.Rejection) bool {
	if !isDamage(r) || c.NoSelfHealing {
		return false
	}
	if r.Operator == "" { // The start finds out whose state it is.
		return slices.ContainsFunc(c.Plan.Nodes, func(n *plan.Node) bool {
			return n.Source != nil && n.Source.Capture != nil && isRepeatable(n)
		})
	}
	_, ok := c.tablesBehind(manifest, r.Operator)
	return ok
}

// tablesBehind returns the tables from which the state of an operator can be computed again. It
// returns false if the state has other input too, or if some result of these tables would lose anything.
func (c Containment) tablesBehind(manifest *pb.Manifest, operator string) (tables []string, ok bool) {
	n := c.Plan.Node(operator)
	if n == nil {
		return nil, false
	}
	for _, source := range c.Plan.SourcesOf(n) {
		if source.Source.Constant {
			continue
		}
		results := resultsAfter(c.Plan, twinNames(c.Plan, source.Name)...)
		isLost := func(result *plan.Node) bool { return !c.canBuildLater(manifest, result, results) }
		if !isRepeatable(source) || slices.ContainsFunc(results, isLost) {
			return nil, false
		}
		tables = append(tables, source.TableName())
	}
	return tables, tables != nil
}

// replacingDamage adds the tables to an intent that replace the state in Facts.Damage.
func (in Intent) replacingDamage(facts *Facts) (Intent, error) {
	last, bad := facts.Last.Manifest, facts.Damage.Objects
	operators := checkpoint.DamagedOperators(last, bad)
	if len(operators) == 0 && in.damage.Operator != "" { // Someone has put the object back since the listing.
		return in, nil
	}
	cause := base.WithKind(base.Corrupt, errors.New(in.damage.Error))
	if in.damage.Operator != "" {
		cause = base.Damaged(errors.New(in.damage.Error))
	}
	if len(operators) == 0 {
		return in, cause
	}
	containment := containmentOf(facts.Stored, facts.Outline, in.Flags)
	for _, operator := range operators {
		tables, ok := containment.tablesBehind(last, operator)
		if !ok {
			return in, cause
		}
		in.damagedTables = append(in.damagedTables, tables...)
	}
	slices.Sort(in.damagedTables)
	in.damagedTables = slices.Compact(in.damagedTables)
	if wait := checkpoint.CopyWait(last, facts.Now); wait > 0 {
		return in, fmt.Errorf("%w\n%s", cause, explainCopyWait(wait))
	}
	in.Resnapshot = slices.Concat(in.Resnapshot, in.damagedTables)
	return in, nil
}
