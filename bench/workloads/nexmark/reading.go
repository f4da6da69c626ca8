package nexmark

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/examples/nexmark/queries"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/planner"
)

// read scans and discards the columns that the query uses.
func (m request) read(ctx context.Context) error {
	p, err := queries.Job(m.Params).Plan()
	if err != nil {
		return err
	}
	env := connectors.Env{Job: p.Job, Now: clock.Real().Now}
	schemas, splits := map[string]*arrow.Schema{}, map[string][]connectors.Split{}
	for i, n := range p.Nodes {
		switch from := n.Impl.(type) {
		case connectors.Source:
			schemas[n.Name], splits[n.Name], err = from.Describe(ctx, connectors.DescribeRequest{Env: env})
		case connectors.Table: // small, and not read here
			var columns *arrow.Schema
			var version string
			columns, version, err = from.Describe(ctx, connectors.DescribeRequest{Env: env})
			p.Nodes[i] = planner.WithTable(n, planner.TableColumns(columns), version)
		}
		if err != nil {
			return fmt.Errorf("describe %q: %w", n.Name, err)
		}
	}
	// Binding prunes each source's unused columns.
	graph, err := planner.Bind(p, schemas)
	if err != nil {
		return err
	}
	for _, n := range graph.Nodes {
		for _, s := range splits[n.Spec.Name] {
			if err := readSplit(ctx, n.Spec.Impl.(connectors.Source), env, n.Out.Columns, s); err != nil {
				return fmt.Errorf("read source %q: %w", n.Spec.Name, err)
			}
		}
	}
	return nil
}

func readSplit(ctx context.Context, from connectors.Source, env connectors.Env, columns *arrow.Schema,
	s connectors.Split) (err error) {
	r, err := from.Open(ctx, connectors.OpenRequest{Env: env, Schema: columns, Split: s})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	for {
		c, err := r.Read(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		c.Rows.Release()
	}
}
