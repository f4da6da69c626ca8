package aggfunc

import (
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/udf"
	"github.com/sabot-stream/sabot/plan"
)

// ResultFields returns the columns with the results of aggregates, and the columns that they read.
func ResultFields(aggs []plan.Agg, rows operator.RowType) (fields []arrow.Field, reads []string, err error) {
	var bad []error
	for _, a := range aggs {
		t, err := aggregateType(a, rows)
		if err != nil {
			bad = append(bad, err)
			continue
		}
		reads = append(reads, a.Columns()...)
		fields = append(fields, arrow.Field{Name: a.Name, Type: t, Nullable: !a.Counts()})
	}
	return fields, reads, errors.Join(bad...)
}

// CheckUniqueNames returns an error if the results of aggregates have several columns of one name.
func CheckUniqueNames(fields []arrow.Field) error {
	var bad []error
	seen := map[string]bool{}
	for _, f := range fields {
		if seen[f.Name] {
			bad = append(bad, fmt.Errorf("its output has two columns %q: give the aggregate another name", f.Name))
		}
		seen[f.Name] = true
	}
	return errors.Join(bad...)
}

// aggregateType returns the type of an aggregate's result.
func aggregateType(a plan.Agg, in operator.RowType) (arrow.DataType, error) {
	if a.Filter != nil {
		t, _, err := in.TypeOf(*a.Filter)
		if err == nil && t.ID() != arrow.BOOL && t.ID() != arrow.NULL {
			err = fmt.Errorf("it has type %s, but must be bool", types.Name(t))
		}
		if err != nil {
			return nil, fmt.Errorf("the condition of aggregate %q: %w", a.Name, err)
		}
	}
	if a.Column == "" {
		return arrow.PrimitiveTypes.Int64, nil
	}
	f, err := in.Field(a.Column)
	if err != nil {
		return nil, err
	}
	if (a.Func == plan.FirstAgg || a.Func == plan.LastAgg) && !in.Timed {
		return nil, fmt.Errorf("%s of column %q needs an event time, which its rows do not have", a.Func, a.Column)
	}
	if a.By != "" {
		if by, err := in.Field(a.By); err != nil {
			return nil, err
		} else if ResultType(plan.MinAgg, by.Type) == nil {
			return nil, fmt.Errorf("%s cannot order rows by column %q of type %s", a.Func, a.By, types.Name(by.Type))
		}
	}
	if in.Changelog && (a.Func == plan.QuantileAgg || a.Func == plan.ApproxDistinctAgg) {
		return nil, fmt.Errorf("%s cannot take back rows, and the result %q changes: use an exact function, such as "+
			"count(distinct), or aggregate the rows before %q", a.Func, in.From, in.From)
	}
	if custom, ok := a.Impl.(udf.AggregateFunc); ok {
		return customType(a, custom, f, in)
	}
	if t := ResultType(a.Func, f.Type); t != nil {
		return t, nil
	}
	return nil, fmt.Errorf("%s does not support column %q of type %s", a.Func, a.Column, types.Name(f.Type))
}

// customType returns the type of a user-defined aggregate.
func customType(a plan.Agg, f udf.AggregateFunc, column arrow.Field, in operator.RowType) (arrow.DataType, error) {
	t, err := f.Result(column.Type)
	if err == nil && in.Changelog && !f.Removes() {
		err = fmt.Errorf("the result %q changes while rows arrive: give the aggregator the function Remove", in.From)
	}
	if err != nil {
		return nil, fmt.Errorf("aggregate %q of column %q: %w", a.Name, column.Name, err)
	}
	return t, nil
}

// ResultType returns the type of an aggregate's result for a column of type t, or nil if the
// aggregate does not support t.
func ResultType(f plan.AggFunc, t arrow.DataType) arrow.DataType {
	integer := arrow.IsInteger(t.ID())
	exact, isDecimal := t.(*arrow.Decimal128Type)
	floating := t.ID() == arrow.FLOAT32 || t.ID() == arrow.FLOAT64
	switch f {
	case plan.CountAgg, plan.ApproxDistinctAgg:
		return arrow.PrimitiveTypes.Int64
	case plan.CollectAgg:
		return arrow.BinaryTypes.String
	case plan.SumAgg:
		if integer {
			return arrow.PrimitiveTypes.Int64
		}
		if floating {
			return arrow.PrimitiveTypes.Float64
		}
		if isDecimal {
			return decimal.Computed(exact.Scale)
		}
	case plan.AvgAgg, plan.StdDevAgg, plan.QuantileAgg:
		if integer || floating || isDecimal {
			return arrow.PrimitiveTypes.Float64
		}
	case plan.MinAgg, plan.MaxAgg, plan.FirstAgg, plan.LastAgg, plan.ArgMinAgg, plan.ArgMaxAgg:
		switch t.ID() {
		case arrow.BOOL, arrow.STRING, arrow.BINARY, arrow.TIMESTAMP, arrow.DATE32:
			return t
		}
		if integer || floating || isDecimal {
			return t
		}
	}
	return nil
}
