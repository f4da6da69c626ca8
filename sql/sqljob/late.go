package sqljob

import (
	"fmt"
	"maps"
	"slices"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/frontend"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/internal/binder"
	"github.com/sabot-stream/sabot/sql/internal/declared"
	"github.com/sabot-stream/sabot/sql/parser"
)

// lateOutput is the late output of a window operator of a result.
type lateOutput struct {
	algebra.LateRows
	of *result
}

// publishLateRows adds the sinks of the tables that windows name with late => table. They must follow the
// results that have these windows.
func (s *Script) publishLateRows(src *source, statements []parser.Statement) {
	tables := map[string]parser.Ident{}
	for _, statement := range statements {
		for _, id := range binder.LateTables(statement) {
			tables[id.Normalized()] = id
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
	s.job.At(r.place(r.offset))
	defer s.job.At("")
	addSink(s.later(r, func(c *compiler, r *relation) (*sabot.Stream, error) { return c.lateRows(r, sink) }), r, sink)
	return nil
}

// lateRows returns the rows for a table of late rows.
func (c *compiler) lateRows(r *relation, sink declared.Sink) (*sabot.Stream, error) {
	outputs := slices.DeleteFunc(slices.Clone(c.late), func(l lateOutput) bool { return l.Table != r.name })
	if len(outputs) == 0 {
		return nil, fmt.Errorf("these windows have no late rows for %q: they must read an append-only table with a "+
			"WATERMARK, and be grouped by window_start or window_end before any join", r.name)
	}
	if len(outputs) > 1 {
		return nil, fmt.Errorf("several aggregations send their late rows to %q: give each a table of its own, or "+
			"make a view that they share materialized", r.name)
	}
	q := outputs[0].of
	scope := q.Prefix + "." + operatorName(r.name)
	defer c.Own(scope, operatorName(r.name), r.place(r.offset))()
	rows := outputs[0].Stream()
	if r.table.Columns != nil {
		var columns []plan.Expr
		for _, f := range r.table.Columns.Fields() {
			columns = append(columns, plan.Cast(plan.Col(f.Name), f.Type).As(f.Name))
		}
		rows = rows.Select(columns...)
	}
	t, err := c.inspect(rows)
	if err != nil {
		return nil, err
	}
	described := &query{relation: r, generation: q.generation, schema: t.Schema, mentions: q.mentions}
	c.describeQuery(plan.SinkRelation, described, operatorName(r.name))
	for _, mode := range sink.Modes {
		rows = frontend.EmitModes[mode](rows, scope)
	}
	return rows, nil
}
