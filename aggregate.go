package sabot

import "github.com/sabot-stream/sabot/internal/plan"

// Aggregate computes running aggregates per key, like GROUP BY in SQL. The output has the key
// columns followed by the aggregates. It is a changelog: when a key's result changes, the old row
// is retracted and the new row is inserted. Updates are batched per checkpoint.
//
// The input may itself be a changelog. If all rows of a key are retracted, its result and state are
// removed. The name identifies the operator's state across restarts.
func (k *Keyed) Aggregate(name string, aggs ...Agg) *Stream { return k.aggregate(name, aggs, false) }

// Distinct emits each key once, like SELECT DISTINCT in SQL. The output has the key columns. If the
// input is a changelog, a key is retracted with its last row. Otherwise the output is append-only.
// The name identifies the operator's state.
func (k *Keyed) Distinct(name string) *Stream {
	out, n := k.stream.then(plan.KindAggregate, name, nil)
	out.job().requireName(n, "Distinct")
	n.Aggregate = &plan.AggregateSpec{}
	return out
}

func (k *Keyed) aggregate(name string, aggs []Agg, global bool) *Stream {
	out, n := k.stream.then(plan.KindAggregate, name, nil)
	list := out.job().aggregates(n, name, aggs)
	n.Aggregate = &plan.AggregateSpec{Aggs: list.Calls, Global: global}
	return out.results(list)
}

// aggregates validates and splits a node's aggregates.
func (j *Job) aggregates(n *plan.Node, name string, aggs []Agg) *plan.AggregateList {
	j.requireName(n, "Aggregate")
	list := plan.SplitAggregates(aggs)
	for _, err := range list.Check(name) {
		j.problem(n.At, "%v", err)
	}
	return list
}

// results adds the projection that computes expressions from aggregates, if the operator of s needs one. The
// columns in last stay behind the results.
func (s *Stream) results(list *plan.AggregateList, last ...Expr) *Stream {
	projection, isNeeded := list.Projection(last...)
	if !isNeeded {
		return s
	}
	out := s.step(projection)
	out.endsOperator(s.Late)
	return out
}

// Agg is a call of an aggregate function. Use As to name its output column, and Where to filter its
// input rows, like FILTER in SQL.
type Agg = plan.Agg

// Compute returns a result column that is an expression over aggregates. It must be named with As.
//
//	sabot.Compute(sabot.Sum("cents").Expr().Div(sabot.Sum("quantity").Expr())).As("mean")
//
// The expression may also read the key, the window bounds and, in [Keyed.Over], the current row.
// Equal aggregates are computed once. If the expression fails, as in a division by zero, a final
// result becomes a dead letter. A result that may still change is null for as long as it fails.
func Compute(e Expr) Agg { return Agg{Result: &e, Name: e.Name} }

// Count counts rows.
func Count() Agg { return Agg{Func: plan.CountAgg} }

// CountOf counts the rows in which the column is not null.
func CountOf(column string) Agg { return Agg{Func: plan.CountAgg, Column: column} }

// CountDistinct counts the distinct non-null values of the column exactly. See also
// [ApproxDistinct].
func CountDistinct(column string) Agg {
	return Agg{Func: plan.CountAgg, Column: column, Distinct: true}
}

// SumDistinct returns the sum of the distinct values of the column.
func SumDistinct(column string) Agg { return Agg{Func: plan.SumAgg, Column: column, Distinct: true} }

// Sum returns the sum of the column: int64 for integers, and float64 for floats. The sum of a
// decimal(p, s) is a decimal(p+19, s) if that has at most 38 digits. Other exact sums are numeric.
func Sum(column string) Agg { return Agg{Func: plan.SumAgg, Column: column} }

// Min returns the smallest value of the column.
func Min(column string) Agg { return Agg{Func: plan.MinAgg, Column: column} }

// Max returns the largest value of the column.
func Max(column string) Agg { return Agg{Func: plan.MaxAgg, Column: column} }

// Avg returns the mean of the column: numeric for a numeric column, and otherwise float64.
func Avg(column string) Agg { return Agg{Func: plan.AvgAgg, Column: column} }

