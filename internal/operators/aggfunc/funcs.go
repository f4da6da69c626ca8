package aggfunc

import (
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/udf"
	"github.com/sabot-stream/sabot/plan"
)

// CountsOnce reports whether equal values count once in an aggregate. For min, max, first and last that
// makes no difference.
func CountsOnce(a plan.Agg) bool {
	switch a.Func {
	case plan.CountAgg, plan.SumAgg, plan.AvgAgg, plan.StdDevAgg, plan.CollectAgg:
		return a.Distinct
	}
	return false
}

// NewAggregate returns the implementation of a for input with the given schema.
func NewAggregate(a plan.Agg, in *arrow.Schema, of Context) (Aggregate, error) {
	if a.Column == "" {
		return &CountAgg{col: -1}, nil
	}
	idx := in.FieldIndices(a.Column)
	if len(idx) == 0 {
		return nil, fmt.Errorf("no column %q", a.Column)
	}
	if CountsOnce(a) && of.InFrames {
		return newDistinctInFrames(a, in)
	}
	if CountsOnce(a) && of.InWindow {
		return newDistinctInWindow(a, in)
	}
	t := in.Field(idx[0]).Type
	floats := t.ID() == arrow.FLOAT32 || t.ID() == arrow.FLOAT64
	exact, isDecimal := t.(*arrow.Decimal128Type)
	switch a.Func {
	case plan.CountAgg:
		return &CountAgg{col: idx[0]}, nil
	case plan.SumAgg, plan.AvgAgg:
		mean := a.Func == plan.AvgAgg
		if isDecimal {
			return &decimalSum{col: idx[0], mean: mean, scale: exact.Scale}, nil
		}
		if floats && of.Changelog {
			return newExactSum(&floatSum{col: idx[0], mean: mean, changelog: true}, t), nil
		}
		if floats {
			return &floatSum{col: idx[0], mean: mean}, nil
		}
		return &intSum{col: idx[0], mean: mean, unsigned: t.ID() == arrow.UINT64}, nil
	case plan.StdDevAgg:
		d := &deviation{Numbers: operator.Numbers{Col: idx[0], Typ: t}}
		if of.Changelog {
			return newExactDeviation(d), nil
		}
		return d, nil
	case plan.ArgMinAgg, plan.ArgMaxAgg:
		return newRanked(a, in, of.Changelog)
	case plan.CollectAgg, plan.ApproxDistinctAgg:
		codes, err := rowstore.NewKeyEncoder(in, of.Timed && a.Func == plan.CollectAgg && !a.Distinct, idx[0])
		if a.Func == plan.CollectAgg {
			return &objectAgg{f: &collect{KeyEncoder: codes}, timed: codes.Timed}, err
		}
		return &objectAgg{f: &approxDistinct{codes}}, err
	case plan.CustomAgg:
		f, ok := a.Impl.(udf.AggregateFunc)
		if !ok {
			return nil, errors.New("it has no function")
		}
		return &objectAgg{f: &custom{col: idx[0], lane: f.Open()}}, nil
	case plan.QuantileAgg:
		return &objectAgg{f: &quantile{operator.Numbers{Col: idx[0], Typ: t}, a.Quantile}}, nil
	}
	if of.Changelog {
		return newRanked(a, in, true)
	}
	return newExtreme(a, idx[0], t), nil
}

// newExtreme returns the implementation of min, max, first or last over rows that are never retracted.
func newExtreme(a plan.Agg, col int, t arrow.DataType) Aggregate {
	e := extreme{
		col:      col,
		typ:      t,
		timed:    a.Func == plan.FirstAgg || a.Func == plan.LastAgg,
		greatest: a.Func == plan.MaxAgg || a.Func == plan.LastAgg,
	}
	switch {
	case t.ID() == arrow.DECIMAL128:
		return &decimalExtreme{extreme: e}
	case t.ID() == arrow.FLOAT32 || t.ID() == arrow.FLOAT64:
		return &floatExtreme{extreme: e}
	case t.ID() == arrow.STRING || t.ID() == arrow.BINARY:
		return &textExtreme{extreme: e}
	}
	return &intExtreme{extreme: e}
}

// newDistinctInWindow returns the implementation of an aggregate with distinct in windows.
func newDistinctInWindow(a plan.Agg, in *arrow.Schema) (Aggregate, error) {
	col := in.FieldIndices(a.Column)[0]
	codes, err := rowstore.NewKeyEncoder(in, false, col)
	if err != nil {
		return nil, err
	}
	a.Distinct = false
	of, err := NewAggregate(a, arrow.NewSchema([]arrow.Field{in.Field(col)}, nil), Context{InWindow: true})
	return &objectAgg{f: &distinctInWindow{codes, of, arrow.NewSchema(codes.Fields, nil)}}, err
}
