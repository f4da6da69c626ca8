package inline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/worker/pack"
	"github.com/sabot-stream/sabot/internal/worker/pushdown"
)

// input is a source as it has described itself.
type input struct {
	schema *arrow.Schema
	splits []connectors.Split
}

// SourceError wraps an error of a connector. Unlike the errors of operators, it may show where the
// rows come from, and parts of them that the plan does not select.
type SourceError struct {
	Source string // the name of the node; empty if it is not known
	Err    error
}

func (e *SourceError) Error() string { return e.Err.Error() }
func (e *SourceError) Unwrap() error { return e.Err }

// fromSource wraps an error unless it is nil.
func fromSource(source string, err error) error {
	if err == nil {
		return nil
	}
	return &SourceError{source, err}
}

func (f *Flow) describe(n *plan.Node) (*arrow.Schema, error) {
	schema, splits, err := n.Impl.(connectors.Source).Describe(f.ctx, connectors.DescribeRequest{Env: f.env})
	if err != nil {
		return nil, fromSource(n.Name, err)
	}
	schema = connectors.KeepAnnotations(batch.NormalizeSchema(schema), schema)
	f.inputs[n.Name] = input{schema, splits}
	return schema, nil
}

// Run reads all sources to their end, and finishes the operators. The flow takes no input afterwards.
func (f *Flow) Run(ctx context.Context) error {
	f.ctx = ctx
	for _, n := range f.nodes {
		if n.join != nil {
			n.join.passes = n.keyPasses()
		}
	}
	for _, n := range f.nodes {
		if len(n.to) > 0 {
			continue
		}
		if err := n.drain(); err != nil {
			return err
		}
	}
	return f.rejection()
}

// HasEnded reports whether Run has read all sources to their end.
func (f *Flow) HasEnded() bool { return f.unread == 0 }

// drain reads and ends the sources of n, beginning with those of a build input.
func (n *node) drain() error {
	if n.visited {
		return nil
	}
	n.visited = true
	if n.Spec.Source != nil {
		if err := n.readAll(); err != nil {
			return err
		}
		n.flow.unread--
		return n.end()
	}
	inputs := n.from
	if n.join != nil {
		inputs = []*node{n.from[n.join.build], n.from[1-n.join.build]}
	}
	for _, in := range inputs {
		if err := in.drain(); err != nil {
			return err
		}
	}
	return nil
}

// Load reads all sources to their end. Push can add more rows afterwards. The plan must not be bounded.
func (f *Flow) Load(ctx context.Context) error {
	f.ctx = ctx
	for _, n := range f.nodes {
		if err := n.readAll(); err != nil {
			return err
		}
	}
	return nil
}

// readAll passes on the rows of a source. Other nodes have no splits.
func (n *node) readAll() error {
	splits := n.flow.inputs[n.Spec.Name].splits
	for i, split := range splits {
		if err := n.read(split, splits[i+1:]); err != nil {
			return err
		}
	}
	return nil
}

// predicate returns the filter for the reader of a source, or nil. A reader that filters keeps no
// dictionaries, and saves time only on strings, so the filter must leave some for later.
func (n *node) predicate() (*connectors.Predicate, error) {
	p, err := pushdown.Predicate(n.Where, n.Spec.Source, n.Out.Columns, n.flow.env.Now(), n.flow.limit)
	if p == nil || !slices.ContainsFunc(n.Out.Columns.Fields(), func(f arrow.Field) bool {
		return operator.IsBytes(f.Type) && !slices.Contains(p.Columns, f.Name)
	}) {
		return nil, err
	}
	return p, nil
}

// read passes on the rows of one split of a source.
func (n *node) read(split connectors.Split, upcoming []connectors.Split) (err error) {
	failed := func(err error) error { return fromSource(n.Spec.Name, err) }
	switch {
	case split.Problem != "":
		return failed(rowError(fmt.Errorf("%s: %s", split.ID, split.Problem)))
	case split.Ended:
		return nil
	case !split.Bounded:
		return failed(base.WithKind(base.Invalid, fmt.Errorf("%s has no end, so only a job can read it", split.ID)))
	}
	described := n.flow.inputs[n.Spec.Name].schema
	req := connectors.OpenRequest{
		Env:          n.flow.env,
		Schema:       n.Out.Columns,
		Split:        split,
		Position:     split.Start,
		Upcoming:     upcoming,
		TimeZone:     n.Spec.Source.TimeZone,
		Columns:      operator.RowType{Columns: described}.Names(),
		Described:    described,
		Dictionaries: n.Enabled.Has(operator.EmitDictionaries),
		SharedClient: n.flow.clients.Of(n.Spec.Name),
		Statement:    n.flow.Statement,
	}
	req.RowLimit = n.flow.Memory.RowLimit()
	req.Excludes = pushdown.Excludes(n.Where, n.Spec.Source, n.Out.Columns)
	if req.Predicate, err = n.predicate(); err != nil {
		return err
	}
	source := n.Spec.Impl.(connectors.Source)
	if n.among != nil {
		source = n.Spec.Impl.(Searchable).Among(n.among)
	}
	reader, err := source.Open(n.flow.ctx, req)
	if err != nil {
		return failed(fmt.Errorf("open %s: %w", split.ID, err))
	}
	defer func() { err = errors.Join(err, failed(reader.Close())) }()
	for {
		chunk, err := reader.Read(n.flow.ctx)
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return failed(fmt.Errorf("read %s: %w", split.ID, err))
		case len(chunk.Bad) > 0:
			bad := chunk.Bad[0]
			return failed(rowError(sqlstate.InvalidText.Errorf("%s, %s: %s", split.ID, bad.Position, bad.Reason)))
		case chunk.Rows != nil:
			if n.flow.Read != nil {
				n.flow.Read.Add(chunk.Rows.NumRows())
			}
			err := n.feed(chunk.Rows, chunk.Selection, nil)
			chunk.Rows.Release()
			if err != nil {
				return err
			}
		}
	}
}

// Push adds rows to a source. If signs is not nil, it has 1 or -1 for each row, and the source must
// have plan.SourceSpec.Retracts. The caller keeps its reference to rows.
func (f *Flow) Push(ctx context.Context, source string, rows arrow.RecordBatch, signs []int8) error {
	f.ctx = ctx
	return f.nodes[f.Graph.Plan.Node(source).ID].feed(rows, nil, signs)
}

func (n *node) feed(rows arrow.RecordBatch, sel []int32, signs []int8) error {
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
	b.Sel, b.Signs = sel, signs
	return n.Emit(b)
}
