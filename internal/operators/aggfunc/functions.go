package aggfunc

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// functions lists all aggregate functions.
var functions = map[plan.AggFunc]function{
	plan.CountAgg:          {result: anyTo(types.Int64), build: newCount, distinct: true},
	plan.SumAgg:            {result: orInterval(sumType), build: newSum, distinct: true},
	plan.AvgAgg:            {result: orInterval(numberToFloat), build: newSum, distinct: true},
	plan.StdDevAgg:         {result: numberToFloat, build: newStdDev, distinct: true, rounds: true},
	plan.StdDevPopAgg:      {result: numberToFloat, build: newStdDev, distinct: true, rounds: true},
	plan.VarSampAgg:        {result: numberToFloat, build: newStdDev, distinct: true, rounds: true},
	plan.VarPopAgg:         {result: numberToFloat, build: newStdDev, distinct: true, rounds: true},
	plan.BoolAndAgg:        {result: boolType, build: newExtreme},
	plan.BoolOrAgg:         {result: boolType, build: newExtreme, greatest: true},
	plan.MinAgg:            {result: sameType, build: newExtreme, compares: true},
	plan.MaxAgg:            {result: sameType, build: newExtreme, compares: true, greatest: true},
	plan.FirstAgg:          {result: sameType, build: newExtreme, byTime: true},
	plan.LastAgg:           {result: sameType, build: newExtreme, byTime: true, greatest: true},
	plan.ArgMinAgg:         {result: sameType, build: newRanked},
	plan.ArgMaxAgg:         {result: sameType, build: newRanked, greatest: true},
	plan.CollectAgg:        {result: anyTo(arrow.BinaryTypes.String), build: newCollect, distinct: true, list: true},
	plan.ArrayAgg:          {result: listType, build: newArrayAgg, list: true}, // implements DISTINCT itself
	plan.PercentileContAgg: {result: numberToFloat, build: newPercentile, distinct: true},
	plan.PercentileDiscAgg: {result: sameType, build: newPercentile, distinct: true, compares: true},
	plan.ApproxDistinctAgg: {result: anyTo(types.Int64), build: newApproxDistinct, appendOnly: true},
	plan.QuantileAgg:       {result: numberToFloat, build: newQuantile, appendOnly: true},
	plan.CustomAgg:         {build: newCustom, rounds: true}, // the user's code supplies the types
}

func anyTo(t arrow.DataType) func(arrow.DataType) arrow.DataType {
	return func(arrow.DataType) arrow.DataType { return t }
}

// sameType accepts every type whose values can be ordered.
func sameType(t arrow.DataType) arrow.DataType {
	if l := types.LayoutOf(t); l == types.Unknown || l == types.Null {
		return nil
	}
	return t
}

func boolType(t arrow.DataType) arrow.DataType {
	if t.ID() != arrow.BOOL {
		return nil
	}
	return t
}

func listType(t arrow.DataType) arrow.DataType {
	if sameType(t) == nil {
		return nil
	}
	return types.ListOf(t)
}

func numberToFloat(t arrow.DataType) arrow.DataType {
	if !types.IsNumeric(t) {
		return nil
	}
	return types.Float64
}

func sumType(t arrow.DataType) arrow.DataType {
	switch {
	case types.IsInteger(t):
		return types.Int64
	case types.LayoutOf(t) == types.Decimal:
		return decimal.Computed(types.Scale(t))
	}
	return numberToFloat(t)
}

// ResultType returns the result type of a built-in function for an argument of type t, or nil if
// the function does not accept t.
func ResultType(f plan.AggFunc, t arrow.DataType) arrow.DataType {
	if result := functions[f].result; result != nil {
		return result(t)
	}
	return nil
}

// newAggregate returns the implementation of a for the given input. It ignores a's filter.
func newAggregate(a plan.Agg, in *arrow.Schema, ctx Context) (aggregate, error) {
	if a.Column == "" {
		return &count{col: -1}, nil
	}
	f, ok := functions[a.Func]
	if !ok {
		return nil, fmt.Errorf("unknown function %q", a.Func)
	}
	cols := in.FieldIndices(a.Column)
	if len(cols) == 0 {
		return nil, fmt.Errorf("no column %q", a.Column)
	}
	c := call{Agg: a, Context: ctx, function: f, in: in, col: cols[0]}
	if a.Distinct && f.distinct {
		return newDistinct(c)
	}
	return f.build(c)
}

// newExtreme returns the implementation of min, max, first or last. Changelogs, and layouts without
// a fast path, use ranked.
func newExtreme(c call) (aggregate, error) {
	if c.Changelog {
		return newRanked(c)
	}
	e := extreme{argument: argument{col: c.col}, timed: c.byTime, greatest: c.greatest}
	switch layout := types.LayoutOf(c.argType()); layout {
	case types.Int, types.Uint, types.Bool:
		return &intExtreme{extreme: e, unsigned: c.unsigned64(), boolean: layout == types.Bool}, nil
	case types.Float:
		return &floatExtreme{e}, nil
	case types.Decimal:
		return &decimalExtreme{e}, nil
	case types.Bytes:
		if types.IsString(c.argType()) { // the accumulator has the argument's type, which state must support
			return &bytesExtreme{extreme: e, typ: c.argType()}, nil
		}
	}
	return newRanked(c)
}
