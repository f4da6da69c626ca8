package kernel

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// function describes a scalar function with min to max arguments. bind checks their types and
// returns the node that evaluates the call.
type function struct {
	min, max int
	bind     binder
}

type binder func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error)

// many is the max of a variadic function.
const many = math.MaxInt

// functions lists all scalar functions by name. They behave as in DuckDB; testdata/functions.csv
// holds the expected results.
var functions = map[string]function{
	"lower":          stringFunction(strings.ToLower),
	"upper":          stringFunction(strings.ToUpper),
	"reverse":        stringFunction(reversed),
	"trim":           trimFunction(strings.Trim),
	"ltrim":          trimFunction(strings.TrimLeft),
	"rtrim":          trimFunction(strings.TrimRight),
	"length":         {1, 1, lengthOf},
	"substring":      {2, 3, substringOf},
	"left":           {2, 2, endOf(func(s string, n int) string { return substring(s, 1, n) })},
	"right":          {2, 2, endOf(lastChars)},
	"replace":        {3, 3, replaceOf},
	"split_part":     {3, 3, splitPartOf},
	"concat":         {1, many, concatOf},
	"||":             {2, 2, joinOf},
	"starts_with":    stringPredicate(strings.HasPrefix),
	"ends_with":      stringPredicate(strings.HasSuffix),
	"contains":       stringPredicate(strings.Contains),
	"like":           {2, 2, likeOf(false)},
	"ilike":          {2, 2, likeOf(true)},
	"regexp_matches": {2, 2, regexpMatchesOf},
	"regexp_extract": {2, 3, regexpExtractOf},
	"regexp_replace": {3, 3, regexpReplaceOf},

	"abs":   {1, 1, absOf},
	"round": {1, 2, roundOf},
	"floor": {1, 1, roundingOf(math.Floor)},
	"ceil":  {1, 1, roundingOf(math.Ceil)},
	"trunc": {1, 1, roundingOf(math.Trunc)},
	"sqrt":  {1, 1, floatOf(math.Sqrt)},
	"ln":    {1, 1, floatOf(math.Log)},
	"exp":   {1, 1, floatOf(math.Exp)},
	"power": {2, 2, powerOf},

	"date_trunc":   {2, 2, dateTruncOf},
	"date_part":    {2, 2, datePartOf},
	"to_timestamp": {1, 2, toTimestampOf},
	"parse_time":   {2, 2, parseTimeOf},
	"format_time":  {2, 2, formatTimeOf},

	"nullif":   {2, 2, nullifOf},
	"greatest": {1, many, extremeOf(plan.OpGt)},
	"least":    {1, many, extremeOf(plan.OpLt)},
	"in":       {2, many, inOf},
	"between":  {3, 3, betweenOf},
}

// functionHints suggests replacements for functions from other SQL dialects.
var functionHints = map[string]string{
	"char_length":         "length(s)",
	"concat_ws":           "s || ',' || t",
	"date":                "cast(t as date)",
	"date_diff":           "t - u, which compares with intervals",
	"date_format":         "format_time(t, '%Y-%m-%d')",
	"datediff":            "t - u, which compares with intervals",
	"day":                 "extract('day', t)",
	"epoch":               "extract('epoch', t)",
	"from_unixtime":       "to_timestamp(n)",
	"get_json_object":     "json_text(s, '$.a')",
	"hour":                "extract('hour', t)",
	"if":                  "case when a then b else c end",
	"ifnull":              "coalesce(a, b)",
	"iif":                 "case when a then b else c end",
	"json_extract":        "json_text(s, '$.a')",
	"json_extract_string": "json_text(s, '$.a')",
	"json_value":          "json_text(s, '$.a')",
	"len":                 "length(s)",
	"log10":               "ln(x) / ln(10)",
	"minute":              "extract('minute', t)",
	"mod":                 "a % b",
	"month":               "extract('month', t)",
	"now":                 "a column, because the result of a row must not depend on the clock",
	"nvl":                 "coalesce(a, b)",
	"strftime":            "format_time(t, '%Y-%m-%d')",
	"strptime":            "parse_time(s, '%Y-%m-%d')",
	"to_char":             "format_time(t, '%Y-%m-%d')",
	"to_date":             "cast(s as date)",
	"unix_timestamp":      "extract('epoch', t)",
	"year":                "extract('year', t)",

	"avg":   aggregateInstead,
	"count": aggregateInstead,
	"first": aggregateInstead,
	"last":  aggregateInstead,
	"max":   aggregateInstead,
	"min":   aggregateInstead,
	"sum":   aggregateInstead,
}

