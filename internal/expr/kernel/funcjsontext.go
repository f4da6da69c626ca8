package kernel

import (
	"cmp"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsonb"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	"github.com/sabot-stream/sabot/internal/plan"
)

// jsonTextFunctions lists the functions of the type json, which keep the text of their arguments.
// Where they write JSON, they space it as PostgreSQL does.
var jsonTextFunctions = map[string]function{
	"to_json":       takes(1, 2, toJSONTextOf).inZone(zoneAfter(1)).reading(Copy),
	"row_to_json":   takes(1, 3, prettyJSONTextOf).inZone(zoneAfter(1, false)),
	"array_to_json": takes(1, 3, prettyJSONTextOf).inZone(zoneAfter(1, false)),
	"json_build_object": takes(0, many, jsonTextBuildOf("{}")).inZone(spellAsJSONText).
		spreading(buildFromArray("{}", types.JSONText)),
	"json_build_array": takes(0, many, jsonTextBuildOf("[]")).inZone(spellAsJSONText).
		spreading(buildFromArray("[]", types.JSONText)),
	"json_object":            takes(1, 2, objectOfStrings(types.JSONText)),
	"json_from_elements":     takes(1, 2, jsonTextFromElementsOf).inZone(zoneAfter(1)),
	"json_from_entries":      takes(1, 2, jsonTextFromEntriesOf).inZone(zoneAfter(1)),
	"json_extract_path":      withVariadicKeys(jsonTextPathOf(false)).scanning(1),
	"json_extract_path_text": withVariadicKeys(jsonTextPathOf(true)).scanning(1),
	"json_strip_nulls":       ofJSONText(types.JSONText, stripNullsOfText).reading(Copy),
	"json_typeof":            ofJSONText(types.String, jsonTypeName),
	"json_array_length":      ofJSONText(types.Int32, jsonArrayLength).partial(1),
	"json_array_elements": ofJSONText(childrenOf("array", types.JSONText, addJSONValue)).
		partial(1).set("value").reading(Copy),
	"json_array_elements_text": ofJSONText(childrenOf("array", types.String, addVerbatim)).
		partial(1).set("value").reading(Copy),
	"json_object_keys": ofJSONText(childrenOf("object", types.String, addMemberName)).
		partial(1).set("").scanning(1),
	"json_each":      ofJSONText(membersOf(types.JSONText, addJSONValue)).partial(1).set("").scanning(1),
	"json_each_text": ofJSONText(membersOf(types.String, addVerbatim)).partial(1).set("").scanning(1),
}

func spellAsJSONText(z zoning, e plan.Expr) plan.Expr { return spellAll(z, "to_json", e) }

// zoneAfter returns a rule that passes the zone after the required and the optional arguments,
// given the defaults of the latter.
func zoneAfter(required int, defaults ...any) zoneRule {
	return func(z zoning, e plan.Expr) plan.Expr {
		if len(e.Args) < required || len(e.Args) > required+len(defaults) {
			return e
		}
		for _, value := range defaults[len(e.Args)-required:] {
			e.Args = append(e.Args, plan.Lit(value))
		}
		e.Args = append(e.Args, plan.Lit(z.session))
		return e
	}
}

// trimmedDocument converts an operand to json without white space around its value.
func trimmedDocument(n node, t arrow.DataType) (node, error) {
	n, err := documentAs(n, t, types.JSONText)
	return bytesFunc(func(r *rowCall) error {
		r.dst = append(r.dst, jsontext.Trim(r.bytes(0))...)
		return nil
	}, n), err
}

// ofJSONText is like ofDocument for the type json.
func ofJSONText(t arrow.DataType, of func(doc node) node) function {
	return takes(1, 1, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		doc, err := trimmedDocument(args[0], argTypes[0])
		return of(doc), t, err
	})
}

func stripNullsOfText(doc node) node {
	return bytesFunc(func(r *rowCall) error {
		r.admitJSON(r.bytes(0))
		r.dst = jsonb.AppendStripped(r.dst, r.bytes(0))
		return nil
	}, doc)
}

