package external

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// CallKind calls a function for every row.
type CallKind struct{ operator.Stateless }

// Bind implements Kind.
func (CallKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	out := operator.RowType{Timed: in[0].Timed, Reads: [][]string{{n.Call.Column}}}
	result, err := types.FromArrowName(n.Call.Type)
	if err != nil {
		return out, err
	}
	fields, names := in[0].Columns.Fields(), map[string][]string{}
	for i, f := range fields {
		if f.Name == n.Call.Column {
			fields[i] = arrow.Field{Name: f.Name, Type: result, Nullable: true}
			continue
		}
		names[f.Name] = []string{f.Name}
		out.Copies = append(out.Copies, operator.Copy{Name: f.Name, Column: f.Name})
	}
	out.Columns = arrow.NewSchema(fields, nil)
	out.Traits = in[0].Project(func(c string) []string { return names[c] })
	return out, nil
}

// Open implements Kind.
func (CallKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	return newCaller(n, lane)
}

type caller struct {
	operator.Forward
	function *udf.External
	lane     operator.Lane
	out      *operator.RowType
	column   int
	results  *vector.Builder

	// The current batch.
	arguments vector.Vector
	rows      []int32 // the selected rows that have arguments
}

func newCaller(n *operator.Node, lane operator.Lane) (*caller, error) {
	f, _ := n.Spec.Impl.(*udf.External)
	if f == nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("the job lacks the function %s", n.Spec.Call.Function))
	}
	c := &caller{function: f, lane: lane, out: &n.Out, column: n.Out.Columns.FieldIndices(n.Spec.Call.Column)[0]}
	c.results = vector.NewBuilder(arrow.NewSchema([]arrow.Field{n.Out.Columns.Field(c.column)}, nil))
	return c, nil
}

// Batch implements Operator.
func (c *caller) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	c.bind(b)
	answers, err := c.call(c.rows)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(answers, func(a udf.Answer) bool { return a.Erratic }); i >= 0 && c.out.Changelog {
		// As a dead letter, the row might not fail in the same way when it is retracted.
		return base.WithKind(base.Invalid, fmt.Errorf("function %s: %s; remove IMMUTABLE, so that such a failure "+
			"is stored and affects only its row", c.function.Name, answers[i].Failure))
	}
	return c.emit(b, answers, out)
}

func (c *caller) bind(b *batch.Batch) {
	c.arguments.Reset(b.Cols[c.column])
	c.rows = c.rows[:0]
	_ = operator.Each(b, func(i int32) error { // the callback never fails
		if !c.arguments.IsNull(int(i)) {
			c.rows = append(c.rows, i)
		}
		return nil
	})
}

// call returns the answers for some rows of the current batch.
func (c *caller) call(rows []int32) (answers []udf.Answer, err error) {
	arguments := make([]string, len(rows))
	for k, i := range rows {
		arguments[k] = c.arguments.String(int(i))
	}
	// Parts bound the size of the requests to an interpreter, and the memory for their responses.
	for part := range slices.Chunk(arguments, c.function.InFlight) {
		err := c.lane.External(func(ctx context.Context, _ connectors.Env, shared connectors.SharedClientFunc) error {
			if _, err := shared("function", func() (io.Closer, error) { return c.function.Hold(), nil }); err != nil {
				return err
			}
			more, err := c.function.Answers(ctx, part)
			answers = append(answers, more...)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("function %s: %w", c.function.Name, err)
		}
	}
	return answers, nil
}

// emit emits b with the answers for c.rows. The caller keeps its reference.
func (c *caller) emit(b *batch.Batch, answers []udf.Answer, out operator.Collector) error {
	var failed []int32
	for i, k := 0, 0; i < b.N; i++ {
		var a udf.Answer
		if k < len(c.rows) && int(c.rows[k]) == i {
			a = answers[k]
			k++
		}
		if v, null, _ := types.NextElement(a.Value); null {
			c.results.AppendNull(0)
		} else {
			c.results.Append(0, v)
		}
		if a.Failure != "" {
			failed = append(failed, int32(i))
			if err := out.Dead(b, i, fmt.Errorf("function %s: %s", c.function.Name, a.Failure)); err != nil {
				c.results.Truncate(0)
				return err
			}
		}
	}
	columns := slices.Clone(b.Cols)
	for i, column := range columns {
		if i != c.column {
			column.Retain()
		}
	}
	columns[c.column] = c.results.Build()[0]
	b.Retain()
	result := batch.Derive(b, c.out.Columns, columns)
	if failed != nil {
		result = batch.Select(result, operator.Without(b, failed))
	}
	if len(failed) == b.Len() {
		result.Release()
		return nil
	}
	return out.Emit(result)
}
