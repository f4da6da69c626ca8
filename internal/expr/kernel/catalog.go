package kernel

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// family is a table of functions, which overload those of later families if they apply to the arguments.
type family struct {
	applies   func(argTypes []arrow.DataType) bool // there is at least one; nil: always
	functions map[string]function
}

// catalog lists all built-in scalar and set-returning functions. init fills it, because some of them
// call others by name.
var catalog []family

func init() {
	anyIs := func(is func(arrow.DataType) bool) func([]arrow.DataType) bool {
		return func(argTypes []arrow.DataType) bool { return slices.ContainsFunc(argTypes, is) }
	}
	catalog = []family{
		{anyIs(isComposite), nestedFunctions},
		{takesNumeric, numericFunctions},
		{anyIs(types.IsRange), rangeFunctions},
		{anyIs(types.IsNetwork), networkFunctions},
		{hasOwnEquality, nondeterministicFunctions},
		{func(argTypes []arrow.DataType) bool { return types.IsPadded(argTypes[0]) }, paddedFunctions},
		{anyIs(isCaseless), caselessFunctions},
		{nil, functions},
		{nil, jsonTextFunctions},
		{nil, jsonPathFunctions},
		{nil, jsonRecordFunctions},
	}
}

// findOverload returns the function with the given name from the first family that applies.
func findOverload(name string, argTypes []arrow.DataType) (function, bool) {
	for _, family := range catalog {
		f, ok := family.functions[name]
		if ok && (family.applies == nil || (len(argTypes) > 0 && family.applies(argTypes))) {
			return f, true
		}
	}
	return function{}, false
}

// findFunction resolves a call.
func findFunction(name string, argTypes []arrow.DataType) (function, bool) {
	if f, ok := registered.Load(name); ok {
		return f.(function), true
	}
	switch name {
	case plan.Reinterpret:
		return takes(2, 2, reinterpretOf), true
	case plan.Digest:
		return takes(0, many, rowDigestOf), true
	case plan.Assert:
		f, ok := findBuiltIn("assert", argTypes)
		return f.partial(1), ok
	case plan.WindowEnds, plan.WindowLastEnd, plan.WindowStart:
		return takes(2, 2, windowBoundOf(name)), true
	case plan.External:
		return takes(3, 3, externalOf), true
	case plan.Fold:
		return takes(3, 3, foldOf), true
	case lookupFunction:
		return takes(2, 2, lookupOf), true
	}
	return findBuiltIn(name, argTypes)
}

func findBuiltIn(name string, argTypes []arrow.DataType) (function, bool) {
	f, ok := findOverload(name, argTypes)
	// A family that does not apply may still convert literals, or else report the types that it takes.
	for i := 0; !ok && i < len(catalog); i++ {
		f, ok = catalog[i].functions[name]
	}
	return f, ok
}

// TraitsOf returns the traits of a function for arguments of unknown types. They are zero if there is no
// such function.
func TraitsOf(name string) Traits {
	f, _ := findBuiltIn(name, nil)
	return f.Traits
}

// Functions returns the sorted names of the built-in functions and operators.
func Functions() (names []string) {
	for _, family := range catalog {
		names = slices.AppendSeq(names, maps.Keys(family.functions))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// UnknownFunctionError reports a call of a function that the catalog lacks.
type UnknownFunctionError struct {
	Name string
	Hint string // what to write instead, if another dialect has the function
}

func (e *UnknownFunctionError) Error() string {
	if e.Hint != "" {
		return fmt.Sprintf("unknown function %q: use %s", e.Name, e.Hint)
	}
	names := Functions()
	return fmt.Sprintf("unknown function %q%s; the functions are %s", e.Name, base.DidYouMean(e.Name, names),
		strings.Join(names, ", "))
}

// call compiles a call of the function with the given name.
func call(m *meter, name string, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	f, ok := findFunction(name, argTypes)
	if !ok {
		return nil, nil, &UnknownFunctionError{name, functionHints[name]}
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

// functionHints suggests replacements for functions from other SQL dialects.
var functionHints = map[string]string{
	"date_diff":           "t - u, which compares with intervals",
	"datediff":            "t - u, which compares with intervals",
	"epoch":               "extract('epoch', t)",
	"from_unixtime":       "to_timestamp(n)",
	"get_json_object":     "json_text(s, '$.a')",
	"if":                  "case when a then b else c end",
	"ifnull":              "coalesce(a, b)",
	"iif":                 "case when a then b else c end",
	"json_extract":        "json_text(s, '$.a')",
	"json_extract_string": "json_text(s, '$.a')",
	"json_value":          "json_text(s, '$.a')",
	"len":                 "length(s)",
	"now":                 "a column, because the result of a row must not depend on the clock",
	"nvl":                 "coalesce(a, b)",
	"strftime":            "format_time(t, '%Y-%m-%d')",
	"strptime":            "parse_time(s, '%Y-%m-%d')",
	"unix_timestamp":      "extract('epoch', t)",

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

const unnestInstead = "unnest(a) in SQL, or Unnest in Go"

const aggregateInstead = "an aggregate, because expressions see one row at a time"
