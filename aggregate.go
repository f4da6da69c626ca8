package sabot

import (
	"slices"

	"github.com/sabot-stream/sabot/plan"
)

// Aggregate computes running aggregates per key, like GROUP BY in SQL. The output has the key
// columns followed by the aggregates. It is a changelog: when a key's result changes, the old row
// is retracted and the new row is inserted. Updates are batched per checkpoint.
//
// The input may itself be a changelog. If all rows of a key are retracted, its result and state are
// removed. The name identifies the operator's state across restarts.
func (k *Keyed) Aggregate(name string, aggs ...Agg) *Stream {
	out, n := k.stream.then(plan.KindAggregate, name, nil)
	n.Aggregate = &plan.AggregateSpec{Aggs: out.job.aggregates(n, name, aggs)}
	return out
}

// aggregates validates a node's aggregates and assigns default names, such as sum_price.
func (j *Job) aggregates(n *plan.Node, name string, aggs []Agg) []Agg {
	aggs = slices.Clone(aggs) // the caller may reuse its slice
	j.requireName(n, "Aggregate")
	if len(aggs) == 0 {
		j.problem(n.At, "%q has no aggregates", name)
	}
	names := map[string]bool{}
	for i := range aggs {
		a := &aggs[i]
		if a.Column == "" && a.Func != plan.CountAgg {
			j.problem(n.At, "the aggregate %s of %q has no column", a.Func, name)
		}
		if a.Name == "" {
			a.Name = string(a.Func)
			if a.Distinct {
				a.Name += "_distinct"
			}
			if a.Column != "" {
				a.Name += "_" + a.Column
			}
		}
		if !(a.Quantile >= 0 && a.Quantile <= 1) {
			j.problem(n.At, "the quantile %g of %q must be between 0 and 1; the median is 0.5", a.Quantile, name)
		}
		if names[a.Name] {
			j.problem(n.At, "%q has two columns %q: rename one with .As(name)", name, a.Name)
		}
		names[a.Name] = true
	}
	return aggs
}

// Agg is a call of an aggregate function. Use As to name its output column, and Where to filter its
// input rows, like FILTER in SQL.
type Agg = plan.Agg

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

// Sum returns the sum of the column: int64 for integers, float64 for floats, and a decimal for
// decimals.
func Sum(column string) Agg { return Agg{Func: plan.SumAgg, Column: column} }

// Min returns the smallest value of the column.
func Min(column string) Agg { return Agg{Func: plan.MinAgg, Column: column} }

// Max returns the largest value of the column.
func Max(column string) Agg { return Agg{Func: plan.MaxAgg, Column: column} }

// Avg returns the mean of the column as float64.
func Avg(column string) Agg { return Agg{Func: plan.AvgAgg, Column: column} }

// StdDev returns the sample standard deviation of the column as float64, or null for a single
// value.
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
