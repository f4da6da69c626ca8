package plan

// AggFunc is an aggregate function.
type AggFunc string

// The aggregate functions. They ignore nulls, except that count without a column counts rows. Without
// any value, counts are 0 and the others are null.
const (
	CountAgg          AggFunc = "count" // rows, or non-null values of a column
	SumAgg            AggFunc = "sum"   // see Agg.Exact for its type
	MinAgg            AggFunc = "min"
	MaxAgg            AggFunc = "max"
	AvgAgg            AggFunc = "avg"    // likewise
	StdDevAgg         AggFunc = "stddev" // of a sample, with the type of avg; null for a single value
	FirstAgg          AggFunc = "first"  // by event time, then by position, then by value
	LastAgg           AggFunc = "last"
	ArgMinAgg         AggFunc = "arg_min" // of the row with the smallest By, ties by value
	ArgMaxAgg         AggFunc = "arg_max"
	CollectAgg        AggFunc = "collect"         // a JSON list, by event time and then by value
	ApproxDistinctAgg AggFunc = "approx_distinct" // approximate number of distinct values
	CustomAgg         AggFunc = "custom"          // computed by Go code
	QuantileAgg       AggFunc = "quantile"

	StdDevPopAgg      AggFunc = "stddev_pop"
	VarSampAgg        AggFunc = "var_samp"
	VarPopAgg         AggFunc = "var_pop"
	BoolAndAgg        AggFunc = "bool_and"
	BoolOrAgg         AggFunc = "bool_or"
	PercentileContAgg AggFunc = "percentile_cont" // exact, interpolated; float64
	PercentileDiscAgg AggFunc = "percentile_disc" // exact; one of the values
	ArrayAgg          AggFunc = "array_agg"       // a list, including nulls
	ModeAgg           AggFunc = "mode"            // the most frequent value; ties go to the first in order
	BitAndAgg         AggFunc = "bit_and"
	BitOrAgg          AggFunc = "bit_or"
	BitXorAgg         AggFunc = "bit_xor"

	// These statistics of pairs take y from Column and x from By, and ignore rows in which either is null.
	CorrAgg          AggFunc = "corr"
	CovarPopAgg      AggFunc = "covar_pop"
	CovarSampAgg     AggFunc = "covar_samp"
	RegrSlopeAgg     AggFunc = "regr_slope"
	RegrInterceptAgg AggFunc = "regr_intercept"
	RegrR2Agg        AggFunc = "regr_r2"
	RegrCountAgg     AggFunc = "regr_count"
	RegrAvgXAgg      AggFunc = "regr_avgx"
	RegrAvgYAgg      AggFunc = "regr_avgy"
	RegrSXXAgg       AggFunc = "regr_sxx"
	RegrSYYAgg       AggFunc = "regr_syy"
	RegrSXYAgg       AggFunc = "regr_sxy"

	// The job builder rewrites these to expressions over ArrayAgg.
	StringAgg     AggFunc = "string_agg"
	JSONAgg       AggFunc = "jsonb_agg"
	JSONObjectAgg AggFunc = "jsonb_object_agg" // of a column of pairs, such as row(key, value)

	// These are like the previous two, with a result of type json instead of jsonb.
	JSONTextAgg       AggFunc = "json_agg"
	JSONTextObjectAgg AggFunc = "json_object_agg"
)

// Agg is one aggregate or window function over rows with the same key.
type Agg struct {
	Func     AggFunc `json:"func"`
	Column   string  `json:"column,omitempty"`   // empty: count of rows
	By       string  `json:"by,omitempty"`       // of arg_min and arg_max; x in a statistic of pairs
	Quantile float64 `json:"quantile,omitempty"` // from 0 to 1; the median is 0.5
	Distinct bool    `json:"distinct,omitempty"` // equal values count once
	Filter   *Expr   `json:"where,omitempty"`    // only rows for which it is true count; nil: all
	Shape    string  `json:"shape,omitempty"`    // type of a custom accumulator
	Name     string  `json:"name"`               // output column
	OrderBy  []Order `json:"order_by,omitempty"` // of array_agg, percentiles and mode
	// DerivedOrder promises that the columns of OrderBy are equal exactly where Column is.
	DerivedOrder bool `json:"derived_order,omitempty"`
	N            int  `json:"n,omitempty"` // of lag, lead, nth_value and ntile

	// Exact selects PostgreSQL's result types, as SQL does: a sum of bigints, and a mean or a
	// variance of exact numbers, are numeric, and a sum of reals is a real. Otherwise they are int64 or float64.
	Exact bool `json:"exact,omitempty"`

	// State names the aggregate's accumulators and value tables; see Node.StateOf. It is either a result of that
	// method, or a name of letters, digits and '-' that the operator has never used.
	State string `json:"state,omitzero"`
	// Partial is set if an edit has added the aggregate to existing groups, so that it lacks their earlier rows.
	Partial bool `json:"partial,omitzero"`
	// NullIfPartial makes the result null in those groups. It is set only for windows, since other
	// groups would stay null forever.
	NullIfPartial bool `json:"null_if_partial,omitzero"`

	// IsByEventTime marks an arg_min or arg_max that stands for first or last in SQL. The planner restores
	// that function if the rows have positions.
	IsByEventTime bool `json:"by_event_time,omitzero"`

	// The job builder moves these to a projection, so plans never have them.
	Result    *Expr  `json:"-"` // an expression over other aggregates, instead of Func
	Default   *Expr  `json:"-"` // see Or
	OfList    string `json:"-"` // the scalar function that computes the result from array_agg
	Separator string `json:"-"` // of string_agg

	Impl   any    `json:"-"` // custom function; nil if the plan was read from a checkpoint
	Layout string `json:"-"` // the Go type behind Shape, for Plan.Layouts
}

// As names the aggregate's output column.
func (a Agg) As(name string) Agg {
	a.Name = name
	return a
}

// Expr returns the result of the aggregate as an operand. It is valid only in Result and Default.
func (a Agg) Expr() Expr { return Expr{Op: OpAggregate, Agg: &a} }

// OpAggregate is the operation of Agg.Expr.
const OpAggregate ExprOp = "aggregate"

// Or sets a default, which is an Expr or a Go value as for Lit. Lag and lead return it if the other
// row does not exist, and all other functions return it in place of null.
func (a Agg) Or(v any) Agg {
	e := operand(v)
	a.Default = &e
	return a
}

// Where restricts the aggregate to the rows for which e is true. A second call restricts it further.
func (a Agg) Where(e Expr) Agg {
	if a.Filter != nil {
		e = a.Filter.And(e)
	}
	a.Filter = &e
	return a
}

// Counts reports whether the result is a number of rows or values, which is never null.
func (a Agg) Counts() bool {
	return a.Func == CountAgg || a.Func == ApproxDistinctAgg || a.Func == RegrCountAgg
}

// Columns returns the columns that the aggregate reads.
func (a Agg) Columns() (out []string) {
	if a.Column != "" {
		out = append(out, a.Column)
	}
	if a.By != "" {
		out = append(out, a.By)
	}
	for _, o := range a.OrderBy {
		out = append(out, o.Column)
	}
	if a.Filter != nil {
		out = append(out, a.Filter.Columns()...)
	}
	return out
}
