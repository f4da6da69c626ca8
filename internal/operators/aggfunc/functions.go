package aggfunc

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// functions lists all aggregate functions.
var functions = map[plan.AggFunc]function{
	plan.CountAgg:          {result: anyTo(types.Int64), build: newCount, distinct: true},
	plan.SumAgg:            {result: orInterval(sumType), build: newSum, distinct: true},
	plan.AvgAgg:            {result: orInterval(statisticType), build: newSum, distinct: true},
	plan.StdDevAgg:         {result: statisticType, build: newStdDev, distinct: true, rounds: true},
	plan.StdDevPopAgg:      {result: statisticType, build: newStdDev, distinct: true, rounds: true},
	plan.VarSampAgg:        {result: statisticType, build: newStdDev, distinct: true, rounds: true},
	plan.VarPopAgg:         {result: statisticType, build: newStdDev, distinct: true, rounds: true},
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
	plan.PercentileContAgg: {result: numberToFloat, build: newPercentile, distinct: true, orderedSet: true},
	plan.PercentileDiscAgg: {result: sameType, build: newPercentile, distinct: true, compares: true, orderedSet: true},
	plan.ApproxDistinctAgg: {result: anyTo(types.Int64), build: newApproxDistinct, appendOnly: true, equates: true},
	plan.QuantileAgg:       {result: numberToFloat, build: newQuantile, appendOnly: true},
	plan.ModeAgg:           {result: sameType, build: newMode, distinct: true, compares: true, orderedSet: true},
	plan.BitAndAgg:         {result: integerType, build: newBitwise},
	plan.BitOrAgg:          {result: integerType, build: newBitwise},
	plan.BitXorAgg:         {result: integerType, build: newBitwise, distinct: true},
	plan.CorrAgg:           {result: numberToFloat, build: newRegression, paired: true},
	plan.CovarPopAgg:       {result: numberToFloat, build: newRegression, paired: true},
	plan.CovarSampAgg:      {result: numberToFloat, build: newRegression, paired: true},
	plan.RegrSlopeAgg:      {result: numberToFloat, build: newRegression, paired: true},
	plan.RegrInterceptAgg:  {result: numberToFloat, build: newRegression, paired: true},
	plan.RegrR2Agg:         {result: numberToFloat, build: newRegression, paired: true},
	plan.RegrCountAgg:      {result: numberToCount, build: newRegression, paired: true},
	plan.RegrAvgXAgg:       {result: numberToFloat, build: newRegression, paired: true},
	plan.RegrAvgYAgg:       {result: numberToFloat, build: newRegression, paired: true},
	plan.RegrSXXAgg:        {result: numberToFloat, build: newRegression, paired: true},
	plan.RegrSYYAgg:        {result: numberToFloat, build: newRegression, paired: true},
	plan.RegrSXYAgg:        {result: numberToFloat, build: newRegression, paired: true},
	plan.CustomAgg:         {build: newCustom, rounds: true}, // the user's code supplies the types
}

func integerType(t arrow.DataType) arrow.DataType {
	if !types.IsInteger(t) {
		return nil
	}
	return t
}

func numberToCount(t arrow.DataType) arrow.DataType {
	if !types.IsNumeric(t) {
		return nil
	}
	return types.Int64
}

// ResultType returns the result type of a built-in function for an argument of type t, or nil if
// the function does not accept t.
func ResultType(f plan.AggFunc, t arrow.DataType) arrow.DataType {
	if result := functions[f].result; result != nil {
		return result(t)
	}
	return nil
}

// IsPaired reports whether f is a statistic of pairs of numbers, such as corr.
func IsPaired(f plan.AggFunc) bool { return functions[f].paired }

// IsOrderedSet reports whether SQL passes the value of f in WITHIN GROUP.
func IsOrderedSet(f plan.AggFunc) bool { return functions[f].orderedSet }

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
		if t := c.argType(); types.IsString(t) || types.IsExtension(t) {
			return newBytesExtreme(e, t), nil
		}
	}
	return newRanked(c)
}
