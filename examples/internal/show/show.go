// Package show prints the published results of the examples as tables.
package show

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jedib0t/go-pretty/v6/table"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
)

// Batches reads the Parquet files under a path or bucket URL. Each batch is valid until f returns.
func Batches(ctx context.Context, url string, f func(arrow.RecordBatch) error) error {
	folder, query, hasQuery := strings.Cut(url, "?")
	pattern := strings.TrimSuffix(folder, "/") + "/*.parquet"
	if hasQuery {
		pattern += "?" + query
	}
	src := file.Source{URL: pattern}
	schema, splits, err := src.Describe(ctx, connectors.DescribeRequest{})
	if err != nil {
		return err
	}
	for _, s := range splits {
		if err := readFile(ctx, src, schema, s, f); err != nil {
			return err
		}
	}
	return nil
}

func readFile(ctx context.Context, src file.Source, schema *arrow.Schema, s connectors.Split,
	f func(arrow.RecordBatch) error) (err error) {
	r, err := src.Open(ctx, connectors.OpenRequest{MaxRows: 16 << 10, Schema: schema, Split: s})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	for {
		c, err := r.Read(ctx)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		err = f(c.Rows)
		c.Rows.Release()
		if err != nil {
			return err
		}
	}
}

// Table prints a table with a title.
func Table(w io.Writer, title string, header []any, rows [][]any) {
	t := table.NewWriter()
	t.SetOutputMirror(w)
	t.SetStyle(table.StyleLight)
	t.Style().Format.Header = 0
	t.AppendHeader(header)
	for _, r := range rows {
		t.AppendRow(r)
	}
	fmt.Fprintf(w, "\n%s\n", title)
	t.Render()
}
