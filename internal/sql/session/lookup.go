package session

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// lookupPlan is the plan for a lookupShape, with everything that it depends on.
type lookupPlan struct {
	basis  planBasis
	counts []plan.Expr    // the values of lookupShape.page
	inputs []*lookupInput // for each of lookupShape.tables

	// flow has never run, and each run takes a fresh copy. It is nil if the plan cannot be kept.
	flow    *inline.Flow
	end     flowEnd
	columns []Column
	page    binder.Page
}

// planBasis is the state of a session that affects a plan.
type planBasis struct {
	version           int64 // of the DB, whose types the query may name
	zone, literalZone string
	style             Style
	usesIndexes       bool
}

// lookupInput is a view that a lookupPlan reads.
type lookupInput struct {
	*published.Lookup
	oid         uint32
	comparisons []int         // the comparisons that select its rows
	equated     []arrow.Field // the field for each comparison; nil unless all are equalities
	key         []int         // the comparison for each field of the key; nil unless they give just the key
}

// lookupRun is an attempt to answer a query with a kept plan.
type lookupRun struct {
	*snapshot
	shape *lookupShape
	basis planBasis
	views []resolvedView // for each of shape.tables
}

type resolvedView struct {
	jobRelation
	table *algebra.Table
}

// hasHazard reports whether the style may change the meaning of a parameter. Only the binder can refuse that.
func (x *execution) hasHazard() bool {
	for _, h := range x.Settings.Style().Hazards() {
		for _, p := range x.Parameters {
			for len(p.Args) > 0 { // a cast
				p = p.Args[0]
			}
			if h.Pattern.MatchString(p.Lit.Str) {
				return true
			}
		}
	}
	return false
}

// queryByKeptPlan is like query. It reports false, and sends nothing, if this run needs its own plan.
func (x *execution) queryByKeptPlan(ctx context.Context, q *parser.Query, out Output) (rows int64, done bool, err error) {
	if x.jobs.Bucket == nil || x.Inputs != nil || x.hasHazard() {
		return 0, false, nil
	}
	kept := x.Plan
	if kept == nil {
		kept = new(KeptPlan)
	}
	if kept.query != q {
		kept.query, kept.shape = q, shapeOfLookup(x.Source, q)
	}
	if kept.shape == nil || kept.shape.last >= len(x.Parameters) || x.isFirstRun(kept.shape) {
		return 0, false, nil
	}
	r := &lookupRun{snapshot: x.snapshot(ctx), shape: kept.shape}
	if x.locked(ctx, r.resolve) != nil || len(r.views) < len(r.shape.tables) {
		return 0, false, nil
	}
	p := x.plans[r.shape.text]
	if !r.canUse(p) {
		if p, err = r.plan(q); err != nil {
			return 0, false, nil // the plan of this run will report the error in the terms of the whole query
		}
		x.plans[r.shape.text] = p
	}
	defer p.release()
	if p.flow == nil || !r.selectAll(p) {
		return 0, false, nil
	}
	rows, err = sendPage(out, p.page, slices.Clone(p.columns), func(emit func(arrow.RecordBatch) error) error {
		flow, err := p.flow.Fresh(ctx)
		if err != nil {
			return err
		}
		defer func() { p.end.sink.write = nil }() // it holds the output and the rows
		x.charge(flow, p.end.sink)
		return x.drain(ctx, flow, p.end, emit)
	})
	if rows == 0 && slices.ContainsFunc(p.inputs, (*lookupInput).Failed) { // as for an invalid parameter
		return 0, false, nil
	}
	kept.uses++
	return rows, true, err
}

// isFirstRun notes a query, and reports whether it is new. Most queries never run again.
func (s *Session) isFirstRun(shape *lookupShape) bool {
	if _, known := s.plans[shape.text]; known {
		return false
	}
	if s.plans == nil {
		s.plans = map[string]*lookupPlan{}
	}
	for text := range s.plans { // random eviction
		if len(s.plans) < maxKeptPlans {
			break
		}
		delete(s.plans, text)
	}
	s.plans[shape.text] = nil
	return true
}

// release drops the plan's references to the commit of a run.
func (p *lookupPlan) release() {
	for _, in := range p.inputs {
		in.Set(nil, published.Selection{})
	}
}

