package session

import (
	"context"
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

// fileSource returns the source for a path or URL in a query. It comes from the connector "file",
// because the program decides whether that reads Avro.
func (db *DB) fileSource(url string) (file.Source, error) {
	source, err := declared.SourceAt(db.connectors, "file", url)
	if err != nil {
		return file.Source{}, err
	}
	files, ok := source.(file.Source)
	if !ok {
		return file.Source{}, errForeignFiles()
	}
	return files, nil
}

func errForeignFiles() error {
	return problem(sqlstate.Unsupported, `this program has replaced the connector "file", so a statement cannot `+
		"name a file: declare a table for it")
}

// describedFiles is a source that has been described. A statement lists its files and infers their
// columns once, so the flow reads exactly the files that the binder has seen.
type describedFiles struct {
	file.Source
	description
}

// description is the result of connectors.Source.Describe.
type description struct {
	schema *arrow.Schema
	splits []connectors.Split
	key    []string // that the source enforces; may be nil
}

// Describe implements connectors.Source.
func (d describedFiles) Describe(context.Context, connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	return d.schema, d.splits, nil
}

// defaultRowBytes converts the size of a file to rows if the file does not count them.
const defaultRowBytes = 32

// rows estimates the number of rows. It extrapolates from the footer of the largest Parquet file.
func (d describedFiles) rows(ctx context.Context, env connectors.Env) float64 {
	var largest connectors.Split
	var bytes float64
	for _, s := range d.splits {
		bytes += float64(s.Bytes)
		if s.Bytes > largest.Bytes && strings.HasSuffix(string(s.ID), ".parquet") {
			largest = s
		}
	}
	if largest.Bytes == 0 {
		return bytes / defaultRowBytes
	}
	r, err := d.Open(ctx, connectors.OpenRequest{Env: env, Schema: d.schema, Split: largest, Position: largest.Start})
	if err != nil { // the query reports it
		return bytes / defaultRowBytes
	}
	defer r.Close()
	if l, ok := r.(connectors.Lagger); ok && l.Lag().Rows >= 0 {
		return float64(l.Lag().Rows) * bytes / float64(largest.Bytes)
	}
	return bytes / defaultRowBytes
}

// describedIceberg lets all scans of a statement read the same snapshot.
type describedIceberg struct {
	connectors.Source
	description
}

// Describe implements connectors.Source.
func (d describedIceberg) Describe(context.Context, connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	return d.schema, d.splits, nil
}

// isIceberg reports whether the columns of a JSON file, which may be nil, are the metadata of a table.
func isIceberg(columns *arrow.Schema) bool {
	return columns == nil || columns.HasField("format-version")
}

// describeIceberg returns the current snapshot of the table in a folder, or of a metadata file.
func (db *DB) describeIceberg(ctx context.Context, env connectors.Env, name, url string) (*algebra.Table, error) {
	source, err := declared.SourceAt(db.connectors, "iceberg", url)
	if err != nil {
		return nil, fmt.Errorf("%s is part of an Iceberg table: %w", url, err)
	}
	schema, splits, err := source.Describe(ctx, connectors.DescribeRequest{Env: env})
	if err != nil {
		return nil, fmt.Errorf("%s is part of an Iceberg table, which can be read only by its own folder: %w", url, err)
	}
	t := &algebra.Table{Name: name, Schema: batch.NormalizeSchema(schema), Rows: 1}
	for _, split := range splits {
		t.Rows += float64(split.Bytes / defaultRowBytes)
	}
	t.Source = algebra.ReadFrom(describedIceberg{source, description{schema: schema, splits: splits}})
	return t, nil
}
