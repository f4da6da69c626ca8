package startup

import (
	"context"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
)

// amending marks the intent of an amendment, which asks no connector.
type amending struct{ mirrors []plannedMirror }

// compile returns the stored plan with the statements of an intent and with the given listings. It
// leaves the unaffected client views out, so that its cost does not grow with the job.
func (a *Amender) compile(ctx context.Context, intent Intent, last *pb.Manifest, mirrors []plannedMirror,
	unaffected map[string]bool) (*plan.Plan, error) {
	stored, err := checkpoint.PlanOf(last)
	if err != nil {
		return nil, err
	}
	outline := new(*intent.clients.extend(a.env.Job.Outline))
	outline.Omitted = slices.AppendSeq(slices.Clone(outline.Omitted), maps.Keys(unaffected))
	intent.amending = &amending{mirrors}
	facts := Facts{Outline: outline, Last: checkpoint.Head{Manifest: last}, Stored: stored}
	if outline.TakesRequests() {
		facts.types = &a.env.types
	}
	if err := resolve(ctx, a.env, intent, &facts); err != nil {
		return nil, err
	}
	compiled := facts.Resolved
	for result := range facts.Unbound {
		if recordOf(last, result).GetFailure() == nil {
			return nil, errNeedsStart
		}
	}
	if !keepsResults(stored, compiled) || (len(unaffected) == 0 && len(compiled.Queries) != len(stored.Queries)) {
		return nil, errNeedsStart
	}
	next := new(*stored)
	next.Script, next.Undos, next.Bound, next.Mirrors = compiled.Script, compiled.Undos, compiled.Bound, compiled.Mirrors
	next.Relations = amendedRelations(stored, compiled, unaffected)
	return next, nil
}

// compileRequests is like compile, for the requests that an intent has applied.
func (a *Amender) compileRequests(ctx context.Context, intent Intent, last *pb.Manifest) (*plan.Plan, error) {
	unaffected, changesInput := scopeOf(intent.clients)
	next, err := a.compile(ctx, intent, last, a.mirrors, unaffected)
	if err == nil && changesInput {
		return nil, errNeedsStart
	}
	return next, err
}

// scopeOf returns the client views that need not be compiled to check an edit. It also reports whether the
// edit has changed a plain view that a materialized view reads.
func scopeOf(e clientEdit) (unaffected map[string]bool, changesInput bool) {
	isStored := map[plan.Statement]bool{}
	for _, s := range e.stored.Script {
		isStored[s] = true
	}
	unaffected = map[string]bool{}
	inputs, readers, isPlain := map[string][]string{}, map[string][]string{}, map[string]bool{}
	var redefined []string
	for _, s := range e.script {
		view := s.Client.View
		if !s.IsClientView() {
			continue
		}
		unaffected[view], isPlain[view] = true, s.IsPlainView()
		if s.IsPlainView() && !isStored[s] {
			redefined = append(redefined, view)
		}
		for _, input := range s.Client.Bound.Targets() {
			if input.Job == "" && input.Mirror == "" {
				inputs[view] = append(inputs[view], input.Name)
				readers[input.Name] = append(readers[input.Name], view)
			}
		}
	}
	needed := slices.Clone(e.touched)
	changed := reachable(redefined, readers)
	changesInput = slices.ContainsFunc(changed, func(view string) bool { return !isPlain[view] })
	if !changesInput { // Otherwise the start compiles the readers.
		needed = append(needed, changed...)
	}
	// The views of a database read a client's copy of its materialized view without naming it.
	for _, m := range e.stored.Mirrors {
		for _, d := range m.Definitions {
			if key := namespace.Key(d.Schema, d.Name); d.IsRelation() && unaffected[key] {
				needed = append(needed, key)
			}
		}
	}
	for _, view := range reachable(needed, inputs) {
		delete(unaffected, view)
	}
	return unaffected, changesInput
}