func addVerbatim(r *rowCall, _, value []byte) { r.addText(value, jsonb.AppendVerbatim) }

// verbatimExtraction is like extraction for the type json.
func verbatimExtraction(asText bool) (jsonFormat, arrow.DataType) {
	if asText {
		return jsonb.AppendVerbatim, types.String
	}
	return nil, types.JSONText
}

// jsonTextChildOf compiles -> or ->> for the type json.
func jsonTextChildOf(asText bool) binder {
	return func(args []node, argTypes []arrow.DataType) (_ node, _ arrow.DataType, err error) {
		format, u := verbatimExtraction(asText)
		err = checkArgs(argTypes, aDocument, aJSONKey)
		at := func(path ...jsonb.Step) node {
			return newDocumentPart(args[0], args[0], jsonb.Verbatim, path, format)
		}
		switch c := args[1].(type) {
		case *constInt:
			return at(jsonb.Element(clampInt(c.v))), u, err
		case *constString:
			if !jsonb.IsPath(c.v) {
				return at(jsonb.Member(c.v)), u, err
			}
			if asText { // as for all other documents
				format = jsonb.AppendCompact
			}
			path, pathErr := jsonb.ParsePath(c.v)
			return at(path...), u, cmp.Or(err, pathErr)
		}
		byIndex := isInt(argTypes[1])
		return bytesFunc(func(r *rowCall) error {
			m := jsontext.Trim(r.bytes(0))
			if byIndex {
				return r.setJSON(jsonb.GetLast(m, jsonb.Element(r.int(1))), format)
			}
			return r.setJSON(jsonb.GetLast(m, jsonb.Member(r.str(1))), format)
		}, args...), u, err
	}
}

// jsonTextPathOf compiles #> or #>> for the type json.
func jsonTextPathOf(asText bool) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		format, u := verbatimExtraction(asText)
		doc, docErr := documentAs(args[0], argTypes[0], types.JSONText)
		keys, err := coerce(args[1], argTypes[1], stringList)
		if c, ok := keys.(*constEncoded); ok {
			if path, ok := pathSteps(nil, c.v); ok {
				return newDocumentPart(doc, doc, jsonb.Verbatim, path, format), u, cmp.Or(docErr, err)
			}
		}
		var path []jsonb.Step
		return bytesFunc(func(r *rowCall) error {
			var ok bool
			if path, ok = pathSteps(path[:0], r.str(1)); !ok {
				return errNull
			}
			return r.setJSON(jsonb.GetLast(jsontext.Trim(r.bytes(0)), path...), format)
		}, doc, keys), u, cmp.Or(docErr, err)
	}
}

// extracting defines an operator that has one form for json, and another for all other documents.
func extracting(general, ofText func(asText bool) binder, asText bool) function {
	return overloaded(takes(2, 2, general(asText)), 0, types.IsJSONText, takes(2, 2, ofText(asText)))
}

func toJSONTextOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	zone, err := zoneArgument(args, 1)
	return toJSONText(args[0], argTypes[0], zone, ","), types.JSONText, cmp.Or(err, checkTransparent(argTypes[0]))
}

// prettyJSONTextOf compiles row_to_json(x, pretty, zone), which may start a line for each field or
// element.
func prettyJSONTextOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	zone, err := zoneArgument(args, 2)
	err = cmp.Or(err, checkTransparent(argTypes[0]))
	n := toJSONText(args[0], argTypes[0], zone, ",")
	if len(args) == 1 || err != nil {
		return n, types.JSONText, err
	}
	pretty, err := bindParameters(args[1:2], argTypes[1:2], []parameter{boolParam})
	if err != nil {
		return nil, nil, err
	}
	n = &ifElse{pretty[0], toJSONText(args[0], argTypes[0], zone, ",\n "), n, types.Bytes}
	return &ifElse{&isNullNode{pretty[0]}, &allNull{}, n, types.Bytes}, types.JSONText, nil
}

