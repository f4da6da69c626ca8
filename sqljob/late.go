package sqljob

import (
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// publishLateRows adds the sinks of the tables that windows name with late => table. They must follow the
// results that have these windows.
func (s *Script) publishLateRows(src *source, statements []parser.Statement) {
	tables := map[string]parser.Ident{}
	for _, statement := range statements {
		for _, ref := range parser.NodesOf[*parser.SinkRef](statement) {
			tables[ref.Normalized()] = ref.Ident
			s.grants.sinks = append(s.grants.sinks, ref)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		if err := s.publishLateTable(src, tables[name]); err != nil {
			src.report(s.job, tables[name].Start, err)
		}
	}
}

func (s *Script) publishLateTable(src *source, id parser.Ident) error {
	target, err := s.lookup([]parser.Ident{id})
	if err != nil {
		return err
	}
	if target.table == nil || target.inserts != nil {
		return fmt.Errorf("%q cannot take late rows: create a table with a connector that no INSERT writes", target.name)
	}
	sink, err := target.table.Sink()
	if err != nil {
		return err
	}
	r := &relation{name: id.Normalized(), source: src, offset: id.Start, table: target.table}
	r.definition = target.definition
	target.takesLateRows = true
	s.outline().At(r.place(r.offset))
	defer s.outline().At("")
	addSink(s.later(r, func(c *compiler, r *relation) (*plan.Node, error) { return c.lateRows(r, sink) }), r, sink)
	return nil
}

// lateRows returns the rows for a table of late rows.
func (c *compiler) lateRows(r *relation, sink declared.Sink) (*plan.Node, error) {
	var q *result
	var window *plan.Node
	var columns []plan.Expr
	for _, other := range c.results {
		for i, n := range other.windows {
			if other.IsRecomputed || other.Late[i].Table != r.name { // the view itself publishes these late rows
				continue
			}
			if q != nil {
				return nil, fmt.Errorf("several aggregations send their late rows to %q: give each a table of its own, or "+
					"make a view that they share materialized", r.name)
			}
			q, window, columns = other, n, other.Late[i].Columns
		}
	}
	if q == nil {
		return nil, fmt.Errorf("these windows have no late rows for %q: they must read an append-only table with a "+
			"WATERMARK, and be grouped by window_start or window_end before any join", r.name)
	}
	prefix := q.Prefix + "." + operatorName(r.name)
	defer c.Enter(planner.Scope{Prefix: prefix, Label: operatorName(r.name), At: r.place(r.offset)})()
	late := c.target.Of(window).Then(plan.LateRowsSpec{}).Select(columns...)
	if r.table.Columns != nil {
		var casts []plan.Expr
		for _, f := range r.table.Columns.Fields() {
			casts = append(casts, plan.Cast(plan.Col(f.Name), f.Type).As(f.Name))
		}
		late = late.Select(casts...)
	}
	rows, err := late.Node()
	if err != nil {
		return nil, err
	}
	described := &query{relation: r, revision: q.revision, schema: c.TypeOf(rows).Columns, mentions: q.mentions}
	c.describeQuery(plan.SinkRelation, &result{query: described}, operatorName(r.name))
	return c.emit(rows, sink, prefix)
}
