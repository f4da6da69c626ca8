package kernel

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"golang.org/x/text/cases"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/strfunc"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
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

// functions lists all scalar functions by name. Those that Postgres 15 has behave as they do there.
var functions = map[string]function{
	"lower":            caseFunction(strings.ToLower, cases.Lower),
	"upper":            caseFunction(strings.ToUpper, cases.Upper),
	"reverse":          stringFunction(reversed),
	"trim":             trimFunction(strings.Trim),
	"ltrim":            trimFunction(strings.TrimLeft),
	"rtrim":            trimFunction(strings.TrimRight),
	"btrim":            trimFunction(strings.Trim),
	"initcap":          caseFunction(strfunc.Capitalize, cases.Title),
	"length":           overloaded(charLength, 0, isBinary, octetLength),
	"char_length":      charLength,
	"character_length": charLength,
	"octet_length":     octetLength,
	"bit_length":       rowFunction(types.Int64, bitLength, textParam),
	"substr":           substrFunction,
	"substring":        {2, 3, substringOf},
	"left":             rowFunction(types.String, leftChars, textParam, intParam),
	"right":            rowFunction(types.String, rightChars, textParam, intParam),
	"overlay":          overlayFunction.bytewise(),
	"position":         searchFunction(1, 0).bytewise(),
	"strpos":           searchFunction(0, 1),
	"replace":          rowFunction(types.String, replaceAll, textParam, textParam, textParam),
	"translate":        rowFunction(types.String, translate, textParam, textParam, textParam),
	"repeat":           rowFunction(types.String, repeatString, textParam, intParam),
	"lpad":             padFunction(true),
	"rpad":             padFunction(false),
	"to_varchar":       rowFunction(types.String, toVarchar, textParam, intParam),
	"assert":           rowFunction(types.Boolean, assert, boolParam, textParam, textParam).optional(1),
	"ascii":            rowFunction(types.Int64, firstCodePoint, textParam),
	"chr":              rowFunction(types.String, fromCodePoint, intParam),
	"split_part":       rowFunction(types.String, splitPart, textParam, textParam, intParam),
	"split_index":      rowFunction(types.String, splitIndex, textParam, textParam, intParam),
	"concat":           {1, many, concatOf},
	"concat_ws":        {2, many, concatSeparatedOf},
	"||":               {2, 2, joinOf},
	"format":           {1, many, formatOf},
	"quote_ident":      stringFunction(strfunc.QuoteIdentifier),
	"quote_literal":    {1, 1, quoteLiteralOf},
	"quote_nullable":   {1, 1, quoteNullableOf},
	"collate":          {2, 2, collateOf},
	"starts_with":      stringPredicate(strings.HasPrefix),
	"ends_with":        stringPredicate(strings.HasSuffix),
	"contains":         stringPredicate(strings.Contains),

	"like":                  likeFunction(),
	"ilike":                 patternFunction(types.Boolean, ilikeDialect, matchesPattern, textParam),
	"similar to":            patternFunction(types.Boolean, similarDialect, matchesRegexp, textParam),
	"~":                     patternFunction(types.Boolean, regexpDialect(2), matchesRegexp),
	"~*":                    patternFunction(types.Boolean, foldedDialect, matchesRegexp),
	"regexp_like":           patternFunction(types.Boolean, regexpDialect(2), matchesRegexp, textParam),
	"regexp_matches":        patternFunction(types.Boolean, re2Dialect, matchesPattern),
	"regexp_count":          regexpCountFunction,
	"regexp_instr":          regexpInstrFunction,
	"regexp_substr":         regexpSubstrFunction,
	"regexp_extract":        patternFunction(types.String, re2Dialect, extractGroup, intParam),
	"regexp_group":          patternFunction(types.String, re2Dialect, groupOrNull, intParam),
	"regexp_replace":        {3, 6, regexpReplaceOf},
	"regexp_match":          patternFunction(types.ListOf(types.String), regexpDialect(2), groupsOfFirst, textParam),
	"regexp_match_all":      patternFunction(types.ListOf(types.ListOf(types.String)), regexpDialect(2), groupsOfAll, textParam),
	"regexp_split_to_array": patternFunction(types.ListOf(types.String), regexpDialect(2), splitByPattern, textParam),
	"regexp_groups":         {2, 3, regexpGroupsOf},

	"md5":          rowFunction(types.String, md5Hex, textParam),
	"sha256":       rowFunction(types.Binary, sha256Digest, binaryParam),
	"encode":       codecFunction(types.String, encoders, binaryParam),
	"decode":       codecFunction(types.Binary, decoders, textParam),
	"convert_from": codecFunction(types.String, fromCharset, binaryParam),
	"convert_to":   codecFunction(types.Binary, toCharset, textParam),
	"get_byte":     rowFunction(types.Int64, byteAt, binaryParam, intParam),
	"to_hex":       rowFunction(types.String, hexDigits, intParam),
	"to_base64":    rowFunction(types.String, codec(strfunc.ToBase64).apply, textParam),
	"from_base64":  rowFunction(types.Binary, codec(strfunc.FromAnyBase64).apply, textParam),

	"url_scheme":    urlFunction(func(u strfunc.URL) string { return strings.ToLower(u.Scheme) }),
	"url_host":      urlFunction(func(u strfunc.URL) string { return strings.ToLower(u.Host) }),
	"url_path":      urlFunction(func(u strfunc.URL) string { return u.Path }),
	"url_query":     urlFunction(func(u strfunc.URL) string { return u.Query }),
	"url_fragment":  urlFunction(func(u strfunc.URL) string { return u.Fragment }),
	"url_port":      rowFunction(types.Int64, urlPort, textParam),
	"url_parameter": rowFunction(types.String, urlParameter, textParam, textParam),
	"url_decode":    stringFunction(strfunc.DecodeURL),
	"url_encode":    stringFunction(strfunc.EncodeURL),

	"abs":     {1, 1, absOf},
	"sign":    {1, 1, signOf},
	"mod":     {2, 2, modOf},
	"div":     numericFunction(2, types.BoundedNumeric(0), truncatedQuotient),
	"gcd":     rowFunction(types.Int64, greatestDivisor, intParam, intParam),
	"lcm":     rowFunction(types.Int64, leastMultiple, intParam, intParam),
	"round":   overloaded(roundFunction, 0, isTemporal, function{2, 2, roundTimeOf}),
	"trunc":   {1, 2, roundingOf(numeric.TowardZero)},
	"floor":   {1, 1, roundingOf(numeric.Floor)},
	"ceil":    {1, 1, roundingOf(numeric.Ceiling)},
	"ceiling": {1, 1, roundingOf(numeric.Ceiling)},
	"ln":      partialFunction("ln", math.Log, sqlstate.InvalidLogarithm),
	"exp":     floatFunction("exp", exponential),
	"log":     {1, 2, logOf},
	"log10":   rowFunction(types.Float64, logToBase, floatParam),
	"power":   rowFunction(types.Float64, power, floatParam, floatParam),
	"pow":     rowFunction(types.Float64, power, floatParam, floatParam),
	"sqrt":    partialFunction("sqrt", math.Sqrt, sqlstate.InvalidPower),
	"cbrt":    floatFunction("cbrt", math.Cbrt),
	"sin":     floatFunction("sin", math.Sin),
	"cos":     floatFunction("cos", math.Cos),
	"tan":     floatFunction("tan", math.Tan),
	"cot":     rowFunction(types.Float64, cotangent, floatParam),
	"sinh":    floatFunction("sinh", math.Sinh),
	"cosh":    floatFunction("cosh", math.Cosh),
	"tanh":    floatFunction("tanh", math.Tanh),
	"asin":    floatFunction("asin", math.Asin),
	"acos":    floatFunction("acos", math.Acos),
	"atan":    floatFunction("atan", math.Atan),
	"atan2":   rowFunction(types.Float64, arcTangent2, floatParam, floatParam),
	"radians": floatFunction("radians", func(x float64) float64 { return x * (math.Pi / 180) }),
	"degrees": floatFunction("degrees", func(x float64) float64 { return x / (math.Pi / 180) }),
	"pi":      rowFunction(types.Float64, func(arguments) (float64, error) { return math.Pi, nil }),
	"&":       bitOperator(func(a, b int64) int64 { return a & b }),
	"|":       bitOperator(func(a, b int64) int64 { return a | b }),
	"#":       bitOperator(func(a, b int64) int64 { return a ^ b }),
	"<<":      bitOperator(func(a, b int64) int64 { return a << (b & 63) }),
	">>":      bitOperator(func(a, b int64) int64 { return a >> (b & 63) }),

	"scale":        {1, 1, scaleOf(false)},
	"min_scale":    {1, 1, scaleOf(true)},
	"trim_scale":   unaryNumeric(trimScale),
	"to_number":    {2, 2, toNumberOf},
	"width_bucket": {4, 4, widthBucketOf},

	"timezone":         {2, 2, timezoneOf},
	"date_trunc":       {2, 3, dateTruncOf},
	"date_bin":         {3, 3, dateBinOf},
	"date_part":        {2, 2, extractOf(types.Float)},
	"extract":          {2, 2, extractOf(types.Decimal)},
	"date_add":         {2, 3, dateAddOf(1)},
	"date_subtract":    {2, 3, dateAddOf(-1)},
	"age":              {2, 2, ageOf},
	"overlaps":         {4, 4, overlapsOf},
	"isfinite":         {1, 1, isFiniteOf},
	"justify_hours":    {1, 1, justifyOf(calendar.Interval.JustifyHours)},
	"justify_days":     {1, 1, justifyOf(calendar.Interval.JustifyDays)},
	"justify_interval": {1, 1, justifyOf(calendar.Interval.Justify)},
	"make_date":        {3, 3, makeDateOf},
	"make_time":        {3, 3, makeTimeOf},
	"make_timestamp":   {6, 6, makeTimestampOf},
	"make_timestamptz": {6, 7, makeTimestampTZOf},
	"make_interval":    {0, 7, makeIntervalOf},
	"to_char":          overloaded(function{2, 3, toCharOf}, 0, types.IsNumeric, function{2, 2, numberToCharOf}),
	"to_date":          {2, 2, parseTemplateOf(types.Date)},
	"to_timestamp":     {1, 3, toTimestampOf},
	"to_timestamptz":   {2, 2, toTimestampTZOf},
	"parse_time":       {2, 3, parseTimeOf},
	"format_time":      {1, 3, formatTimeOf},

	"nullif":   {2, 2, nullifOf},
	"greatest": {1, many, extremeOf(plan.OpGt)},
	"least":    {1, many, extremeOf(plan.OpLt)},
	"in":       {2, many, inOf},
	"between":  {3, 3, betweenOf},

	"num_nulls":        {1, many, countNullsOf(true)},
	"num_nonnulls":     {1, many, countNullsOf(false)},
	"is distinct from": {2, 2, distinctOf},
}

