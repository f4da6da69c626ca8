package kernel

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// function describes a scalar function. bind checks the types of the arguments, of which there are
// at least min and at most max, and returns the node that computes the function.
type function struct {
	min, max int
	bind     func(args []node, types []arrow.DataType) (node, arrow.DataType, error)
}

// many is the max of a function with any number of arguments.
const many = math.MaxInt

// functions lists all scalar functions by name. They behave as in DuckDB; testdata/functions.csv
// holds the expected results.
var functions = map[string]function{
	"lower":     textOf(strings.ToLower),
	"upper":     textOf(strings.ToUpper),
	"reverse":   textOf(reversed),
	"trim":      trimmed(strings.Trim),
	"ltrim":     trimmed(strings.TrimLeft),
	"rtrim":     trimmed(strings.TrimRight),
	"length":    {1, 1, lengthOf},
	"substring": {2, 3, substringOf},
	"left":      {2, 2, endOf(func(s string, n int) string { return substring(s, 1, n) })},
	"right": {2, 2, endOf(func(s string,
		n int) string {
		return substring(s, utf8.RuneCountInString(s)-n+1, n)
	})},
	"replace":        {3, 3, replaceOf},
	"split_part":     {3, 3, splitPartOf},
	"concat":         {1, many, concatOf},
	"||":             {2, 2, joinOf},
	"starts_with":    textTest(strings.HasPrefix),
	"ends_with":      textTest(strings.HasSuffix),
	"contains":       textTest(strings.Contains),
	"like":           {2, 2, likeOf(false)},
	"ilike":          {2, 2, likeOf(true)},
	"regexp_matches": {2, 2, regexpMatchesOf},
	"regexp_extract": {2, 3, regexpExtractOf},
	"regexp_replace": {3, 3, regexpReplaceOf},
	"json_text":      {2, 2, jsonTextOf},

	"abs":   {1, 1, absOf},
	"round": {1, 2, roundOf},
	"floor": {1, 1, wholeOf(math.Floor)},
	"ceil":  {1, 1, wholeOf(math.Ceil)},
	"trunc": {1, 1, wholeOf(math.Trunc)},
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

// otherFunctions has functions that users may expect from SQL, with their equivalents.
var otherFunctions = map[string]string{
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
func call(name string, args []node, types []arrow.DataType) (node, arrow.DataType, error) {
	f, ok := functions[name]
	if other := otherFunctions[name]; !ok && other != "" {
		return nil, nil, fmt.Errorf("unknown function %q: use %s", name, other)
	}
	if !ok {
		names := slices.Sorted(maps.Keys(functions))
		return nil, nil, fmt.Errorf("unknown function %q%s; the functions are %s", name, base.DidYouMean(name, names),
			strings.Join(names, ", "))
	}
	if len(args) < f.min || len(args) > f.max {
		return nil, nil, fmt.Errorf("%s takes %s, not %d", name, f.arity(), len(args))
	}
	n, t, err := f.bind(args, types)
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

// want checks the types of the arguments; the last kind also applies to all further ones. Null fits
// every type.
func want(dataTypes []arrow.DataType, is ...kind) error {
	for i, t := range dataTypes {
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
	aText   = kind{"text", isText}
	aNumber = kind{"a number", func(t arrow.DataType) bool { return isNumber(t) || isDecimal(t) }}
	anInt   = kind{"an integer", isInt}
	aTime   = kind{"a time", isTime}
)

// strict is a function that returns null if any argument is null. run only has to compute the other
// rows.
type strict struct {
	args []node
	s    shape
	run  func(f *frame, args []*vec, out *vec)
}

func (o *strict) shape() shape { return o.s }

func (o *strict) eval(f *frame) *vec {
	args, out := make([]*vec, len(o.args)), &vec{}
	for i, a := range o.args {
		args[i] = a.eval(f)
		out.null = f.eitherNull(out.null, args[i].null)
	}
	o.run(f, args, out)
	return out
}

// eitherNull returns the rows that are null in a or b, either of which may be nil.
func (f *frame) eitherNull(a, b []bool) []bool {
	if a == nil || b == nil {
		if a == nil {
			return b
		}
		return a
	}
	out := f.newBools()
	for i := range out {
		out[i] = a[i] || b[i]
	}
	return out
}

// each calls f for each row that is not null.
func (v *vec) each(n int, f func(i int)) {
	for i := range n {
		if !v.isNull(i) {
			f(i)
		}
	}
}

// textRows sets out to text that is computed once per row, however often it is read. Rows whose value is
// not needed stay empty, because functions of text are slow compared with the test.
func textRows(f *frame, out *vec, of func(i int) string) {
	all := make([]string, f.n)
	out.each(f.n, func(i int) {
		if f.needs(i) {
			all[i] = of(i)
		}
	})
	out.text = func(i int) string { return all[i] }
}

var (
	boolType  = arrow.FixedWidthTypes.Boolean
	textType  = arrow.BinaryTypes.String
	intType   = arrow.PrimitiveTypes.Int64
	floatType = arrow.PrimitiveTypes.Float64
)