// jsonTextBuildOf compiles json_build_object or json_build_array, given the brackets.
func jsonTextBuildOf(brackets string) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		object := brackets == "{}"
		if object && len(args)%2 != 0 {
			return nil, nil, sqlstate.InvalidParameter.Wrap(errOddArguments)
		}
		for k, t := range argTypes {
			args[k] = &coalesce{[]node{toJSONText(args[k], t, calendar.UTC, ","), &constString{"null"}}, types.Bytes}
		}
		return jsonTextFunc(func(r *rowCall) (err error) {
			r.dst = append(r.dst, brackets[0])
			for k := 0; k < len(args) && err == nil; k++ {
				isValue := object && k%2 == 1
				if k > 0 && !isValue {
					r.dst = append(r.dst, ", "...)
				}
				if object && !isValue {
					r.dst, err = appendSpacedName(r.dst, r.bytes(k))
				} else {
					r.dst = append(r.dst, r.bytes(k)...)
				}
			}
			r.dst = append(r.dst, brackets[1])
			return err
		}, args...), types.JSONText, checkTransparent(argTypes...)
	}
}

var errNullKey = sqlstate.InvalidParameter.Errorf("the key of a JSON object is null")

// appendSpacedName is like appendMemberName, with spaces around the colon.
func appendSpacedName(dst, m []byte) ([]byte, error) {
	m = jsontext.Trim(m)
	if m[0] == 'n' {
		return dst, errNullKey
	}
	dst, err := appendMemberName(dst, m)
	if err != nil {
		return dst, err
	}
	return append(dst[:len(dst)-1], " : "...), nil
}

// appendElementJSON appends an element or a field as to_json does.
func (r *rowCall) appendElementJSON(dst []byte, e types.Element, zone *calendar.Zone) []byte {
	if e.Null {
		return append(dst, "null"...)
	}
	if r.limit != nil {
		r.reserve(len(dst) + fieldNameBytes(e.Type, e.Bytes))
	}
	return text.AppendPostgresJSON(dst, e.Type, e.Value, zone, ",")
}

// jsonTextFromElementsOf compiles json_from_elements(a, zone), which is the result of json_agg.
func jsonTextFromElementsOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	zone, err := zoneArgument(args, 1)
	t := argTypes[0]
	return jsonTextFunc(func(r *rowCall) error {
		r.dst = append(r.dst, '[')
		for e := range types.Elements(t, r.str(0)) {
			if e.Index > 0 {
				r.dst = append(r.dst, ", "...)
			}
			if e.Index > 0 && !e.Null && types.IsNested(e.Type) {
				r.dst = append(r.dst, "\n "...)
			}
			r.dst = r.appendElementJSON(r.dst, e, zone)
		}
		r.dst = append(r.dst, ']')
		return nil
	}, args[0]), types.JSONText, cmp.Or(err, checkArgs(argTypes[:1], aList), checkTransparent(t))
}

var aListOfPairs = kind{"an array of pairs such as row(key, value)", func(t arrow.DataType) bool {
	return isStruct(elementType(t)) && len(types.Children(elementType(t))) == 2
}}

// jsonTextFromEntriesOf compiles json_from_entries(a, zone), which is the result of
// json_object_agg.
func jsonTextFromEntriesOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	zone, err := zoneArgument(args, 1)
	t := argTypes[0]
	return jsonTextFunc(func(r *rowCall) (err error) {
		r.dst = append(r.dst, "{ "...)
		for entry := range types.Elements(t, r.str(0)) {
			if entry.Null {
				return errNullKey
			}
			if entry.Index > 0 {
				r.dst = append(r.dst, ", "...)
			}
			for e := range types.Elements(entry.Type, entry.Bytes) {
				if e.Index == 1 {
					r.dst = r.appendElementJSON(r.dst, e, zone)
				} else if r.dst, err = appendSpacedName(r.dst, r.appendElementJSON(nil, e, zone)); err != nil {
					return err
				}
			}
		}
		r.dst = append(r.dst, " }"...)
		return nil
	}, args[0]), types.JSONText, cmp.Or(err, checkArgs(argTypes[:1], aListOfPairs), checkTransparent(t))
}

