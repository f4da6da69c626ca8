package inline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/plan"
)

// input is a source as it has described itself.
type input struct {
	schema *arrow.Schema
	splits []connectors.Split
}

func (f *Flow) describe(ctx context.Context, p *plan.Plan) (map[string]*arrow.Schema, error) {
	schemas := map[string]*arrow.Schema{}
	for _, n := range p.Nodes {
		if n.Source == nil {
			continue
		}
		schema, splits, err := n.Impl.(connectors.Source).Describe(ctx, f.env)
		if err != nil {
			return nil, err
		}
		schemas[n.Name] = connectors.KeepAnnotations(batch.NormalizeSchema(schema), schema)
		f.inputs[n.Name] = input{schemas[n.Name], splits}
	}
	return schemas, nil
}

// Run reads all sources to their end, and finishes the operators. The flow takes no input afterwards.
func (f *Flow) Run(ctx context.Context) error {
	if err := f.readAll(ctx, (*node).end); err != nil {
		return err
	}
	return f.rejection()
}

// Load reads all sources to their end. Push can add more rows afterwards.
func (f *Flow) Load(ctx context.Context) error {
	return f.readAll(ctx, func(*node) error { return nil })
}

func (f *Flow) readAll(ctx context.Context, after func(source *node) error) error {
	f.ctx = ctx
	for _, n := range f.nodes {
		if n.Spec.Source == nil {
			continue
		}
		for _, split := range f.inputs[n.Spec.Name].splits {
			if err := n.read(split); err != nil {
				return err
			}
		}
		if err := after(n); err != nil {
			return err
		}
	}
	return nil
}

// read passes on the rows of one split of a source.
func (n *node) read(split connectors.Split) (err error) {
	switch {
	case split.Problem != "":
		return &RowError{Reason: fmt.Sprintf("%s: %s", split.ID, split.Problem)}
	case split.Ended:
		return nil
	case !split.Bounded:
		return base.WithKind(base.Invalid, fmt.Errorf("%s has no end, so only a job can read it", split.ID))
	}
	env, in := n.flow.env, n.flow.inputs[n.Spec.Name]
	env.Described, env.Columns = in.schema, operator.RowType{Columns: in.schema}.Names()
	env.SharedClient, env.Dictionaries = n.flow.clients.Of(n.Spec.Name), n.Enabled.Has(operator.EmitDictionaries)
	reader, err := n.Spec.Impl.(connectors.Source).Open(n.flow.ctx, env, n.Out.Columns, split, split.Start)
	if err != nil {
		return fmt.Errorf("open %s: %w", split.ID, err)
	}
	defer func() { err = errors.Join(err, reader.Close()) }()
	for {
		chunk, err := reader.Read(n.flow.ctx)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read %s: %w", split.ID, err)
		case len(chunk.Bad) > 0:
			return &RowError{Reason: fmt.Sprintf("%s, %s: %s", split.ID, chunk.Bad[0].Position, chunk.Bad[0].Reason)}
		case chunk.Rows != nil:
			err := n.feed(chunk.Rows, nil)
			if chunk.Rows.Release(); err != nil {
				return err
			}
		}
	}
}

// Push adds rows to a source. If signs is not nil, it has 1 or -1 for each row, and the source must
// have plan.SourceSpec.Retracts. The caller keeps its reference to rows.
func (f *Flow) Push(ctx context.Context, source string, rows arrow.RecordBatch, signs []int8) error {
	f.ctx = ctx
	return f.nodes[f.Graph.Plan.Node(source).ID].feed(rows, signs)
}

func (n *node) feed(rows arrow.RecordBatch, signs []int8) error {
	normalize := batch.Normalize
	if n.Enabled.Has(operator.EmitDictionaries) {
		normalize = batch.NormalizeKeepDictionaries
	}
	rows, err := normalize(rows)
	if err != nil {
		return err
	}
	defer rows.Release()
	if !slices.EqualFunc(batch.NormalizeSchema(rows.Schema()).Fields(), n.Out.Columns.Fields(), pack.SameField) {
		if rows, err = batch.ProjectByName(rows, n.Out.Columns); err != nil {
			return err
		}
		defer rows.Release()
	}
	b := batch.FromRecord(rows)
	b.Signs = signs
	return n.Emit(b)
}
