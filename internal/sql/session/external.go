package session

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// createExternal declares a table with a connector, which is not contacted until the table is used.
func (x *execution) createExternal(name string, c *parser.CreateTable) error {
	if c.Options == nil {
		return x.errorAt(&c.Watermark.Column, sqlstate.Unsupported, "only a table with a connector can have a watermark")
	}
	hasSecret := slices.ContainsFunc(c.Columns, func(column parser.ColumnDefinition) bool {
		return declared.HasVariables(column.Computed)
	})
	t, err := x.access.declare(x.File, x.Source, c)
	if err == nil {
		r := &relation{name: name, schema: t.Columns, external: t, written: c.In(x.Source), hasSecret: hasSecret}
		if r.schema == nil {
			r.schema = arrow.NewSchema(nil, nil)
		}
		x.add(r)
	}
	return err
}

// insertExternal computes the rows of an INSERT, and then publishes them as one output.
func (x *execution) insertExternal(ctx context.Context, s *parser.Insert, t *declared.Table) (int64, error) {
	sink, err := x.access.sink(t)
	if err != nil {
		return 0, x.at(&s.Table[0], err)
	}
	if len(sink.Modes) > 0 && sink.Modes[len(sink.Modes)-1] == "changes" {
		return 0, problem(sqlstate.Unsupported, "only a job can write to a table with changes = true")
	}
	b := x.snapshot(ctx).binder()
	r, err := t.BindInsert(b, x.Source, s)
	if err != nil {
		return 0, err
	}
	return x.export(ctx, b, r, func(rows array.RecordReader) error {
		req := connectors.InspectRequest{Env: x.env(), Schema: rows.Schema()}
		if _, err := connectors.Inspect(ctx, sink.Committed, req); err != nil {
			return err
		}
		id := connectors.OutputID{Job: "sql", Run: strings.ToLower(rand.Text()[:8]), Sink: "insert", Range: "0",
			Opened: x.now}
		return declared.Publish(ctx, sink, id, rows)
	})
}

// copyTo writes the result of a query to one file.
func (x *execution) copyTo(ctx context.Context, c *parser.Copy) (string, error) {
	target, err := x.access.grant(c.URL)
	if err != nil {
		return "", err
	}
	var options []parser.Option
	for _, o := range c.Options {
		switch value, _ := o.Value.(*parser.Literal); {
		case o.Name == "format":
			options = append(options, o)
		case o.Name != "header" || (o.Value != nil && (value == nil || !strings.EqualFold(value.Text, "true"))):
			return "", x.errorAt(&o, sqlstate.Unsupported,
				"COPY takes only the options FORMAT and HEADER, which is always on")
		}
	}
	if _, err := file.FormatOf(target.url); options == nil && err != nil {
		return "", problem(sqlstate.SyntaxError, "the name %q implies no format: add (FORMAT csv), jsonl or parquet", c.URL)
	}
	t, err := declared.File(x.db.connectors, x.Source, c.Span, target.url, options)
	if err != nil {
		return "", err
	}
	sink, err := x.access.sink(t)
	if err != nil {
		return "", err
	}
	files, ok := sink.Committed.(file.Sink)
	if !ok {
		return "", errForeignFiles()
	}
	b := x.snapshot(ctx).binder()
	r, err := b.Query(c.Query)
	if err != nil {
		return "", err
	}
	n, err := x.export(ctx, b, r, func(rows array.RecordReader) error {
		return files.WriteFile(ctx, rows)
	})
	return fmt.Sprint("COPY ", n), err
}

// export passes the whole result of a query to write, so that a query that fails writes nothing.
func (x *execution) export(ctx context.Context, b *binder.Binder, r binder.Relation,
	write func(array.RecordReader) error) (int64, error) {
	schema, err := schemaOf(b, r)
	if err != nil {
		return 0, err
	}
	fields := schema.Fields()
	for i := range fields {
		fields[i].Metadata = arrow.Metadata{}
	}
	schema = arrow.NewSchema(fields, nil)
	chunks, n, collectErr := x.collect(ctx, b, r, schema)
	rows, err := array.NewRecordReader(schema, chunks)
	if err = errors.Join(collectErr, err); err != nil {
		return 0, err
	}
	defer rows.Release()
	return n, write(rows)
}