// reachable returns the given names, and all that a path of edges leads to.
func reachable(from []string, edges map[string][]string) []string {
	isReached := map[string]bool{}
	for queue := slices.Clone(from); len(queue) > 0; queue = queue[1:] {
		if name := queue[0]; !isReached[name] {
			isReached[name] = true
			queue = append(queue, edges[name]...)
		}
	}
	return slices.Collect(maps.Keys(isReached))
}

// bindsToDatabase reports whether a request has added a plain view that keeps some current fact of a database for
// good: one of its defaults, or the columns of one of its relations.
func (e clientEdit) bindsToDatabase(next *plan.Plan) bool {
	if e.usesDefaults {
		return true
	}
	for _, s := range next.Script {
		if !s.IsPlainView() || !e.hasApplied(s) {
			continue
		}
		for _, target := range s.Client.Bound.Targets() {
			if target.Mirror != "" {
				return true
			}
		}
	}
	return false
}

// keepsResults reports whether the statements of all results are unchanged, and each compiled result is as it
// is stored, apart from the names of its nodes.
func keepsResults(stored, compiled *plan.Plan) bool {
	if !slices.Equal(dataflowStatements(stored), dataflowStatements(compiled)) {
		return false
	}
	isStored := map[string]bool{}
	for _, q := range stored.Queries {
		isStored[identityOfQuery(q)] = true
	}
	for _, q := range compiled.Queries {
		if !isStored[identityOfQuery(q)] {
			return false
		}
	}
	for _, r := range compiled.Relations {
		if !isResult(r) {
			continue
		}
		if was := stored.Relation(r.ID); was == nil || identityOfResult(was) != identityOfResult(r) {
			return false
		}
	}
	return true
}

// dataflowStatements returns the materialized views and indexes of a plan.
func dataflowStatements(p *plan.Plan) plan.Script {
	return slices.DeleteFunc(slices.Clone(p.Script), func(s plan.Statement) bool {
		return s.View == "" && s.Client.Index == ""
	})
}

func identityOfQuery(q *plan.Query) string {
	return plan.Hash(q.Name, q.Prefix, q.Revision, q.Rows, q.Outputs, q.TTL, q.Uses)
}

func isResult(r *plan.Relation) bool {
	return r.Kind == plan.MaterializedRelation || r.Kind == plan.SinkRelation
}

func identityOfResult(r *plan.Relation) string {
	bare := *r
	bare.Nodes, bare.Origins, bare.Stars = nil, nil, nil // An edit may have renamed the nodes in these.
	return plan.Hash(bare)
}

// amendedRelations returns the stored relations with the plain views and unread tables of a compiled plan.
func amendedRelations(stored, compiled *plan.Plan, unaffected map[string]bool) []*plan.Relation {
	byID, reads := map[string]*plan.Relation{}, map[string][]string{}
	var roots []string
	for _, r := range stored.Relations {
		byID[r.ID] = r
		if isResult(r) || len(r.Nodes) > 0 || (r.Kind == plan.PlainViewRelation && unaffected[r.Name]) {
			roots = append(roots, r.ID)
		} else if r.Kind == plan.PlainViewRelation {
			delete(byID, r.ID)
		}
	}
	for _, r := range compiled.Relations {
		if was := byID[r.ID]; was == nil || (!isResult(was) && len(was.Nodes) == 0) {
			byID[r.ID] = r.Renamed(func(string) []string { return nil })
		}
		roots = append(roots, r.ID)
	}
	for id, r := range byID {
		reads[id] = r.Reads
	}
	isUsed := map[string]bool{}
	for _, id := range reachable(roots, reads) {
		isUsed[id] = byID[id] != nil
	}
	var all []*plan.Relation
	for _, r := range slices.Concat(stored.Relations, compiled.Relations) {
		if isUsed[r.ID] {
			all = append(all, byID[r.ID])
			isUsed[r.ID] = false
		}
	}
	return all
}