const aggregateInstead = "an aggregate, because expressions see one row at a time"

// call compiles a call of the function with the given name.
func call(name string, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	f, ok := findFunction(name, argTypes)
	if other := functionHints[name]; !ok && other != "" {
		return nil, nil, fmt.Errorf("unknown function %q: use %s", name, other)
	}
	if !ok {
		names := slices.AppendSeq(slices.Collect(maps.Keys(functions)), maps.Keys(nestedFunctions))
		slices.Sort(names)
		names = slices.Compact(names)
		return nil, nil, fmt.Errorf("unknown function %q%s; the functions are %s", name, base.DidYouMean(name, names),
			strings.Join(names, ", "))
	}
	if len(args) < f.min || len(args) > f.max {
		return nil, nil, fmt.Errorf("%s takes %s, not %d", name, f.arity(), len(args))
	}
	n, t, err := f.bind(args, argTypes)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", name, err)
	}
	return n, t, nil
}

// arity describes the number of arguments in errors.
func (f function) arity() string {
	switch {
	case f.max == many:
		return fmt.Sprintf("%d arguments or more", f.min)
	case f.min == f.max && f.min == 1:
		return "one argument"
	case f.min == f.max:
		return fmt.Sprintf("%d arguments", f.min)
	}
	return fmt.Sprintf("%d to %d arguments", f.min, f.max)
}

// checkArgs checks argument types. The last kind applies to all remaining arguments, and null
// matches every kind.
func checkArgs(argTypes []arrow.DataType, is ...kind) error {
	for i, t := range argTypes {
		if k := is[min(i, len(is)-1)]; !isNull(t) && !k.has(t) {
			return fmt.Errorf("argument %d has type %s, but must be %s", i+1, types.Name(t), k.name)
		}
	}
	return nil
}

// kind is a set of types.
type kind struct {
	name string
	has  func(arrow.DataType) bool
}

var (
	aString = kind{"a string", types.IsString}
	aNumber = kind{"a number", func(t arrow.DataType) bool { return isNumber(t) || isDecimal(t) }}
	anInt   = kind{"an integer", isInt}
	aTime   = kind{"a timestamp or a date", isInstant}
)

// strict is a function that returns null if any argument is null. run may skip the null rows.
type strict struct {
	args   []node
	layout types.Layout
	run    func(f *frame, args []*result, out *result)
}

func (o *strict) eval(f *frame) *result {
	args, out := make([]*result, len(o.args)), f.newResult(o.layout, nil)
	for i, a := range o.args {
		args[i] = a.eval(f)
		out.Nulls = f.eitherNull(out.Nulls, args[i].Nulls)
	}
	o.run(f, args, out)
	return out
}

// eitherNull returns the rows that are null in a or b, either of which may be nil.
func (f *frame) eitherNull(a, b []bool) []bool {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	out := make([]bool, f.n)
	combine(true, a, b, out)
	return out
}

// each calls f for each row that is not null.
func (v *result) each(n int, f func(i int)) {
	for i := range n {
		if !v.IsNull(i) {
			f(i)
		}
	}
}

// materialize materializes a string result, so that each row is computed once however often it is
// read. String functions are expensive, so it skips masked rows.
func materialize(f *frame, out *result, of func(i int) string) {
	all := make([]string, f.n)
	out.each(f.n, func(i int) {
		if f.needs(i) {
			all[i] = of(i)
		}
	})
	out.str = func(i int) string { return all[i] }
}