// objectOfStrings compiles json_object or jsonb_object, given the result type. The arguments are
// keys and values that alternate, an array of pairs, or an array of keys and an array of values.
func objectOfStrings(u arrow.DataType) binder {
	return func(args []node, argTypes []arrow.DataType) (_ node, _ arrow.DataType, err error) {
		t := arrow.DataType(stringList)
		literal, _ := args[0].(*constString)
		spellsPairs := literal != nil && strings.HasPrefix(strings.Join(strings.Fields(literal.v), ""), "{{")
		if len(args) == 1 && (spellsPairs || isList(elementType(argTypes[0]))) {
			t = types.ListOf(stringList)
		}
		for k := range args {
			if args[k], err = coerce(args[k], argTypes[k], t); err != nil {
				return nil, nil, err
			}
		}
		n, err := convert(bytesFunc(func(r *rowCall) error {
			pairs, ok := r.alternatingStrings(t)
			if !ok {
				return sqlstate.ArraySubscript.Errorf("each key of a JSON object needs exactly one value")
			}
			// Only a null key can fail, for which PostgreSQL has another code here.
			return sqlstate.NullNotAllowed.Wrap(r.setContainer("{}", stringList, strings.Join(pairs, "")))
		}, args...), types.JSONText, u)
		return n, u, err
	}
}

// alternatingStrings returns the keys and values in the arguments of json_object, which have type
// t. It reports whether they form pairs.
func (r *rowCall) alternatingStrings(t arrow.DataType) (pairs []string, ok bool) {
	first := r.splitElements(nil, r.str(0))
	switch {
	case len(r.args) == 2:
		values := r.splitElements(nil, r.str(1))
		for i := range min(len(first), len(values)) {
			pairs = append(pairs, first[i], values[i])
		}
		return pairs, len(first) == len(values)
	case isList(elementType(t)):
		for e := range types.Elements(t, r.str(0)) {
			pairs = r.splitElements(pairs, e.Bytes)
			if len(pairs) != 2*(e.Index+1) {
				return nil, false
			}
		}
		return pairs, true
	}
	return first, len(first)%2 == 0
}

// buildFromArray compiles json_build_object(VARIADIC a) or json_build_array(VARIADIC a), given the
// brackets and the result type. The elements of all dimensions are the arguments.
func buildFromArray(brackets string, u arrow.DataType) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		n, err := convert(jsonTextFunc(func(r *rowCall) error {
			t, list := argTypes[0], r.str(0)
			for ; isList(elementType(t)); t = elementType(t) {
				var inner []byte
				for e := range types.Elements(t, list) {
					inner = append(inner, e.Bytes...)
				}
				list = text.UnsafeString(inner)
			}
			return r.setContainer(brackets, t, list)
		}, args[0]), types.JSONText, u)
		return n, u, cmp.Or(checkArgs(argTypes, aList), checkTransparent(argTypes...), err)
	}
}

// setContainer sets the result to an array with the elements of a list of type t, or to an object
// of which they are the keys and values.
func (r *rowCall) setContainer(brackets string, t arrow.DataType, list string) (err error) {
	r.dst = append(r.dst, brackets[0])
	needsValue := false
	for e := range types.Elements(t, list) {
		if e.Index > 0 && !needsValue {
			r.dst = append(r.dst, ", "...)
		}
		needsValue = brackets == "{}" && !needsValue
		if !needsValue {
			r.dst = r.appendElementJSON(r.dst, e, calendar.UTC)
		} else if r.dst, err = appendSpacedName(r.dst, r.appendElementJSON(nil, e, calendar.UTC)); err != nil {
			return err
		}
	}
	if needsValue {
		return sqlstate.InvalidParameter.Wrap(errOddArguments)
	}
	r.dst = append(r.dst, brackets[1])
	return nil
}
