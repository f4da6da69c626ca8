package session

import (
	"cmp"
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/internal/sql/sourcedb"
)

// boundName is a name in the query of a job's plain view.
type boundName struct {
	job    string
	view   *namespace.Relation
	target plan.Target
}

// open returns the relation to which the job has bound the name.
func (n boundName) open(ctx context.Context, open opener) (jobRelation, error) {
	job, target := cmp.Or(n.target.Job, n.job), n.target
	target.Job = ""
	found, err := open(ctx, job, func(c *published.Catalog) (*namespace.Relation, error) { return c.Find(target), nil })
	if found.named != nil || err != nil {
		return found, err
	}
	return found, problem(sqlstate.WrongState, "the view %s.%s reads a relation that has been dropped, or that only its "+
		"job can read: in that case, create a materialized view over it", n.view.Schema, n.view.Name)
}

// plainView returns a client's plain view for the binder to inline. Its names keep their bindings,
// and are subject to the grants of this session. The caller holds the lock.
func (x *execution) plainView(c *published.Catalog, r *namespace.Relation) (*binder.View, error) {
	s := r.Statement
	if f, ok := x.fetched[r]; ok {
		return f.value.(*binder.View), nil
	}
	tree, err := clientview.Parse(s.Text)
	created, ok := tree.(*parser.CreateView)
	if !ok {
		return nil, problem(sqlstate.InternalError, "the stored view %s.%s is not valid: %v", r.Schema, r.Name, err)
	}
	// The job has not described the view if one of these labels concerns it.
	stale := sourcedb.StaleLabels(c.Plan.Mirrors, s.Client, created.Query)
	if stale != nil && c.Plan.Relation(plan.PlainViewRelation.ID(r.Target.Name)) == nil {
		return nil, stale[0].Err()
	}
	for _, target := range s.Client.Bound.Targets() {
		if err := c.Plan.CheckTarget(s.Client.Edition, target); err != nil {
			return nil, err
		}
	}
	if x.bound == nil {
		x.bound = map[*parser.Ident]boundName{}
	}
	targets := c.Plan.TargetsOf(s.Client)
	for _, table := range parser.TablesOf(created.Query) {
		x.bound[&table.Name[0]] = boundName{c.Job, r, targets[parser.Spelling(table.Name)]}
	}
	v := &binder.View{Source: s.Text, Query: created.Query, Columns: created.Columns, Zone: cmp.Or(s.Client.Zone, "UTC")}
	x.fetched[r] = fetched{value: v}
	return v, nil
}

// columnsOfPlainView returns the columns that the job has found at its last start. A view that it
// could not bind has none.
func columnsOfPlainView(p *plan.Plan, key string) *arrow.Schema {
	var fields []arrow.Field
	id := plan.PlainViewRelation.ID(key)
	if i := slices.IndexFunc(p.Relations, func(r *plan.Relation) bool { return r.ID == id }); i >= 0 {
		for _, c := range p.Relations[i].Columns {
			t, err := types.FromArrowName(c.Type)
			if err != nil { // one view must not break the whole catalog
				t = types.String
			}
			fields = append(fields, arrow.Field{Name: c.Name, Type: t, Nullable: true})
		}
	}
	return arrow.NewSchema(fields, nil)
}
