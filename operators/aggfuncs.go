package operators

import (
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/udf"
	"github.com/sabot-stream/sabot/plan"
)

// countsOnce reports whether equal values count once in an aggregate. For min, max, first and last that
// makes no difference.
func countsOnce(a plan.Agg) bool {
	switch a.Func {
	case plan.CountAgg, plan.SumAgg, plan.AvgAgg, plan.StdDevAgg, plan.CollectAgg:
		return a.Distinct
	}
	return false
}

// newAggregate returns the implementation of a for input with the given schema.
func newAggregate(a plan.Agg, in *arrow.Schema, of aggregated) (aggregate, error) {
	if a.Column == "" {
		return &countAgg{col: -1}, nil
	}
	idx := in.FieldIndices(a.Column)
	if len(idx) == 0 {
		return nil, fmt.Errorf("no column %q", a.Column)
	}
	if countsOnce(a) && of.inFrames {
		return newDistinctInFrames(a, in)
	}
	if countsOnce(a) && of.inWindow {
		return newDistinctInWindow(a, in)
	}
	t := in.Field(idx[0]).Type
	floats := t.ID() == arrow.FLOAT32 || t.ID() == arrow.FLOAT64
	exact, isDecimal := t.(*arrow.Decimal128Type)
	switch a.Func {
	case plan.CountAgg:
		return &countAgg{col: idx[0]}, nil
	case plan.SumAgg, plan.AvgAgg:
		mean := a.Func == plan.AvgAgg
		if isDecimal {
			return &decimalSum{col: idx[0], mean: mean, scale: exact.Scale}, nil
		}
		if floats && of.changelog {
			return newExactSum(&floatSum{col: idx[0], mean: mean, changelog: true}, t), nil
		}
		if floats {
			return &floatSum{col: idx[0], mean: mean}, nil
		}
		return &intSum{col: idx[0], mean: mean, unsigned: t.ID() == arrow.UINT64}, nil
	case plan.StdDevAgg:
		d := &deviation{numbers: numbers{col: idx[0], typ: t}}
		if of.changelog {
			return newExactDeviation(d), nil
		}
		return d, nil
	case plan.ArgMinAgg, plan.ArgMaxAgg:
		return newRanked(a, in, of.changelog)
	case plan.CollectAgg, plan.ApproxDistinctAgg:
		codes, err := newRowCodes(in, of.timed && a.Func == plan.CollectAgg && !a.Distinct, idx[0])
		if a.Func == plan.CollectAgg {
			return &objectAgg{f: &collect{rowCodes: codes}, timed: codes.timed}, err
		}
		return &objectAgg{f: &approxDistinct{codes}}, err
	case plan.CustomAgg:
		f, ok := a.Impl.(udf.AggregateFunc)
		if !ok {
			return nil, errors.New("it has no function")
		}
		return &objectAgg{f: &custom{col: idx[0], lane: f.Open()}}, nil
	case plan.QuantileAgg:
		return &objectAgg{f: &quantile{numbers{col: idx[0], typ: t}, a.Quantile}}, nil
	}
	if of.changelog {
		return newRanked(a, in, true)
	}
	return newExtreme(a, idx[0], t), nil
}

// newExtreme returns the implementation of min, max, first or last over rows that are never retracted.
func newExtreme(a plan.Agg, col int, t arrow.DataType) aggregate {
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
func newDistinctInWindow(a plan.Agg, in *arrow.Schema) (aggregate, error) {
	col := in.FieldIndices(a.Column)[0]
	codes, err := newRowCodes(in, false, col)
	if err != nil {
		return nil, err
	}
	a.Distinct = false
	of, err := newAggregate(a, arrow.NewSchema([]arrow.Field{in.Field(col)}, nil), aggregated{inWindow: true})
	return &objectAgg{f: &distinctInWindow{codes, of, arrow.NewSchema(codes.fields, nil)}}, err
}