// functionHints suggests replacements for functions from other SQL dialects.
var functionHints = map[string]string{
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
	"minute":              "extract('minute', t)",
	"month":               "extract('month', t)",
	"now":                 "a column, because the result of a row must not depend on the clock",
	"nvl":                 "coalesce(a, b)",
	"strftime":            "format_time(t, '%Y-%m-%d')",
	"strptime":            "parse_time(s, '%Y-%m-%d')",
	"unix_timestamp":      "extract('epoch', t)",
	"year":                "extract('year', t)",

	"explode": unnestInstead,
	"unnest":  unnestInstead,

	"base64":    "to_base64(s)",
	"parse_url": "url_host(s), url_path(s), url_query(s) or url_parameter(s, name)",
	"sha2":      "encode(sha256(s), 'hex')",

	"avg":   aggregateInstead,
	"count": aggregateInstead,
	"first": aggregateInstead,
	"last":  aggregateInstead,
	"max":   aggregateInstead,
	"min":   aggregateInstead,
	"sum":   aggregateInstead,
}

const unnestInstead = "the operator's option unnest: {item: LIST}, or Unnest in Go"

const aggregateInstead = "an aggregate, because expressions see one row at a time"

// unprepared is a call that has expensive work to do once for its constant arguments, under the
// meter of the compilation. Without that, it is still correct.
type unprepared struct {
	node
	prepare func(*meter) error
}

