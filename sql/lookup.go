package sql

import (
	"context"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/internal/binder"
	"github.com/sabot-stream/sabot/sql/internal/published"
	"github.com/sabot-stream/sabot/sql/parser"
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
	m, version, ok := x.viewToLookUp(ctx, kept.shape.table.Name)
	if !ok {
		return 0, false, nil
	}
	p := kept.plan
	if p == nil || p.version != version || p.zone != x.timeZone() || !p.source.Fits(m) {
		p = &lookupPlan{version: version, zone: x.timeZone(), source: published.NewLookup(m)}
		if x.planLookup(ctx, p, kept.shape, m) != nil {
			return 0, false, nil // the plan of this run will report the error in the terms of the whole query
		}
		kept.plan = p
	}
	if p.flow == nil || slices.Max(p.parameters) >= len(x.Parameters) {
		return 0, false, nil
	}
	values := make([]plan.Expr, len(p.parameters))
	for i, n := range p.parameters {
		values[i] = x.Parameters[n]
	}
	key := published.ExactKey(values, m.Key)
	if key == nil {
		return 0, false, nil
	}
	kept.uses++
	p.source.Set(m, key)
	defer p.source.Set(nil, nil)
	columns := func() []Column { return slices.Clone(p.columns) }
	rows, err = sendPage(out, p.page, columns, func(emit func(arrow.RecordBatch) error) error {
		flow, err := p.flow.Fresh(ctx)
		if err != nil {
			return err
		}
		defer func() { p.end.sink.write = nil }() // it holds the output and the rows
		x.charge(flow, p.end.sink)
		return x.drain(ctx, flow, p.end, emit)
	})
	return rows, true, err
}

// viewToLookUp resolves a name as the binder would, with the same warnings, and returns the version
// of the DB. It reports false unless the name is a view of a job.
func (x *execution) viewToLookUp(ctx context.Context, name []parser.Ident) (
	m *view.Materialized, version int64, ok bool) {
	err := x.locked(ctx, func() (err error) {
		version = x.db.version
		if _, isSystem, _ := x.snapshot(ctx).systemTable(name); isSystem {
			return nil
		}
		var job string
		if job, m, err = x.findJobView(ctx, name); m == nil {
			return err
		}
		return x.warnOfView(ctx, job, m)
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
func (c *lookupCatalog) SystemFunction(name string) func([]plan.Expr) (plan.Expr, error) {
	f := c.snapshot.SystemFunction(name)
	c.readsSession = c.readsSession || f != nil
	return f
}

// planLookup completes p. It leaves it without a flow if the parameters are not the key of the view,
// or if the plan would be valid for only one run.
func (x *execution) planLookup(ctx context.Context, p *lookupPlan, shape *lookupShape, m *view.Materialized) error {
	catalog := &lookupCatalog{snapshot: x.snapshot(ctx), table: p.source.Table(m.Name)}
	newBinder := func() *binder.Binder {
		b := binder.New(binder.Env{Catalog: catalog, Now: x.now, Zone: p.zone, LiteralZone: x.Zone}, x.Source)
		b.Check = catalog.check
		return b
	}
	var names, r binder.Relation
	b := newBinder()
	err := x.locked(ctx, func() error {
		x.db.types.Resolve(x.Tree) // a type may have been replaced between admit and p.version
		var errNames, errRest error
		names, errNames = newBinder().Query(shape.names)
		r, p.page, errRest = b.QueryPage(shape.rest)
		return errors.Join(errNames, errRest)
	})
	if err != nil || b.ReadsClock || catalog.readsSession || len(m.Key) != len(names.Outputs) {
		return err
	}
	scanned := algebra.Scans(names.Node)[0].Exprs
	for _, f := range m.Key {
		i := slices.IndexFunc(names.Outputs, func(o binder.Output) bool {
			return slices.ContainsFunc(scanned, func(e plan.Expr) bool { return e.Name == o.Column && e.Column == f.Name })
		})
		if i < 0 {
			return nil
		}
		p.parameters = append(p.parameters, shape.parameters[i])
	}
	p.source.Set(m, nil)
	defer p.source.Set(nil, nil)
	p.columns = columnsOf(b, r)
	p.flow, p.end, err = x.openOnce(ctx, b, r)
	return err
}
