package session

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// maxDeclaredColumns is the limit of Postgres.
const maxDeclaredColumns = 1600

func (x *execution) createTable(ctx context.Context, c *parser.CreateTable) (string, error) {
	const tag = "CREATE TABLE"
	name, err := x.newName(c.Name, c.IfNotExists)
	switch {
	case name == "" && c.As != nil:
		return "CREATE TABLE AS", err
	case name == "":
		return tag, err
	case len(c.Columns) > maxDeclaredColumns && c.Options == nil:
		return "", problem(sqlstate.TooComplex, "a table may have at most %d columns", maxDeclaredColumns)
	case c.Options != nil || c.Watermark != nil:
		return tag, x.createExternal(name, c)
	case c.Infers:
		return "", problem(sqlstate.SyntaxError, "only a table with a connector can have * among its columns")
	case c.As != nil && c.Columns == nil:
		return x.createTableAs(ctx, name, c.As)
	case c.As != nil || c.Columns == nil:
		return "", problem(sqlstate.SyntaxError, "a table needs either a list of columns, or AS and a query")
	}
	t := &memoryTable{keys: map[string]bool{}, source: x.Source, zone: cmp.Or(x.timeZone(), "UTC")}
	var fields []arrow.Field
	for i, column := range c.Columns {
		if column.Type == nil {
			return "", x.errorAt(&column.Name, sqlstate.Unsupported,
				"only a table with a connector can have computed columns")
		}
		f := arrow.Field{Name: column.Name.Normalized(), Nullable: true}
		if f.Type, err = column.Type.Type(); err != nil {
			return "", x.errorAt(column.Type, sqlstate.UndefinedObject, "%v", err)
		}
		if slices.ContainsFunc(fields, func(other arrow.Field) bool { return other.Name == f.Name }) {
			return "", x.errorAt(&column.Name, sqlstate.DuplicateColumn, "there are two columns %q", f.Name)
		}
		t.declared = append(t.declared, column.Type)
		fields = append(fields, f)
		t.defaults = append(t.defaults, column.DefaultValue())
		if column.NotNull {
			t.notNull = append(t.notNull, i)
		}
	}
	t.schema = arrow.NewSchema(fields, nil)
	key, err := x.columnsNamed(t.schema, c.PrimaryKey)
	if err != nil {
		return "", err
	}
	for _, i := range key {
		t.key, t.notNull = append(t.key, fields[i].Name), append(t.notNull, i)
	}
	x.add(&relation{name: name, schema: t.schema, table: t, written: c.In(x.Source)})
	return tag, nil
}

func (x *execution) createTableAs(ctx context.Context, name string, q *parser.Query) (string, error) {
	b := x.snapshot(ctx).binder()
	r, err := b.Query(q)
	if err != nil {
		return "", err
	}
	t := &memoryTable{defaults: make([]parser.Expr, len(r.Outputs))}
	if t.schema, err = schemaOf(b, r); err != nil {
		return "", err
	}
	rows := int64(0)
	if t.chunks, rows, err = x.collect(ctx, b, r, t.schema); err != nil {
		return "", err
	}
	x.add(&relation{name: name, schema: t.schema, table: t})
	return fmt.Sprint("SELECT ", rows), nil
}

// columnsNamed returns the indices of distinct columns.
func (x *execution) columnsNamed(schema *arrow.Schema, names []parser.Ident) (indices []int, err error) {
	var all []string
	for _, f := range schema.Fields() {
		all = append(all, f.Name)
	}
	for _, id := range names {
		found := binder.Find(all, func(name string) string { return name }, id.Identifier)
		if len(found) != 1 {
			return nil, x.errorAt(&id, sqlstate.UndefinedColumn, "the table has no column %q%s", id.Name,
				base.DidYouMean(id.Name, all))
		}
		if slices.Contains(indices, found[0]) {
			return nil, x.errorAt(&id, sqlstate.DuplicateColumn, "the column %q appears twice", id.Name)
		}
		indices = append(indices, found[0])
	}
	return indices, nil
}

// table returns a table that a statement may write to.
func (x *execution) table(name []parser.Ident) (*relation, error) {
	r, err := x.relation(name)
	if err == nil {
		err = x.checkOwner(r)
	}
	if err == nil && r.external != nil {
		err = problem(sqlstate.WrongObjectType, "%q has a connector, so it only takes INSERT", r.name)
	} else if err == nil && r.table == nil {
		err = problem(sqlstate.WrongObjectType, "%q is a %s, which cannot be changed", r.name, r.kind())
	}
	return r, x.at(&name[0], err)
}