// resolve finds the relations as the binder would, with the same warnings. It stops at the first
// that is not a materialized view of a job. The caller holds the lock.
func (r *lookupRun) resolve() error {
	r.views = nil
	for _, t := range r.shape.tables {
		mirror, _, _ := declared.SplitMirrored(t.Name)
		if isSystemName(t.Name) || r.db.mirrors[mirror] != nil {
			return nil
		}
		found, err := r.findToRead(r.ctx, t.Name)
		if found.view == nil || err != nil {
			return err
		}
		entry, err := r.entryOf(found)
		if err != nil {
			return err
		}
		r.views = append(r.views, resolvedView{found, entry.Table})
	}
	r.basis = planBasis{version: r.db.version, zone: r.timeZone(), literalZone: r.Statement.Zone, style: r.Settings.Style(),
		usesIndexes: !slices.Contains(r.optimizations().DisabledRules, plan.IndexScanRule)}
	return nil
}

func (r *lookupRun) counts() (values []plan.Expr) {
	for _, i := range r.shape.page {
		values = append(values, r.Parameters[i])
	}
	return values
}

// canUse reports whether a plan, which may be nil, is still valid.
func (r *lookupRun) canUse(p *lookupPlan) bool {
	if p == nil || p.basis != r.basis || !slices.EqualFunc(p.counts, r.counts(), algebra.Equal) {
		return false
	}
	for i, in := range p.inputs {
		if in.oid != r.views[i].table.OID || !in.Fits(r.views[i].view) {
			return false
		}
	}
	return true
}

// selectAll gives each input the rows that the variables of this run select. It reports false if
// the comparisons cannot be bound.
func (r *lookupRun) selectAll(p *lookupPlan) bool {
	for i, in := range p.inputs {
		selection, ok := r.selectRows(i, in)
		if !ok {
			return false
		}
		in.Set(r.views[i].view, selection)
	}
	return true
}

func (r *lookupRun) selectRows(table int, in *lookupInput) (s published.Selection, ok bool) {
	if in.key != nil {
		if s.Key = published.ExactKey(r.equatedValues(in.key), r.views[table].view.Key); s.Key != nil {
			return s, true
		}
	}
	s.UsesIndexes = r.basis.usesIndexes
	s.Limit = func(bytes int64) error { return r.memory.Check(r.ctx, bytes) }
	s.Advise = r.advisorFor(r.views[table].jobRelation)
	var where parser.Expr
	for _, i := range in.comparisons {
		if r.shape.comparisons[i].followsFailure {
			return s, false
		}
		where = conjunction(where, r.shape.comparisons[i].Expr)
	}
	// Binding would take a fifth of the time of a lookup, and leave the most common equalities as they are.
	s.Conditions = published.PlainEqualities(r.equatedValues(in.comparisons), in.equated)
	if s.Conditions != nil || where == nil {
		return s, true
	}
	selected, err := r.bindOver(table, parser.Select{Where: where})
	if err != nil {
		return s, false
	}
	s.Conditions, ok = algebra.ScanConditions(selected.Node)
	return s, ok
}

// equatedValues returns the values with which some comparisons equate their names, in the form of
// parameters. It returns the zero value if that requires the binder.
func (r *lookupRun) equatedValues(comparisons []int) []plan.Expr {
	values := make([]plan.Expr, len(comparisons))
	for k, i := range comparisons {
		_, operand := r.shape.comparisons[i].equality()
		switch v := operand.(type) {
		case *parser.Parameter:
			values[k] = r.Parameters[v.Number-1]
		case *parser.Literal:
			if v.Kind == parser.StringLiteral {
				values[k] = plan.Lit(v.Text)
			} else if v.Kind == parser.NumberLiteral && strings.Trim(v.Text, "0123456789") == "" {
				values[k] = Parameter(types.Int64, &v.Text)
			}
		}
	}
	return values
}

// bindOver binds a query whose FROM is one table of the shape.
func (r *lookupRun) bindOver(table int, body parser.Select) (bound binder.Relation, err error) {
	ref := r.shape.tables[table]
	body.Span, body.From = ref.Span, []parser.From{ref}
	catalog := &lookupCatalog{snapshot: r.snapshot}
	catalog.tables = map[*parser.Ident]*algebra.Table{&ref.Name[0]: r.views[table].table}
	err = r.locked(r.ctx, func() (err error) {
		bound, err = catalog.binder().Query(&parser.Query{Span: ref.Span, Body: &body})
		return err
	})
	return bound, err
}

