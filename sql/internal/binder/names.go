package binder

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/plan"
)

// jsonObjectAgg exists only in the binder, which expands it to array_agg.
const jsonObjectAgg plan.AggFunc = "jsonb_object_agg"

// aggregates maps the aggregates of SQL to the functions of the engine.
var aggregates = map[string]plan.AggFunc{
	"count": plan.CountAgg, "sum": plan.SumAgg, "avg": plan.AvgAgg, "min": plan.MinAgg, "max": plan.MaxAgg,
	"stddev": plan.StdDevAgg, "stddev_samp": plan.StdDevAgg, "stddev_pop": plan.StdDevPopAgg,
	"variance": plan.VarSampAgg, "var_samp": plan.VarSampAgg, "var_pop": plan.VarPopAgg,
	"bool_and": plan.BoolAndAgg, "every": plan.BoolAndAgg, "bool_or": plan.BoolOrAgg,
	"array_agg": plan.ArrayAgg, "string_agg": plan.StringAgg, "jsonb_agg": plan.JSONAgg, "json_agg": plan.JSONAgg,
	"jsonb_object_agg": jsonObjectAgg, "json_object_agg": jsonObjectAgg,
	"percentile_cont": plan.PercentileContAgg, "percentile_disc": plan.PercentileDiscAgg,
	"arg_min": plan.ArgMinAgg, "arg_max": plan.ArgMaxAgg, "min_by": plan.ArgMinAgg, "max_by": plan.ArgMaxAgg,
	"approx_count_distinct": plan.ApproxDistinctAgg,

	"mode": plan.ModeAgg, "bit_and": plan.BitAndAgg, "bit_or": plan.BitOrAgg, "bit_xor": plan.BitXorAgg,
	"corr": plan.CorrAgg, "covar_pop": plan.CovarPopAgg, "covar_samp": plan.CovarSampAgg,
	"regr_slope": plan.RegrSlopeAgg, "regr_intercept": plan.RegrInterceptAgg, "regr_r2": plan.RegrR2Agg,
	"regr_count": plan.RegrCountAgg, "regr_avgx": plan.RegrAvgXAgg, "regr_avgy": plan.RegrAvgYAgg,
	"regr_sxx": plan.RegrSXXAgg, "regr_syy": plan.RegrSYYAgg, "regr_sxy": plan.RegrSXYAgg,
}

var windowFunctions = map[string]plan.AggFunc{
	"row_number": plan.RowNumberFunc, "rank": plan.RankFunc, "dense_rank": plan.DenseRankFunc,
	"percent_rank": plan.PercentRankFunc, "cume_dist": plan.CumeDistFunc, "ntile": plan.NtileFunc,
	"lag": plan.LagFunc, "lead": plan.LeadFunc,
	"first_value": plan.FirstValueFunc, "last_value": plan.LastValueFunc, "nth_value": plan.NthValueFunc,
}

// setFunctions maps each set-returning function to the scalar function that returns its rows as a list.
var setFunctions = map[string]string{
	"unnest":                    "unnest",
	"generate_series":           "generate_series",
	"string_to_table":           "string_to_array",
	"regexp_matches":            "regexp_match_all",
	"regexp_split_to_table":     "regexp_split_to_array",
	"jsonb_array_elements":      "jsonb_array_elements",
	"jsonb_array_elements_text": "jsonb_array_elements_text",
	"jsonb_object_keys":         "jsonb_object_keys",
	"jsonb_each":                "jsonb_each",
	"jsonb_each_text":           "jsonb_each_text",
	"json_array_elements":       "jsonb_array_elements",
	"json_array_elements_text":  "jsonb_array_elements_text",
	"json_object_keys":          "jsonb_object_keys",
	"json_each":                 "jsonb_each",
	"json_each_text":            "jsonb_each_text",
}

// unique drops repetitions, and keeps the order.
func unique(names []string) (out []string) {
	seen := map[string]bool{}
	for _, name := range names {
		if !seen[name] {
			seen[name], out = true, append(out, name)
		}
	}
	return out
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