// bindWithin binds and prepares a call.
func (f function) bindWithin(m *meter, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	n, t, err := f.bind(args, argTypes)
	if u, ok := n.(*unprepared); ok && err == nil && m != nil {
		return u.node, t, u.prepare(m)
	}
	return n, t, err
}

// call compiles a call of the function with the given name.
func call(m *meter, name string, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	f, ok := findFunction(name, argTypes)
	if other := functionHints[name]; !ok && other != "" {
		return nil, nil, fmt.Errorf("unknown function %q: use %s", name, other)
	}
	if !ok {
		names := slices.AppendSeq(slices.Collect(maps.Keys(functions)), maps.Keys(nestedFunctions))
		for _, family := range families {
			names = slices.AppendSeq(names, maps.Keys(family.functions))
		}
		slices.Sort(names)
		names = slices.Compact(names)
		return nil, nil, fmt.Errorf("unknown function %q%s; the functions are %s", name, base.DidYouMean(name, names),
			strings.Join(names, ", "))
	}
	if len(args) < f.min || len(args) > f.max {
		return nil, nil, fmt.Errorf("%s takes %s, not %d", name, f.arity(), len(args))
	}
	n, t, err := f.bindImplicitly(m, args, argTypes)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", name, err)
	}
	return withOperandCollation(n, t, argTypes)
}

// bindImplicitly binds a call. If the function does not take the arguments as they are, it tries their
// implicit casts. The meter may be nil, which leaves the call unprepared.
func (f function) bindImplicitly(m *meter, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args, argTypes = slices.Clone(args), slices.Clone(argTypes)
	attempt := func() (node, arrow.DataType, error) {
		return f.bindWithin(m, slices.Clone(args), slices.Clone(argTypes))
	}
	n, t, err := attempt()
	if err != nil && !errors.Is(err, types.ErrNoOrder) && asStrings(args, argTypes) {
		n, t, err = attempt()
	}
	if err != nil && numericLiterals(args, argTypes) {
		if n, t, err := attempt(); err == nil {
			return n, t, nil
		}
	}
	return n, t, err
}

// numericLiterals converts the string literals that spell integers in place, as in
// make_date('2024', 1, 1), and reports whether there are any.
func numericLiterals(args []node, argTypes []arrow.DataType) (found bool) {
	for i, a := range args {
		if n, t, err := adoptType(a, argTypes[i], types.Int64); err == nil && t != argTypes[i] {
			args[i], argTypes[i], found = fold(n, t), t, true
		}
	}
	return found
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
	aText   = kind{"a string", types.IsText}
	aNumber = kind{"a number", types.IsNumeric}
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
	f.holdOperands(o.args)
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
	vector.CombineBools(true, a, b, out)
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
