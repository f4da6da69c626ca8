package aggfunc

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Signature is what a front end needs to know about an aggregate or window function.
type Signature struct {
	Parameters
	Func plan.AggFunc
	// OfList names the scalar function that computes the result from array_agg of the value, and from
	// the separator if there is one. If it is empty, an operator computes the function.
	OfList string
	ByTime bool // it orders rows by their event time
	exact  bool
}

// IsWindow reports whether the function needs an OVER clause.
func (s Signature) IsWindow() bool { return s.Func.IsRanking() || s.Func.IsNavigation() }

// Call returns a call without arguments, which has the result type that PostgreSQL gives it.
func (s Signature) Call() plan.Agg { return plan.Agg{Func: s.Func, OfList: s.OfList, Exact: s.exact} }

// Lookup finds a function by its name or alias, in lower case.
func Lookup(name string) (Signature, bool) {
	for id, f := range functions {
		isNamed := name == string(id) || (name == f.alias && name != "")
		if isNamed && id != plan.CustomAgg {
			return Signature{f.takes, id, f.ofList, f.byTime, f.exact != nil}, true
		}
	}
	return Signature{}, false
}

// FinishesList reports whether a scalar function computes some aggregate from array_agg.
func FinishesList(scalar string) bool {
	if scalar == "array_to_string" { // SQL's string_agg, which has filtered out the nulls
		return true
	}
	for _, f := range functions {
		if f.ofList != "" && f.ofList == scalar {
			return true
		}
	}
	return false
}

// Names returns the sorted names that Lookup finds.
func Names() (names []string) {
	for id, f := range functions {
		if id != plan.CustomAgg {
			names = append(names, string(id))
		}
		if f.alias != "" {
			names = append(names, f.alias)
		}
	}
	slices.Sort(names)
	return names
}

// Replacement returns what to write for an aggregate of another SQL dialect, or "".
func Replacement(name string) string { return otherAggregates[name] }

// otherAggregates maps unsupported SQL aggregates to the replacement that the error suggests.
var otherAggregates = map[string]string{
	"any_value":       "min(a)",
	"approx_quantile": "quantile(a, 0.99)",
	"count_if":        "count(*) filter (where CONDITION)",
	"countif":         "count(*) filter (where CONDITION)",
	"group_concat":    "string_agg(a, ',')",
	"list":            "array_agg(a)",
	"listagg":         "string_agg(a, ',')",
	"mean":            "avg(a)",
	"median":          "quantile(a, 0.5), or percentile_cont(a, 0.5) for an exact result",
}