// collect copies the first outputs of a query into chunks with the given schema.
func (x *execution) collect(ctx context.Context, b *binder.Binder, r binder.Relation, schema *arrow.Schema) (
	chunks []arrow.RecordBatch, rows int64, err error) {
	builder, held := newRecordBuilder(schema), int64(0)
	err = x.compute(ctx, b, r, func(rec arrow.RecordBatch) error {
		rows += rec.NumRows()
		builder.appendRecord(rec)
		if builder.full() {
			chunks = append(chunks, builder.record())
			return x.memory.Resize(&held, held+batch.Bytes(chunks[len(chunks)-1].Columns()))
		}
		return nil
	})
	return append(chunks, builder.record()), rows, err
}

func (x *execution) insert(ctx context.Context, s *parser.Insert) (rows int64, err error) {
	if r, _ := x.relation(s.Table); r != nil && r.external != nil {
		return x.insertExternal(ctx, s, r.external)
	}
	target, err := x.table(s.Table)
	if err != nil {
		return 0, err
	}
	t := target.table
	columns, err := x.columnsNamed(t.schema, s.Columns)
	if err != nil {
		return 0, err
	}
	b := x.snapshot(ctx).binder()
	r, err := b.Insert(s.Query, t.target(t.schema, columns))
	if err != nil {
		return 0, err
	}
	inserted, rows, err := x.collect(ctx, b, r, t.schema)
	if err != nil {
		return 0, err
	}
	return rows, x.db.change(target, nil, inserted)
}

// target describes the table to the binder. schema begins with the columns of the table.
func (t *memoryTable) target(schema *arrow.Schema, columns []int) binder.Target {
	return binder.Target{Schema: schema, Columns: columns, Defaults: t.defaults, Source: t.source, Zone: t.zone,
		Declared: t.declared}
}

// truncate needs neither a query nor memory, so it also works on a server whose heap is full.
func (db *DB) truncate(r *relation) {
	for _, rows := range r.table.chunks {
		db.announce(change{r, rows, -1})
	}
	r.table.chunks, r.table.keys = nil, map[string]bool{}
}

// update runs UPDATE or DELETE as a query for the new values and the ids of the affected rows.
func (x *execution) update(ctx context.Context, s *parser.Update) (tag string, err error) {
	target, err := x.table(s.Table.Name)
	if err != nil {
		return "", err
	}
	if s.Command == "TRUNCATE TABLE" {
		x.db.truncate(target)
		return s.Command, nil
	}
	q, fields, err := x.affectedRows(s, target.schema)
	if err != nil {
		return "", err
	}
	catalog := x.snapshot(ctx)
	catalog.numbered = s.Table
	b, schema := catalog.binder(), arrow.NewSchema(fields, nil)
	into := target.table.target(schema, nil)
	if s.Set == nil { // DELETE selects only the row ids, to which the declared types do not apply
		into = binder.Target{Schema: schema}
	}
	r, err := b.Insert(q, into)
	if err != nil {
		return "", err
	}
	found, rows, err := x.collect(ctx, b, r, schema)
	if err != nil {
		return "", err
	}
	var ids []int64
	var inserted []arrow.RecordBatch
	for _, rec := range found {
		ids = append(ids, batch.Int64s(rec.Column(len(fields)-1))...)
		if s.Set != nil {
			if rec, err = batch.ProjectByName(rec, target.schema); err != nil {
				return "", err
			}
			inserted = append(inserted, rec)
		}
	}
	return fmt.Sprint(s.Command, " ", rows), x.db.change(target, ids, inserted)
}

// affectedRows returns the query of an update, and its columns, of which rowID is the last.
func (x *execution) affectedRows(s *parser.Update, schema *arrow.Schema) (*parser.Query, []arrow.Field, error) {
	table := s.Table.Alias.Name
	if table.Name == "" {
		table = s.Table.Name[len(s.Table.Name)-1]
	}
	column := func(name string) parser.Expr {
		return &parser.Name{Span: s.Table.Span, Parts: []plan.Identifier{table.Identifier, {Name: name, Quoted: true}}}
	}
	var fields []arrow.Field
	var names []parser.Ident
	body := &parser.Select{Span: s.Span, From: append([]parser.From{s.Table}, s.From...), Where: s.Where}
	for _, assignment := range s.Set {
		names, fields = append(names, assignment.Alias), schema.Fields()
	}
	assigned, err := x.columnsNamed(schema, names)
	if err != nil {
		return nil, nil, err
	}
	fields = append(fields, arrow.Field{Name: rowID, Type: types.Int64})
	for i, f := range fields {
		value := column(f.Name)
		if at := slices.Index(assigned, i); at >= 0 && s.Set != nil {
			value = s.Set[at].Expr
		}
		body.Items = append(body.Items, parser.SelectItem{Expr: value})
	}
	if s.From != nil { // a row with several matches changes once
		body.DistinctOn = []parser.Expr{column(rowID)}
	}
	return &parser.Query{Span: s.Span, With: s.With, Body: body}, fields, nil
}
