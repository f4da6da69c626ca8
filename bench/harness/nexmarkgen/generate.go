// Package nexmarkgen writes Nexmark events to files, as input for examples/nexmark and other
// engines.
package nexmarkgen

import (
	"context"
	"errors"
	"io"
	"iter"
	"os"
	"path/filepath"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/nexmark"
)

// Generate writes one file per table to dir, plus a CSV copy of the side input. It ignores s.Table,
// and s.Events must be positive.
func Generate(ctx context.Context, s nexmark.Source, dir string, f file.Format) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	for _, t := range []nexmark.Table{nexmark.Bids, nexmark.Auctions, nexmark.Persons} {
		s := s
		s.Table = t
		g.Go(func() error { return writeTable(ctx, s, dir, f) })
	}
	g.Go(func() error {
		return errors.Join(writeSideInput(s.Seed, dir, f), writeSideInput(s.Seed, dir, file.CSV))
	})
	return g.Wait()
}

func path(dir, table string, f file.Format) string { return filepath.Join(dir, table+"."+string(f)) }

func writeSideInput(seed uint64, dir string, f file.Format) error {
	side := nexmark.SideInput(seed)
	defer side.Release()
	rows, err := array.NewRecordReader(side.Schema(), []arrow.RecordBatch{side})
	if err != nil {
		return err
	}
	defer rows.Release()
	return file.WriteFile(path(dir, "side_input", f), f, rows)
}

func writeTable(ctx context.Context, s nexmark.Source, dir string, f file.Format) error {
	s.Splits = 1
	schema, splits, err := s.Describe(ctx, connectors.DescribeRequest{})
	if err != nil {
		return err
	}
	r, err := s.Open(ctx, connectors.OpenRequest{Schema: schema, Split: splits[0]})
	if err != nil {
		return err
	}
	rows := array.ReaderFromIter(schema, chunks(ctx, r))
	defer rows.Release()
	return errors.Join(file.WriteFile(path(dir, string(s.Table), f), f, rows), r.Close())
}

// chunks yields the batches of a non-blocking reader.
func chunks(ctx context.Context, r connectors.Reader) iter.Seq2[arrow.RecordBatch, error] {
	return func(yield func(arrow.RecordBatch, error) bool) {
		for {
			c, err := r.Read(ctx)
			if errors.Is(err, io.EOF) || !yield(c.Rows, err) || err != nil {
				return
			}
		}
	}
}
