package sqljob

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/mirror"
	"github.com/sabot-stream/sabot/internal/planner"
)

// The plain view of a client has no operators, because its readers inline it. The job binds it only
// to find its mistakes, its inputs and its columns, which the catalog lists.

// describePlainViews adds the plain views of clients to the plan's relations.
func (c *compiler) describePlainViews() {
	if c.DescribeUnread != nil { // All materialized views have their sources by now.
		defer func(describe planner.DescribeFunc) { c.Describe = describe }(c.Describe)
		c.Describe = c.DescribeUnread
	}
	d := plainViews{compiler: c, described: map[string]*plan.Relation{}, seen: map[*relation]bool{}}
	for _, r := range c.Earlier.Relations {
		d.described[r.ID] = r
	}
	for _, r := range c.clients.relations {
		d.describe(r)
	}
}

// originalColumns returns binder.Entry.Choose for an input of the text that is being bound.
func (c catalog) originalColumns(name plan.NameList, input plan.Target) func([]string) []string {
	view := c.author()
	if !view.client.IsPlainView() {
		return nil
	}
	if t, _ := c.listings().MirrorOf(input.Mirror).Table(input.Schema, input.Name); len(t.ColumnIDs) > 0 {
		return nil // The edition of the view selects them, and follows their renames too.
	}
	return func(current []string) []string {
		if original, ok := view.inputs[name]; ok {
			return original
		}
		if c.within == nil { // A reader may know only the columns of an earlier revision.
			view.inputs[name] = current
		}
		return current
	}
}

type plainViews struct {
	*compiler
	described map[string]*plan.Relation // by the earlier plan
	seen      map[*relation]bool
}

func (d plainViews) describe(r *relation) {
	if !r.client.IsPlainView() || d.seen[r] || d.clients.failed[r] || slices.Contains(d.Outline.Omitted, r.name) {
		return
	}
	d.seen[r] = true
	id := plan.PlainViewRelation.ID(r.name)
	if d.described[id] != nil && d.isUnchanged(r) { // binding would ask the sources for their columns
		d.copyDescription(id)
		return
	}
	d.withinLimits(r, func() {
		names := catalog{compiler: d.compiler, revision: d.Earlier.Revision + 1}
		q, err := names.bindQuery(r, nil)
		if err != nil { // It may still suit the queries that run once, which need no clock for now().
			names.now = clock.Real().Now()
			q, err = names.bindQuery(r, nil)
		}
		if err != nil {
			r.report(d.compiler, 0, err)
			return
		}
		d.checkComments(q)
		d.describeQuery(plan.PlainViewRelation, &result{query: q})
	})
}

// isUnchanged reports whether a view, its comments and the columns of its inputs are as they were.
func (d plainViews) isUnchanged(r *relation) bool {
	isSame := d.clients.stored[r.client] && d.Earlier.Program == d.Outline.Program && d.staleLabels(r) == nil
	for _, comment := range r.comments {
		isSame = isSame && d.clients.stored[comment.client]
	}
	for _, name := range slices.Sorted(maps.Keys(r.targets)) {
		isSame = isSame && d.hasSameColumns(r.targets[name])
	}
	return isSame
}

func (d plainViews) hasSameColumns(t plan.Target) bool {
	if t.Mirror != "" {
		was, wasErr := mirror.Find(d.Earlier.MirrorOf(t.Mirror), t.Schema, t.Name)
		is, err := mirror.Find((&plan.Plan{Mirrors: d.Mirrors}).MirrorOf(t.Mirror), t.Schema, t.Name)
		isListed := wasErr == nil && err == nil && is.Active()
		hasSameExcluded := slices.Equal(was.Excluded, is.Excluded)
		return isListed && slices.Equal(was.Columns, is.Columns) && slices.Equal(was.Types, is.Types) && hasSameExcluded
	}
	input := d.clients.named[t.Name]
	if input == nil || t.Job != "" {
		return true
	}
	id := plan.MaterializedRelation.ID(t.Name)
	if input.client.IsPlainView() {
		id = plan.PlainViewRelation.ID(t.Name)
		d.describe(input)
	}
	was, is := d.described[id], d.relations[id]
	return was != nil && is != nil && slices.Equal(was.Columns, is.Columns)
}

// copyDescription takes a relation from the earlier plan, with those of its inputs that nothing
// else reads.
func (d plainViews) copyDescription(id string) {
	was := d.described[id]
	if was == nil || d.relations[id] != nil || was.Kind == plan.MaterializedRelation {
		return
	}
	r := new(*was)
	r.Nodes = nil
	d.relations[id] = r
	d.Plan.Relations = append(d.Plan.Relations, r)
	for _, input := range r.Reads {
		d.copyDescription(input)
	}
}
