package kernel

import (
	"errors"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// nestedFunctions lists the functions of structs, arrays, maps and JSON. Set-returning functions
// return a list.
var nestedFunctions = map[string]function{
	"field":        {2, 3, fieldOf},
	"subscript":    {2, 2, subscriptOf},
	"slice":        {3, 3, sliceOf},
	"array":        {0, many, arrayOf},
	"row":          {1, many, rowOf},
	"named_struct": {2, many, namedStructOf},
	"map":          {0, many, mapOf},

	"any":             {3, 3, quantifierOf(false)},
	"all":             {3, 3, quantifierOf(true)},
	"||":              {2, 2, concatCompositeOf},
	"@>":              {2, 2, withEquality(containmentOf(0))},
	"<@":              {2, 2, withEquality(containmentOf(1))},
	"&&":              {2, 2, withEquality(overlapOf(false))},
	"length":          {1, 1, cardinalityOf},
	"single_element":  {1, 1, singleElementOf},
	"cardinality":     {1, 1, cardinalityOf},
	"array_length":    {1, 2, arrayLengthOf},
	"array_upper":     {2, 2, arrayLengthOf},
	"array_lower":     {2, 2, arrayLowerOf},
	"array_positions": {2, 2, withEquality(withElement(1, arrayPositionsOf))},
	"array_replace":   {3, 3, withEquality(arrayReplaceOf)},
	"array_position":  {2, 3, withEquality(withElement(1, arrayPositionOf))},
	"array_contains":  {2, 2, withEquality(withElement(1, arrayContainsOf))},
	"contains":        {2, 2, withEquality(withElement(1, arrayContainsOf))},
	"array_append":    {2, 2, withElement(1, arrayCatOf)},
	"array_prepend":   {2, 2, withElement(0, arrayCatOf)},
	"array_cat":       {2, 2, arrayCatOf},
	"array_remove":    {2, 2, withEquality(withElement(1, arrayRemoveOf))},
	"array_distinct":  {1, 1, withEquality(arrayDistinctOf)},
	"array_sort":      {1, 2, arraySortOf},
	"array_min":       {1, 1, arrayExtremeOf(slices.MinFunc)},
	"array_max":       {1, 1, arrayExtremeOf(slices.MaxFunc)},
	"array_sum":       {1, 1, arraySumOf},
	"array_to_string": {2, 3, arrayToStringOf},
	"string_to_array": {2, 3, stringToArrayOf},
	"generate_series": {2, 4, seriesOf},
	"to_text":         {1, 2, toTextOf},
	"map_keys":        {1, 1, mapChildOf(0)},
	"map_values":      {1, 1, mapChildOf(1)},
	"map_entries":     {1, 1, mapEntriesOf},

	"->":                        {2, 2, jsonChildOf(false)},
	"->>":                       {2, 2, jsonChildOf(true)},
	"#>":                        {2, 2, jsonPathOf(false)},
	"#>>":                       {2, 2, jsonPathOf(true)},
	"#-":                        {2, 2, jsonSetOf},
	"?":                         {2, 2, jsonHasOf},
	"?|":                        {2, 2, jsonHasKeysOf(false)},
	"?&":                        {2, 2, jsonHasKeysOf(true)},
	"json_text":                 {2, 2, jsonTextOf},
	"to_jsonb":                  {1, 2, toJSONOf},
	"row_to_json":               {1, 1, toJSONOf},
	"array_to_json":             {1, 1, toJSONOf},
	"jsonb_pretty":              ofDocument(types.String, prettyJSON),
	"jsonb_build_object":        {0, many, jsonBuildOf("{}")},
	"jsonb_build_array":         {0, many, jsonBuildOf("[]")},
	"jsonb_extract_path":        {2, many, variadicKeys(jsonPathOf(false))},
	"jsonb_extract_path_text":   {2, many, variadicKeys(jsonPathOf(true))},
	"jsonb_set":                 {3, 4, jsonSetOf},
	"jsonb_insert":              {3, 4, jsonInsertOf},
	"jsonb_strip_nulls":         ofDocument(types.JSON, stripNulls),
	"jsonb_typeof":              ofDocument(types.String, jsonTypeName),
	"jsonb_array_length":        ofDocument(types.Int64, jsonArrayLength),
	"jsonb_array_elements":      jsonChildren("array", types.JSON, addJSONValue),
	"jsonb_array_elements_text": jsonChildren("array", types.String, addJSONText),
	"jsonb_object_keys":         jsonChildren("object", types.String, addMemberName),
	"jsonb_each":                jsonEach(types.JSON, addJSONValue),
	"jsonb_each_text":           jsonEach(types.String, addJSONText),
}

// findFunction resolves a name. If several tables have it, the types of the arguments decide. In
// names, json is an alias of jsonb.
func findFunction(name string, argTypes []arrow.DataType) (function, bool) {
	if f, ok := registered.Load(name); ok {
		return f.(function), true
	}
	if name == plan.Reinterpret {
		return function{2, 2, reinterpretOf}, true
	}
	f, scalar := findScalar(name, argTypes)
	if !scalar || slices.ContainsFunc(argTypes, isComposite) {
		for _, name := range []string{name, strings.Replace(name, "json", "jsonb", 1)} {
			if f, ok := nestedFunctions[name]; ok {
				return f, true
			}
		}
	}
	// If only a family has the name, it converts literals, and reports arguments of other types.
	for i := 0; !scalar && i < len(families); i++ {
		f, scalar = families[i].functions[name]
	}
	return f, scalar
}

// families lists the overloads for particular types, which take precedence over the general functions.
var families = []struct {
	applies   func(argTypes []arrow.DataType) bool // there is at least one
	functions map[string]function
}{
	{takesNumeric, numericFunctions},
	{func(argTypes []arrow.DataType) bool { return slices.ContainsFunc(argTypes, types.IsRange) }, rangeFunctions},
	{func(argTypes []arrow.DataType) bool { return slices.ContainsFunc(argTypes, types.IsNetwork) }, networkFunctions},
	{func(argTypes []arrow.DataType) bool { return types.IsPadded(argTypes[0]) }, paddedFunctions},
	{func(argTypes []arrow.DataType) bool { return types.Is(argTypes[0], types.CIText) }, caselessFunctions},
}

func findScalar(name string, argTypes []arrow.DataType) (function, bool) {
	for _, family := range families {
		if f, ok := family.functions[name]; ok && len(argTypes) > 0 && family.applies(argTypes) {
			return f, true
		}
	}
	f, ok := functions[name]
	return f, ok
}

// matching returns the binder of a pattern operator.
func matching(name string) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		f, _ := findScalar(name, argTypes)
		return f.bindImplicitly(nil, args, argTypes)
	}
}

