package session

import (
	"context"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/view"
)

// queryByKeptPlan is like query. It reports false, and sends nothing, if this run needs its own plan.
func (x *execution) queryByKeptPlan(ctx context.Context, out Output) (rows int64, done bool, err error) {
	kept := x.Plan
	if kept == nil || kept.query != x.Tree || x.Inputs != nil {
		return 0, false, nil
	}
	if !kept.hasRun { // many drivers prepare a statement for a single run
		kept.hasRun = true
		return 0, false, nil
	}
	if kept.shape.last >= len(x.Parameters) {
		return 0, false, nil
	}
	style := x.Settings.Style()
	if style.DayFirst { // only the binder checks the dates among the parameters
		return 0, false, nil
	}
	m, version, ok := x.viewToLookUp(ctx, kept.shape.table.Name)
	if !ok {
		return 0, false, nil
	}
	p, counts := kept.plan, x.parametersAt(kept.shape.page)
	isCurrent := p != nil && p.version == version && p.zone == x.timeZone() && p.style == style && p.source.Fits(m)
	if !isCurrent || !slices.EqualFunc(p.counts, counts, algebra.Equal) {
		p = &lookupPlan{version: version, zone: x.timeZone(), style: style, counts: counts,
			source: published.NewLookup(m)}
		if x.planLookup(ctx, p, kept.shape, m) != nil {
			return 0, false, nil // the plan of this run will report the error in the terms of the whole query
		}
		kept.plan = p
	}
	if p.flow == nil {
		return 0, false, nil
	}
	selection, ok := x.selectRows(ctx, p, kept.shape, m)
	if !ok {
		return 0, false, nil
	}
	p.source.Set(m, selection)
	defer p.source.Set(nil, published.Selection{})
	rows, err = sendPage(out, p.page, slices.Clone(p.columns), func(emit func(arrow.RecordBatch) error) error {
		flow, err := p.flow.Fresh(ctx)
		if err != nil {
			return err
		}
		defer func() { p.end.sink.write = nil }() // it holds the output and the rows
		x.charge(flow, p.end.sink)
		return x.drain(ctx, flow, p.end, emit)
	})
	if p.source.Failed() && rows == 0 { // as for a parameter that is not a valid value
		return 0, false, nil
	}
	kept.uses++
	return rows, true, err
}

func (x *execution) parametersAt(indices []int) (values []plan.Expr) {
	for _, i := range indices {
		values = append(values, x.Parameters[i])
	}
	return values
}

// selectRows returns the rows that the parameters of this run select. It reports false if their comparisons
// cannot be bound.
func (x *execution) selectRows(ctx context.Context, p *lookupPlan, shape *lookupShape,
	m *view.Materialized) (s published.Selection, ok bool) {
	if p.key != nil {
		if s.Key = published.ExactKey(x.parametersAt(p.key), m.Key); s.Key != nil {
			return s, true
		}
	}
	if shape.selection == nil {
		return s, false
	}
	s.UsesIndexes = !slices.Contains(x.optimizations().DisabledRules, plan.IndexScanRule)
	s.Limit = func(bytes int64) error { return x.memory.Check(ctx, bytes) }
	// Binding would take a fifth of the time of a lookup, and leave the most common equalities as they are.
	if s.Conditions = published.PlainEqualities(x.parametersAt(shape.parameters), p.equated); s.Conditions != nil {
		return s, true
	}
	catalog := &lookupCatalog{snapshot: x.snapshot(ctx), table: p.source.Table(m.Name)}
	var r binder.Relation
	err := x.locked(ctx, func() (err error) {
		r, err = catalog.binder().Query(shape.selection)
		return err
	})
	if err != nil {
		return s, false
	}
	s.Conditions, ok = algebra.ScanConditions(r.Node)
	return s, ok
}