// StdDev returns the sample standard deviation of the column with the type of [Avg], or null for
// a single value.
func StdDev(column string) Agg { return Agg{Func: plan.StdDevAgg, Column: column} }

// First returns the column's value at the earliest event time. Ties go to the smallest value.
func First(column string) Agg { return Agg{Func: plan.FirstAgg, Column: column} }

// Last returns the column's value at the latest event time. Ties go to the largest value.
func Last(column string) Agg { return Agg{Func: plan.LastAgg, Column: column} }

// ArgMin returns the value of column in the row where by is smallest. Ties go to the smallest
// value. Rows in which either column is null are ignored.
func ArgMin(column, by string) Agg { return Agg{Func: plan.ArgMinAgg, Column: column, By: by} }

// ArgMax returns the value of column in the row where by is largest. Ties go to the largest value.
// Rows in which either column is null are ignored.
func ArgMax(column, by string) Agg { return Agg{Func: plan.ArgMaxAgg, Column: column, By: by} }

// Collect returns the column's values as a JSON array, sorted by event time and then by value.
func Collect(column string) Agg { return Agg{Func: plan.CollectAgg, Column: column} }

// ApproxDistinct estimates the number of distinct values with an HLL sketch. The error is about 1%,
// and each result needs at most 16 KiB of state.
func ApproxDistinct(column string) Agg { return Agg{Func: plan.ApproxDistinctAgg, Column: column} }

// Quantile estimates the q-quantile of the column with DDSketch, within a relative error of 1%. q
// must be between 0 and 1; 0.5 is the median. NaN values are ignored.
func Quantile(column string, q float64) Agg {
	return Agg{Func: plan.QuantileAgg, Column: column, Quantile: q}
}

// StdDevPop returns the population standard deviation of the column, with the type of [Avg].
func StdDevPop(column string) Agg { return Agg{Func: plan.StdDevPopAgg, Column: column} }

// VarSamp returns the sample variance of the column with the type of [Avg], or null for a single value.
func VarSamp(column string) Agg { return Agg{Func: plan.VarSampAgg, Column: column} }

// VarPop returns the population variance of the column, with the type of [Avg].
func VarPop(column string) Agg { return Agg{Func: plan.VarPopAgg, Column: column} }

// BoolAnd reports whether all non-null values of a bool column are true.
func BoolAnd(column string) Agg { return Agg{Func: plan.BoolAndAgg, Column: column} }

// BoolOr reports whether any value of a bool column is true.
func BoolOr(column string) Agg { return Agg{Func: plan.BoolOrAgg, Column: column} }

// PercentileCont returns the exact q-quantile of a numeric column as float64, interpolating between
// neighboring values. Unlike [Quantile], it keeps all values, and accepts a changelog.
func PercentileCont(column string, q float64) Agg {
	return Agg{Func: plan.PercentileContAgg, Column: column, Quantile: q}
}

// PercentileDisc returns the smallest value of the column that a fraction q of the values do not
// exceed. It keeps all values.
func PercentileDisc(column string, q float64) Agg {
	return Agg{Func: plan.PercentileDiscAgg, Column: column, Quantile: q}
}

// ArrayAgg returns the column's values as a list, including nulls. They are sorted by the given
// order, then by event time and value. In [Keyed.Over], the default is the order of the frame. Set
// Distinct in the result to remove duplicates.
func ArrayAgg(column string, by ...Order) Agg {
	a := Agg{Func: plan.ArrayAgg, Column: column}
	for _, o := range by {
		a.OrderBy = append(a.OrderBy, plan.Order(o))
	}
	return a
}

// JSONAgg is like ArrayAgg, but returns a column of type jsonb.
func JSONAgg(column string, by ...Order) Agg {
	a := ArrayAgg(column, by...)
	a.Func, a.OfList = plan.JSONAgg, "to_jsonb"
	return a
}

// StringAgg joins the column's non-null values with a separator, in the order of [ArrayAgg].
func StringAgg(column, separator string, by ...Order) Agg {
	a := ArrayAgg(column, by...)
	a.Func, a.OfList, a.Separator = plan.StringAgg, "string_from_elements", separator
	return a
}
