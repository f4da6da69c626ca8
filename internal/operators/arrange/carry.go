package arrange

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// CarryKind appends plan.CarriedColumn, which has the JSON form of those batch.Invalid that concern the
// columns of plan.Node.Carry. The engine withholds the rows with invalid values in any other column in use.
//
// An invalid value then counts as one failure for each match of its row, and as none without a
// match.
type CarryKind struct{ operator.Stateless }

var carriedField = arrow.Field{Name: plan.CarriedColumn, Type: types.String, Nullable: true}

// Bind implements Kind. The rows are no longer partitioned, so an arrangement always follows a shuffle.
func (CarryKind) Bind(_ *plan.Node, in []operator.RowType) (operator.RowType, error) {
	return operator.RowType{
		Columns: arrow.NewSchema(append(in[0].Columns.Fields(), carriedField), nil),
		Timed:   in[0].Timed,
		Traits:  operator.Traits{Changelog: in[0].Changelog, Unique: in[0].Unique, Firings: in[0].Firings},
		Passes:  true,
	}, nil
}

// Open implements Kind.
func (CarryKind) Open(n *operator.Node, _ operator.Lane) (operator.Operator, error) {
	values := batch.NewBuilder(arrow.NewSchema([]arrow.Field{carriedField}, nil))
	return &carry{columns: n.Spec.Carry, schema: n.Out.Columns, values: values}, nil
}

// carry is the operator of CarryKind.
type carry struct {
	operator.Forward
	columns []string
	schema  *arrow.Schema
	values  *batch.Builder
}

// Batch implements Operator.
func (c *carry) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	for _, column := range b.Cols {
		column.Retain()
	}
	cols := slices.Clip(b.Cols)
	if invalid := batch.InvalidIn(b.Invalid, c.columns); invalid == nil {
		cols = append(cols, batch.Nulls(types.String, b.N))
	} else {
		for range b.N {
			appendCarried(c.values, 0, invalid)
		}
		cols = append(cols, c.values.Build()...)
	}
	return out.Emit(batch.Derive(b, batch.SchemaOf(c.schema, cols), cols))
}

// appendCarried appends the value of plan.CarriedColumn for some invalid values.
func appendCarried(to *batch.Builder, column int, values []batch.Invalid) {
	if values == nil {
		to.AppendNull(column)
		return
	}
	text, _ := json.Marshal(values) // it has only strings
	to.AppendBytes(column, text)
}

// decodeCarried is the inverse of appendCarried, for a value that is not null.
func decodeCarried(text string) (values []batch.Invalid, err error) {
	if err := json.Unmarshal([]byte(text), &values); err != nil {
		return nil, base.WithKind(base.Corrupt, fmt.Errorf("decode the invalid values of a row: %w", err))
	}
	return values, nil
}

// JoinedKind ends a delta join. It removes plan.CauseColumn, and turns plan.CarriedColumn back into batch.Invalid.
type JoinedKind struct{ operator.Stateless }

// Bind implements Kind. The rows are not partitioned, so no state shares the stage of the join.
func (JoinedKind) Bind(_ *plan.Node, in []operator.RowType) (operator.RowType, error) {
	if in[0].Columns.Field(causeAt).Name != plan.CauseColumn {
		return operator.RowType{}, errors.New("its input must belong to a delta join")
	}
	return operator.RowType{
		Columns: arrow.NewSchema(in[0].Columns.Fields()[ownColumns:], nil),
		Traits:  operator.Traits{Changelog: in[0].Changelog, Unique: in[0].Unique, Firings: in[0].Firings},
		Reads:   [][]string{in[0].Names()},
	}, nil
}

// Open implements Kind.
func (JoinedKind) Open(n *operator.Node, _ operator.Lane) (operator.Operator, error) {
	return &joined{schema: n.Out.Columns}, nil
}

// joined is the operator of JoinedKind.
type joined struct {
	operator.Forward
	schema *arrow.Schema
}

// Batch implements Operator. A row with invalid values gets a batch of its own.
func (j *joined) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	defer b.Release()
	carried := b.Cols[carriedAt].(*array.String)
	if carried.NullN() == b.N {
		return out.Emit(j.take(b, b.Sel))
	}
	var valid []int32
	for _, row := range operator.Selected(b, nil) {
		if carried.IsNull(int(row)) {
			valid = append(valid, row)
			continue
		}
		invalid, err := decodeCarried(carried.Value(int(row)))
		if err != nil {
			return err
		}
		alone := batch.Compact(j.take(b, []int32{row}))
		alone.Invalid = invalid
		if err := out.Emit(alone); err != nil {
			return err
		}
	}
	if valid == nil {
		return nil
	}
	return out.Emit(j.take(b, valid))
}

// take returns a selection of b without the columns of the delta join itself.
func (j *joined) take(b *batch.Batch, rows []int32) *batch.Batch {
	cols := slices.Clone(b.Cols[ownColumns:])
	for _, column := range cols {
		column.Retain()
	}
	b.Retain()
	result := batch.Derive(b, batch.SchemaOf(j.schema, cols), cols)
	result.Sel = rows
	return result
}