// viewToLookUp resolves a name as the binder would, with the same warnings, and returns the version
// of the DB. It reports false unless the name is a view of a job.
func (x *execution) viewToLookUp(ctx context.Context, name []parser.Ident) (
	m *view.Materialized, version int64, ok bool) {
	err := x.locked(ctx, func() error {
		version = x.db.version
		if _, isSystem, _ := x.snapshot(ctx).systemTable(name); isSystem {
			return nil
		}
		found, err := x.findToRead(ctx, name)
		if m = found.view; m == nil {
			return err
		}
		x.warnOfView(ctx, found.job, m)
		return x.checkHasServed(found.job, m)
	})
	return m, version, m != nil && err == nil
}

// lookupCatalog is a catalog in which each name is one table. It notes calls of system functions,
// whose values become constants of a plan.
type lookupCatalog struct {
	*snapshot
	table        *algebra.Table
	readsSession bool
}

// Relation implements binder.Catalog.
func (c *lookupCatalog) Relation([]parser.Ident) (binder.Entry, error) {
	return binder.Entry{Table: c.table}, nil
}

// SystemFunction implements binder.SystemCatalog.
func (c *lookupCatalog) SystemFunction(name string) binder.SystemFunction {
	f := c.snapshot.SystemFunction(name)
	c.readsSession = c.readsSession || f != nil
	return f
}

// binder returns a binder over the catalog, with the parameters of this run.
func (c *lookupCatalog) binder() *binder.Binder {
	env := binder.Env{Catalog: c, Now: c.now, Parameters: c.Parameters, Zone: c.timeZone(), LiteralZone: c.Statement.Zone}
	env.Style = c.Settings.Style()
	b := binder.New(env, c.Source)
	b.Check = c.check
	return b
}

// planLookup completes p. It leaves it without a flow if the plan would be valid for only one run.
func (x *execution) planLookup(ctx context.Context, p *lookupPlan, shape *lookupShape, m *view.Materialized) error {
	catalog := &lookupCatalog{snapshot: x.snapshot(ctx), table: p.source.Table(m.Name)}
	var names, r binder.Relation
	b := catalog.binder()
	err := x.locked(ctx, func() error {
		x.scope.types.Resolve(x.Tree)                   // a type may have been replaced between admit and p.version
		found, _ := x.findInJobs(ctx, shape.table.Name) // viewToLookUp has found it
		catalog.firstJob = found.catalog
		var errNames, errRest error
		if shape.names != nil {
			names, errNames = catalog.binder().Query(shape.names)
		}
		r, p.page, errRest = b.QueryPage(shape.rest)
		return errors.Join(errNames, errRest)
	})
	mayChange := b.ReadsClock || b.UsesDatabase || catalog.readsSession || catalog.calls != nil
	if err != nil || mayChange || b.Recursions != nil {
		return err
	}
	p.equated = fieldsOf(names, m.Schema)
	p.key = keyParameters(p.equated, shape.parameters, m.Key)
	p.source.Set(m, published.Selection{})
	defer p.source.Set(nil, published.Selection{})
	p.columns = columnsOf(b, r)
	p.flow, p.end, err = x.openOnce(ctx, b, r)
	return err
}

// fieldsOf returns the field of a view for each output of a query over it, or nil if any is something else.
func fieldsOf(names binder.Relation, view *arrow.Schema) (fields []arrow.Field) {
	for _, o := range names.Outputs {
		scanned := algebra.Scans(names.Node)[0].Exprs
		i := plan.IndexOfName(scanned, o.Column)
		if i < 0 {
			return nil
		}
		fields = append(fields, view.Field(view.FieldIndices(scanned[i].Column)[0]))
	}
	return fields
}

// keyParameters reorders the parameters of some fields to match a key. It returns nil unless these fields are
// exactly the key.
func keyParameters(fields []arrow.Field, parameters []int, key []arrow.Field) (ordered []int) {
	for _, k := range key {
		i := slices.IndexFunc(fields, func(f arrow.Field) bool { return f.Name == k.Name })
		if i < 0 || len(fields) != len(key) {
			return nil
		}
		ordered = append(ordered, parameters[i])
	}
	return ordered
}