// tableOf returns the table whose rows a comparison selects, or -1 if there is no single one.
func (r *lookupRun) tableOf(c comparison) int {
	canFilter := map[*parser.TableRef]bool{}
	for _, item := range c.in.From {
		if !listTables(item, true, canFilter) {
			return -1
		}
	}
	found := -1
	for i, t := range r.shape.tables {
		if _, isListed := canFilter[t]; !isListed {
			continue
		}
		names, known := parser.NodesOf[*parser.Name](c.Expr), 0
		for _, name := range names {
			if _, err := r.bindOver(i, parser.Select{Items: []parser.SelectItem{{Expr: name}}}); err == nil {
				known++
			}
		}
		if known == 0 && names != nil {
			continue
		}
		if known < len(names) || found >= 0 || !canFilter[t] {
			return -1
		}
		found = i
	}
	return found
}

// noteEqualities sets the fields equated and key of an input.
func (r *lookupRun) noteEqualities(table int, in *lookupInput) {
	var names parser.Select
	for _, i := range in.comparisons {
		name, _ := r.shape.comparisons[i].equality()
		if name == nil {
			return
		}
		names.Items = append(names.Items, parser.SelectItem{Expr: name})
	}
	if bound, err := r.bindOver(table, names); err == nil {
		in.equated = fieldsOf(bound, r.views[table].view.Schema)
		in.key = inKeyOrder(in.equated, in.comparisons, r.views[table].view.Key)
	}
}

// errNeedsBinder means that a kept plan cannot serve a run.
var errNeedsBinder = errors.New("the query needs a plan of its own")

// plan returns a new plan. It has no flow if it would be valid for only one run.
func (r *lookupRun) plan(q *parser.Query) (_ *lookupPlan, err error) {
	p := &lookupPlan{basis: r.basis, counts: r.counts()}
	defer p.release()
	for _, v := range r.views {
		p.inputs = append(p.inputs, &lookupInput{Lookup: published.NewLookup(v.view), oid: v.table.OID})
	}
	for i, c := range r.shape.comparisons {
		table := r.tableOf(c)
		if table < 0 {
			return p, nil
		}
		p.inputs[table].comparisons = append(p.inputs[table].comparisons, i)
	}
	for i, in := range p.inputs {
		r.noteEqualities(i, in)
		for _, k := range in.comparisons {
			if in.key == nil && r.shape.comparisons[k].followsFailure {
				return p, nil
			}
		}
	}
	if !r.selectAll(p) { // These rows decide the order of the joins.
		return nil, errNeedsBinder
	}
	catalog := &lookupCatalog{snapshot: r.snapshot, tables: map[*parser.Ident]*algebra.Table{}}
	for i, in := range p.inputs {
		catalog.tables[&r.shape.tables[i].Name[0]] = in.Table(in.oid)
	}
	var rest binder.Relation
	b := catalog.binder()
	err = r.locked(r.ctx, func() (err error) {
		r.scope.types.Resolve(q) // a type may have been replaced between admit and p.basis
		r.shape.swapConditions()
		defer r.shape.swapConditions()
		rest, p.page, err = b.QueryPage(q)
		return err
	})
	if b.ReadsClock || b.UsesDatabase || catalog.readsSession || catalog.calls != nil || b.Recursions != nil {
		return p, nil
	}
	if err == nil {
		p.columns = columnsOf(b, rest)
		p.flow, p.end, err = r.openOnce(r.ctx, b, rest)
	}
	return p, err
}

// lookupCatalog is a catalog of relations that have been resolved. It notes calls of system functions,
// whose values become constants of a plan.
type lookupCatalog struct {
	*snapshot
	tables       map[*parser.Ident]*algebra.Table // by the first part of the name
	readsSession bool
}

// Relation implements binder.Catalog.
func (c *lookupCatalog) Relation(name []parser.Ident) (binder.Entry, error) {
	if t := c.tables[&name[0]]; t != nil {
		return binder.Entry{Table: t}, nil
	}
	return binder.Entry{}, errNeedsBinder // as for a name in the body of a function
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

// inKeyOrder reorders the comparisons of some fields to match a key. It returns nil unless these fields are
// exactly the key.
func inKeyOrder(fields []arrow.Field, comparisons []int, key []arrow.Field) (ordered []int) {
	for _, k := range key {
		i := slices.IndexFunc(fields, func(f arrow.Field) bool { return f.Name == k.Name })
		if i < 0 || len(fields) != len(key) {
			return nil
		}
		ordered = append(ordered, comparisons[i])
	}
	return ordered
}