// quantifierOf compiles all(op, x, a) or any(op, x, a), where op is the symbol of a predicate.
func quantifierOf(all bool) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		op, err := named(args[0], "operator", map[string]binder{
			"=": comparing(plan.OpEq), "!=": comparing(plan.OpNe), "<>": comparing(plan.OpNe),
			"<": comparing(plan.OpLt), "<=": comparing(plan.OpLe),
			">": comparing(plan.OpGt), ">=": comparing(plan.OpGe),
			"like": matching("like"), "ilike": matching("ilike"), "~": matching("~"), "~*": matching("~*"),
		})
		if err != nil {
			return nil, nil, err
		}
		n, err := quantified(all, op, args[1:], argTypes[1:])
		return n, types.Boolean, err
	}
}

func isArrayLiteral(n node) bool {
	c, ok := n.(*constString)
	return ok && strings.HasPrefix(strings.TrimSpace(c.v), "{")
}

// fixStringTypes keeps a constant such as 'a'::text from taking the type of the other operand of
// ||.
func fixStringTypes(e plan.Expr, args []node, argTypes []arrow.DataType) {
	for k, n := range args {
		if c, ok := n.(*constString); ok && e.Func == "||" && e.Args[k].Op != plan.OpLit &&
			slices.ContainsFunc(argTypes, isComposite) {
			args[k] = &typedConstant{c}
		}
	}
}

// containmentOf compiles @> or <@, given the index of the operand that contains the other. Two
// arrays are compared by their elements, and anything else as JSON.
func containmentOf(outer int) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		if outer == 1 {
			slices.Reverse(args)
			slices.Reverse(argTypes)
		}
		isArray := func(k int) bool { return isList(argTypes[k]) || isArrayLiteral(args[k]) }
		if slices.ContainsFunc(argTypes, isList) && isArray(0) && isArray(1) {
			return overlapOf(true)(args, argTypes)
		}
		return jsonContainsOf(args, argTypes)
	}
}

// concatCompositeOf compiles || with a composite operand. As in PostgreSQL, a string literal or
// null takes the type of the other operand. A literal that is not in braces is an array's element.
func concatCompositeOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	typeOf := func(k int) arrow.DataType {
		_, literal := args[k].(*constString)
		if other := argTypes[1-k]; isNull(argTypes[k]) || (literal && (!isList(other) || isArrayLiteral(args[k]))) {
			return other
		}
		return argTypes[k]
	}
	a, b := typeOf(0), typeOf(1)
	takesAsElement := func(list, other arrow.DataType) bool {
		if !isList(list) {
			return false
		}
		return !isList(other) || (isList(elementType(list)) && types.Depth(list) > types.Depth(other))
	}
	switch {
	case takesAsElement(a, b):
		return withElement(1, arrayCatOf)(args, argTypes)
	case takesAsElement(b, a):
		return withElement(0, arrayCatOf)(args, argTypes)
	case isList(a):
		return arrayCatOf(args, argTypes)
	case isMap(a) && isMap(b):
		t, err := unifyValues(args, argTypes)
		return bytesFunc(func(r *rowCall) error {
			r.dst = types.SortMap(append(append(r.dst, r.str(0)...), r.str(1)...), 0)
			return nil
		}, args...), t, err
	case isComposite(a) && isComposite(b):
		return jsonConcatOf(args, argTypes)
	}
	return functions["||"].bind(args, argTypes)
}

// reinterpretOf compiles plan.Reinterpret.
func reinterpretOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if types.LayoutOf(argTypes[0]) != types.Bytes || types.LayoutOf(argTypes[1]) != types.Bytes {
		return nil, nil, errors.New("both types must be stored as bytes")
	}
	return bytesFunc(func(r *rowCall) error {
		r.dst = append(r.dst, r.str(0)...)
		return nil
	}, args[0]), argTypes[1], nil
}

// singleElementOf compiles single_element(a), which is the value of a scalar subquery with the rows a.
func singleElementOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if err := checkArgs(argTypes, aList); err != nil || !isList(argTypes[0]) {
		return args[0], argTypes[0], err
	}
	count, _, err := cardinalityOf(args, argTypes)
	first := rowByRow([]node{count}, types.Int64, func(a arguments) (int64, error) {
		if a.int64(0) > 1 {
			return 0, sqlstate.CardinalityViolation.Errorf("a subquery that is used as a value has more than one row")
		}
		return 1, nil
	})
	return listElement(args[0], argTypes[0], first), elementType(argTypes[0]), err
}
