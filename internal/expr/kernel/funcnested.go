package kernel

import (
	"errors"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// nestedFunctions lists the functions of structs, arrays, maps and JSON. Set-returning functions
// return a list.
var nestedFunctions = map[string]function{
	"field":        takes(2, 3, fieldOf).reading(Field),
	"subscript":    takes(2, 2, subscriptOf).reading(Field),
	"slice":        takes(3, 3, sliceOf).reading(Slice),
	"array":        takes(0, many, arrayOf).unifying(1),
	"row":          takes(1, many, rowOf),
	"named_struct": takes(2, many, namedStructOf),
	"map":          takes(0, many, mapOf),

	"variadic":             takes(2, many, variadicOf).scanning(2),
	"any":                  takes(3, 3, quantifierOf(false)).unifying(2).ordering(quantifiedOperands),
	"all":                  takes(3, 3, quantifierOf(true)).unifying(2).ordering(quantifiedOperands),
	"||":                   takes(2, 2, concatCompositeOf).unifying(1),
	"@>":                   takes(2, 2, withEquality(containmentOf(0))).unifying(1).scanning(2),
	"<@":                   takes(2, 2, withEquality(containmentOf(1))).unifying(1).scanning(2),
	"&&":                   takes(2, 2, withEquality(overlapOf(false))).unifying(1),
	"length":               takes(1, 1, cardinalityOf),
	"single_element":       takes(1, 1, singleElementOf).partial(1),
	"cardinality":          takes(1, 1, cardinalityOf).reading(Length),
	"array_length":         takes(1, 2, arrayLengthOf).reading(Length),
	"array_upper":          takes(2, 2, arrayLengthOf),
	"array_lower":          takes(2, 2, arrayLowerOf),
	"array_ndims":          ofDimension(types.Int32, countDimensions),
	"array_dims":           ofDimension(types.String, describeDimensions),
	"array_fill":           takes(2, 3, arrayFillOf).partial(2),
	"trim_array":           takes(2, 2, trimArrayOf).partial(1),
	"array_positions":      takes(2, 2, withEquality(withElement(1, arrayPositionsOf))).unifying(1),
	"array_replace":        takes(3, 3, withEquality(arrayReplaceOf)).unifying(1),
	"array_position":       takes(2, 3, withEquality(withElement(1, arrayPositionOf))).unifying(1),
	"array_contains":       takes(2, 2, withEquality(withElement(1, arrayContainsOf))).unifying(1),
	"contains":             takes(2, 2, withEquality(withElement(1, arrayContainsOf))).unifying(1),
	"array_append":         takes(2, 2, withElement(1, arrayCatOf)).unifying(1),
	"array_prepend":        takes(2, 2, withElement(0, arrayCatOf)).unifying(1),
	"array_cat":            takes(2, 2, arrayCatOf).unifying(1),
	"array_remove":         takes(2, 2, withEquality(withElement(1, arrayRemoveOf))).unifying(1),
	"array_distinct":       takes(1, 1, withEquality(arrayDistinctOf)),
	"array_sort":           takes(1, 2, arraySortOf).ordering(firstOperand),
	"array_min":            takes(1, 1, arrayExtremeOf(slices.MinFunc)).ordering(firstOperand),
	"array_max":            takes(1, 1, arrayExtremeOf(slices.MaxFunc)).ordering(firstOperand),
	"array_sum":            takes(1, 1, arraySumOf),
	"array_to_string":      takes(2, 3, arrayToStringOf).inZone(joinInZone),
	"string_from_elements": takes(2, 2, stringFromElementsOf).inZone(joinInZone),
	"string_to_array":      takes(2, 3, stringToArrayOf),
	"string_to_table":      takes(2, 3, stringToArrayOf).set(""),
	"generate_series":      takes(2, 4, seriesOf).set("").partial(3).inZone(seriesInZone),
	"to_text":              takes(1, 2, toTextOf),
	"timezone":             takes(2, 2, overElements(1, timezoneOf)),
	"to_timestamptz":       takes(2, 2, overElements(0, toTimestampTZOf)),
	"map_keys":             takes(1, 1, mapChildOf(0)),
	"map_values":           takes(1, 1, mapChildOf(1)),
	"map_entries":          takes(1, 1, mapEntriesOf),

	"generate_subscripts": takes(2, 3, subscriptsOf).set(""),

	"->":           extracting(jsonChildOf, jsonTextChildOf, false).reading(Member),
	"->>":          extracting(jsonChildOf, jsonTextChildOf, true).reading(MemberText),
	"#>":           extracting(jsonPathOf, jsonTextPathOf, false).reading(Path),
	"#>>":          extracting(jsonPathOf, jsonTextPathOf, true).reading(Path),
	"#-":           takes(2, 2, jsonSetOf).reading(Copy),
	"?":            takes(2, 2, jsonHasOf).reading(Presence),
	"?|":           takes(2, 2, jsonHasKeysOf(false)).reading(AnyPresence).scanning(1),
	"?&":           takes(2, 2, jsonHasKeysOf(true)).reading(AnyPresence).scanning(1),
	"json_text":    takes(2, 2, jsonTextOf).reading(MemberText),
	"to_jsonb":     takes(1, 2, toJSONOf).inZone(spellAsJSON).reading(Copy),
	"jsonb_pretty": ofDocument(types.String, prettyJSON),
	"jsonb_build_object": takes(0, many, jsonBuildOf("{}")).inZone(spellAsJSON).
		spreading(buildFromArray("{}", types.JSON)),
	"jsonb_build_array": takes(0, many, jsonBuildOf("[]")).inZone(spellAsJSON).
		spreading(buildFromArray("[]", types.JSON)),
	"jsonb_object":            takes(1, 2, objectOfStrings(types.JSON)),
	"jsonb_from_entries":      takes(1, 1, jsonFromEntriesOf).inZone(spellAsJSON),
	"jsonb_extract_path":      withVariadicKeys(jsonPathOf(false)).scanning(1),
	"jsonb_extract_path_text": withVariadicKeys(jsonPathOf(true)).scanning(1),
	"jsonb_set":               takes(3, 4, jsonSetOf).reading(Copy).naming(setParameters[:4]...),
	"jsonb_set_lax":           takes(3, 5, jsonSetLaxOf).reading(Copy).naming(setParameters...),
	"jsonb_concat":            takes(2, 2, jsonConcatOf).scanning(2),
	"jsonb_contains":          takes(2, 2, jsonContainsOf).scanning(2),
	"jsonb_contained":         takes(2, 2, jsonContainedOf).scanning(2),
	"jsonb_delete":            takes(2, 2, jsonMinusOf).reading(Copy),
	"jsonb_delete_path":       takes(2, 2, jsonSetOf).reading(Copy),
	"jsonb_exists":            takes(2, 2, jsonHasOf).reading(Presence),
	"jsonb_exists_any":        takes(2, 2, jsonHasKeysOf(false)).reading(AnyPresence).scanning(1),
	"jsonb_exists_all":        takes(2, 2, jsonHasKeysOf(true)).reading(AnyPresence).scanning(1),
	"jsonb_insert":            takes(3, 4, jsonInsertOf).naming(insertParameters...),
	"jsonb_strip_nulls":       ofDocument(types.JSON, stripNulls).reading(Copy),
	"jsonb_typeof":            ofDocument(types.String, jsonTypeName),
	"jsonb_array_length":      ofDocument(types.Int32, jsonArrayLength).partial(1),
	"jsonb_array_elements": ofDocument(childrenOf("array", types.JSON, addJSONValue)).
		partial(1).set("value").reading(Copy),
	"jsonb_array_elements_text": ofDocument(childrenOf("array", types.String, addJSONText)).
		partial(1).set("value").reading(Copy),
	"jsonb_object_keys": ofDocument(childrenOf("object", types.String, addMemberName)).
		partial(1).set("").scanning(1),
	"jsonb_each":      ofDocument(membersOf(types.JSON, addJSONValue)).partial(1).set("").scanning(1),
	"jsonb_each_text": ofDocument(membersOf(types.String, addJSONText)).partial(1).set("").scanning(1),
}

// quantifierOf compiles all(op, x, a) or any(op, x, a), where op is the symbol of a predicate.
func quantifierOf(all bool) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		symbol, ok := args[0].(*constString)
		if !ok {
			return nil, nil, errors.New("the operator must be a string literal")
		}
		n, err := quantified(all, strings.ToLower(symbol.v), args[1:], argTypes[1:])
		return n, types.Boolean, err
	}
}

var comparisonOperators = map[string]plan.ExprOp{
	"=": plan.OpEq, "!=": plan.OpNe, "<>": plan.OpNe, "<": plan.OpLt, "<=": plan.OpLe, ">": plan.OpGt, ">=": plan.OpGe,
}

// predicateNamed returns the binder of a binary operator, which fails unless the result is a bool.
func predicateNamed(symbol string) binder {
	if op, ok := comparisonOperators[symbol]; ok {
		return comparing(op)
	}
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		if f, ok := findBuiltIn(symbol, argTypes); ok && f.min <= 2 && f.max >= 2 {
			if n, t, err := f.bindImplicitly(nil, args, argTypes); err != nil || isBool(t) {
				return n, t, err
			}
		}
		return nil, nil, sqlstate.WrongObjectType.Errorf("the operator must return a boolean, which %s does not",
			symbol)
	}
}

func isArrayLiteral(n node) bool {
	c, ok := n.(*constString)
	return ok && strings.HasPrefix(strings.TrimSpace(c.v), "{")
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
