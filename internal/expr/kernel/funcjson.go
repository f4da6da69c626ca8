package kernel

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/jsonb"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
	"github.com/sabot-stream/sabot/internal/plan"
)

// document converts an operand of a JSON function to jsonb.
func document(n node, t arrow.DataType) (node, error) { return documentAs(n, t, types.JSON) }

// documentAs converts an operand of a JSON function to u, which is jsonb or json.
func documentAs(n node, t, u arrow.DataType) (node, error) {
	if !isNull(t) && !aDocument.has(t) {
		return nil, fmt.Errorf("an argument has type %s, but must be %s: use to_jsonb(x)",
			types.Name(t), aDocument.name)
	}
	return coerce(n, t, u)
}

// extraction returns the format and type of a value that is extracted from type t. Only jsonb has
// PostgreSQL's spaces, so that a string and the nested value that it spells give the same text.
func extraction(t arrow.DataType, asText bool) (jsonFormat, arrow.DataType) {
	switch {
	case !asText:
		return nil, types.JSON
	case types.IsJSON(t):
		return jsonb.AppendText, types.String
	}
	return jsonb.AppendCompact, types.String
}

// jsonTextOf compiles json_text, whose path is a member name or has the form $.a.b[0].
func jsonTextOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	c, ok := args[1].(*constString)
	if !ok {
		return nil, nil, errors.New("the path must be a string literal")
	}
	path, err := jsonb.ParsePath(c.v)
	return jsonAt(args[0], argTypes[0], path, jsonb.AppendCompact), types.String,
		cmp.Or(checkArgs(argTypes, aDocument), err)
}

// jsonChildOf compiles -> or ->>. The right operand is a name, an index or a literal $.path.
func jsonChildOf(asText bool) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		if err := checkArgs(argTypes, aDocument, aJSONKey); err != nil {
			return nil, nil, err
		}
		n, t := args[0], argTypes[0]
		format, u := extraction(t, asText)
		switch c := args[1].(type) {
		case *constInt:
			return jsonAt(n, t, []jsonb.Step{jsonb.Element(clampInt(c.v))}, format), u, nil
		case *constString:
			if asText && (jsonb.IsPath(c.v) || !types.IsJSON(t)) {
				return jsonTextOf(args, argTypes)
			}
			path, err := jsonb.ParsePath(c.v)
			if !jsonb.IsPath(c.v) {
				path[0] = jsonb.Member(c.v)
			}
			return jsonAt(n, t, path, format), u, err
		}
		byIndex := isInt(argTypes[1])
		n, err := document(n, t)
		return bytesFunc(func(r *rowCall) error {
			if byIndex {
				return r.setJSON(jsonb.Get(r.bytes(0), jsonb.Element(r.int(1))), format)
			}
			return r.setJSON(jsonb.Get(r.bytes(0), jsonb.Member(r.str(1))), format)
		}, n, args[1]), u, err
	}
}

// pathSteps appends the steps of an encoded string[] to dst, and reports whether none is null.
func pathSteps(dst []jsonb.Step, list string) ([]jsonb.Step, bool) {
	for e := range types.Elements(stringList, list) {
		if e.Null {
			return dst, false
		}
		dst = append(dst, jsonb.Key(e.Bytes))
	}
	return dst, true
}

// documentAndKeys converts the first two arguments to json and string[].
func documentAndKeys(args []node, argTypes []arrow.DataType) (doc, keys node, err error) {
	doc, docErr := document(args[0], argTypes[0])
	keys, err = coerce(args[1], argTypes[1], stringList)
	return doc, keys, cmp.Or(docErr, err)
}

// jsonPathOf compiles #> or #>>, whose path is a string[].
func jsonPathOf(asText bool) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		doc, keys, err := documentAndKeys(args, argTypes)
		if _, ok := args[0].(*constString); ok { // as in PostgreSQL, the literal is jsonb
			args[0], argTypes[0] = doc, types.JSON
		}
		format, u := extraction(argTypes[0], asText)
		if c, ok := keys.(*constEncoded); ok {
			if path, ok := pathSteps(nil, c.v); ok {
				return jsonAt(args[0], argTypes[0], path, format), u, err
			}
		}
		var path []jsonb.Step
		return bytesFunc(func(r *rowCall) error {
			var ok bool
			if path, ok = pathSteps(path[:0], r.str(1)); !ok {
				return errNull
			}
			return r.setJSON(jsonb.Get(r.bytes(0), path...), format)
		}, doc, keys), u, err
	}
}

// withVariadicKeys adapts a function of a document and a string[], so that it takes separate
// strings.
func withVariadicKeys(bind binder) function {
	return takes(2, many, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		keys, t, err := arrayOf(args[1:], argTypes[1:])
		if err = cmp.Or(checkArgs(argTypes, aDocument, aString), err); err != nil {
			return nil, nil, err
		}
		return bind([]node{args[0], keys}, []arrow.DataType{argTypes[0], t})
	}).spreading(bind)
}

// presentMembers drops the null members of doc if it was converted from a struct, which cannot
// distinguish a null field from one that the input lacked.
func presentMembers(doc node, t arrow.DataType) node {
	if isStruct(t) {
		return stripNulls(doc)
	}
	return doc
}

// jsonHasOf compiles the operator ?.
func jsonHasOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if t := argTypes[0]; isMap(t) && types.Children(t)[0].ID() == arrow.STRING {
		keys, _, _ := mapChildOf(0)([]node{args[0]}, argTypes)
		return withElement(1, arrayContainsOf)([]node{keys, args[1]}, []arrow.DataType{stringList, argTypes[1]})
	}
	if c, ok := args[1].(*constString); ok && isStruct(argTypes[0]) {
		member := jsonAt(args[0], argTypes[0], []jsonb.Step{jsonb.Member(c.v)}, jsonb.AppendCompact)
		present := &not{&isNullNode{member}}
		return &ifElse{nestedIsNull(args[0], argTypes[0]), &allNull{}, present, types.Bool}, types.Boolean, nil
	}
	doc, err := document(args[0], argTypes[0])
	has := func(r *rowCall) bool { return jsonb.Has(r.bytes(0), r.str(1)) }
	return boolFunc(has, presentMembers(doc, argTypes[0]), args[1]), types.Boolean,
		cmp.Or(err, checkArgs(argTypes, aDocument, aString))
}

// jsonHasKeysOf compiles ?& if all is set, and otherwise ?|. Both ignore null keys.
func jsonHasKeysOf(all bool) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		doc, keys, err := documentAndKeys(args, argTypes)
		return boolFunc(func(r *rowCall) bool {
			for e := range types.Elements(stringList, r.str(1)) {
				if !e.Null && jsonb.Has(r.bytes(0), e.Bytes) != all {
					return !all
				}
			}
			return all
		}, presentMembers(doc, argTypes[0]), keys), types.Boolean, err
	}
}

func jsonContainsOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	doc, docErr := document(args[0], argTypes[0])
	part, err := document(args[1], argTypes[1])
	return boolFunc(func(r *rowCall) bool {
		whole, wanted := r.bytes(0), r.bytes(1)
		r.admit("@>", len(whole), bytes.Count(wanted, []byte{','})+1)
		return jsonb.Contains(whole, wanted)
	}, keysOf(doc, types.JSON), keysOf(part, types.JSON)), types.Boolean, cmp.Or(docErr, err)
}

func jsonContainedOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	slices.Reverse(args)
	slices.Reverse(argTypes)
	return jsonContainsOf(args, argTypes)
}

func jsonConcatOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	a, aErr := document(args[0], argTypes[0])
	b, err := document(args[1], argTypes[1])
	return jsonFunc(func(dst []byte, r *rowCall) ([]byte, error) {
		return jsonb.AppendConcat(dst, r.bytes(0), r.bytes(1)), nil
	}, a, b), types.JSON, cmp.Or(aErr, err)
}

// expectJSON returns an error unless m has one of the given JSON types.
func expectJSON(m []byte, want ...string) error {
	if !slices.Contains(want, jsonb.TypeOf(m)) {
		return sqlstate.InvalidParameter.Errorf("%.40s is not a JSON %s: test the value with jsonb_typeof", m, strings.Join(want, " or "))
	}
	return nil
}

// jsonMinusOf compiles json - x, which deletes an index, a key or a list of keys.
func jsonMinusOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	doc, err := document(args[0], argTypes[0])
	t := argTypes[1]
	switch {
	case isInt(t):
		return jsonFunc(func(dst []byte, r *rowCall) ([]byte, error) {
			dst, err := jsonb.AppendSet(dst, r.bytes(0), []jsonb.Step{jsonb.Element(r.int(1))}, nil, false)
			return dst, cmp.Or(expectJSON(r.bytes(0), "array"), err)
		}, doc, args[1]), types.JSON, err
	case !isNull(t) && !types.IsString(t) && !arrow.TypeEqual(types.WithoutNulls(t), stringList):
		return nil, nil, operandTypeError(plan.OpSub, argTypes)
	}
	return jsonFunc(func(dst []byte, r *rowCall) ([]byte, error) {
		if err := expectJSON(r.bytes(0), "object", "array"); err != nil {
			return dst, err
		}
		if !isList(t) {
			return jsonb.AppendWithout(dst, r.bytes(0), map[string]bool{r.str(1): true}), nil
		}
		keys := map[string]bool{}
		for e := range types.Elements(t, r.str(1)) {
			if !e.Null {
				keys[e.Bytes] = true
				r.reserve(len(keys) * bytesPerIndexed)
			}
		}
		return jsonb.AppendWithout(dst, r.bytes(0), keys), nil
	}, doc, args[1]), types.JSON, err
}

var (
	setParameters = []Parameter{
		{"jsonb_in", nil}, {"path", nil}, {"replacement", nil}, {"create_if_missing", true},
		{"null_value_treatment", "use_json_null"},
	}
	insertParameters = []Parameter{{"jsonb_in", nil}, {"path", nil}, {"replacement", nil}, {"insert_after", false}}
)

// jsonSetOf compiles jsonb_set(j, path, value, create), or j #- path if there is no value.
func jsonSetOf(args []node, argTypes []arrow.DataType) (_ node, _ arrow.DataType, err error) {
	if args[0], args[1], err = documentAndKeys(args, argTypes); err == nil && len(args) > 2 {
		args[2], err = document(args[2], argTypes[2])
	}
	return jsonFunc(func(dst []byte, r *rowCall) ([]byte, error) {
		var value []byte
		if len(args) > 2 {
			value = r.bytes(2)
		}
		m, create := r.bytes(0), len(args) == 3 || (len(args) == 4 && r.args[3].Bools[r.i])
		path, ok := pathSteps(nil, r.str(1))
		switch {
		case jsonb.IsScalar(m):
			return dst, expectJSON(m, "object", "array")
		case !create && len(m) == len("[]"): // PostgreSQL does not check the path for an empty value
			return append(dst, m...), nil
		case !ok && jsonb.Get(m, path...) != nil:
			return dst, sqlstate.NullNotAllowed.Errorf("an element of the path is null")
		}
		dst, err := jsonb.AppendSet(dst, m, path, value, create && ok)
		return dst, sqlstate.InvalidText.Wrap(err) // an index is not an integer
	}, args...), types.JSON, cmp.Or(err, checkArgs(argTypes, aDocument, aDocument, aDocument, aFlag))
}

// jsonSetLaxOf compiles jsonb_set_lax(j, path, value, create, treatment). The treatment says what
// to do if the value is null.
func jsonSetLaxOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	doc, keys, docErr := documentAndKeys(args, argTypes)
	if err := cmp.Or(docErr, checkArgs(argTypes, aDocument, aDocument, aDocument, aFlag, aString)); err != nil {
		return nil, nil, err
	}
	value, err := document(args[2], argTypes[2])
	defaults := []node{&constBool{true}, &constString{"use_json_null"}}
	options := slices.Concat(args[3:], defaults[len(args)-3:])
	doc, keys, value = shared(doc, types.JSON), shared(keys, stringList), shared(value, types.JSON)
	create := shared(options[0], types.Boolean)

	// The action is null if the result is. PostgreSQL checks the treatment only if it applies.
	const set, remove, keep = 0, 1, 2
	action := &commonExpr{&rowwise{[]node{doc, keys, create, value, options[1]}, 3, types.Int, func(r *rowCall) error {
		switch {
		case r.null(4):
			return errUnknownTreatment
		case !r.null(3), r.str(4) == "use_json_null":
			r.out.Ints[r.i] = set
		case r.str(4) == "delete_key":
			r.out.Ints[r.i] = remove
		case r.str(4) == "return_target":
			r.out.Ints[r.i] = keep
		case r.str(4) == "raise_exception":
			return sqlstate.NullNotAllowed.Errorf("the new JSON value is null")
		default:
			return errUnknownTreatment
		}
		return nil
	}}}
	setTypes := []arrow.DataType{types.JSON, stringList, types.JSON, types.Boolean}
	orNull := &coalesce{[]node{value, &constEncoded{constString{"null"}}}, types.Bytes}
	updated, _, _ := jsonSetOf([]node{doc, keys, orNull, create}, setTypes) // the types are right
	removed, _, _ := jsonSetOf([]node{doc, keys}, setTypes[:2])
	var out node = &allNull{}
	for i, result := range []node{set: updated, remove: removed, keep: doc} {
		out = &ifElse{&intCompare{plan.OpEq, action, &constInt{int64(i)}}, result, out, types.Bytes}
	}
	return out, types.JSON, err
}

var errUnknownTreatment = sqlstate.InvalidParameter.Errorf(
	"the treatment of null must be use_json_null, delete_key, return_target or raise_exception")

// jsonInsertOf compiles jsonb_insert(j, path, value, after).
func jsonInsertOf(args []node, argTypes []arrow.DataType) (_ node, _ arrow.DataType, err error) {
	if args[0], args[1], err = documentAndKeys(args, argTypes); err == nil {
		args[2], err = document(args[2], argTypes[2])
	}
	return jsonFunc(func(dst []byte, r *rowCall) ([]byte, error) {
		path, ok := pathSteps(nil, r.str(1))
		if err := expectJSON(r.bytes(0), "object", "array"); err != nil || !ok {
			return dst, cmp.Or(err, sqlstate.NullNotAllowed.Errorf("an element of the path is null"))
		}
		return jsonb.AppendInsert(dst, r.bytes(0), path, r.bytes(2), len(args) == 4 && r.args[3].Bools[r.i])
	}, args...), types.JSON, cmp.Or(err, checkArgs(argTypes, aDocument, aDocument, aDocument, aFlag))
}

// ofDocument defines a function of one document with the result type t.
func ofDocument(t arrow.DataType, of func(doc node) node) function {
	return takes(1, 1, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		doc, err := document(args[0], argTypes[0])
		return of(doc), t, err
	})
}

func stripNulls(doc node) node {
	return bytesFunc(func(r *rowCall) error {
		r.dst = jsonb.AppendWithoutNulls(r.dst, r.bytes(0))
		return nil
	}, doc)
}

func prettyJSON(doc node) node {
	return bytesFunc(func(r *rowCall) error {
		const indentBytes = 4
		r.reserve(r.admitJSON(r.bytes(0)).Indents * indentBytes)
		r.dst = jsonb.AppendPretty(r.dst, r.bytes(0), "\n")
		return nil
	}, doc)
}

func jsonTypeName(doc node) node {
	return bytesFunc(func(r *rowCall) error {
		r.dst = append(r.dst, jsonb.TypeOf(r.bytes(0))...)
		return nil
	}, doc)
}

func jsonArrayLength(doc node) node {
	return &rowwise{[]node{doc}, 1, types.Int, func(r *rowCall) error {
		err := expectJSON(r.bytes(0), "array")
		if err == nil {
			r.out.Ints[r.i] = int64(jsonb.Len(r.bytes(0)))
		}
		return err
	}}
}

// childAdder appends an element to a list, given a child of a JSON object or array.
type childAdder func(r *rowCall, name, value []byte)

// childrenOf returns the result type and the body of a function that returns a list with one
// element for each child of a JSON object or array.
func childrenOf(container string, element arrow.DataType, add childAdder) (arrow.DataType, func(doc node) node) {
	return types.ListOf(element), func(doc node) node {
		return bytesFunc(func(r *rowCall) error {
			if err := expectJSON(r.bytes(0), container); err != nil {
				return err
			}
			for name, value := range jsontext.Children(r.bytes(0)) {
				add(r, name, value)
			}
			return nil
		}, doc)
	}
}

func addMemberName(r *rowCall, name, _ []byte) { r.addString(text.UnsafeString(name), false) }
func addJSONValue(r *rowCall, _, value []byte) { r.addString(text.UnsafeString(value), false) }

func addJSONText(r *rowCall, _, value []byte) { r.addText(value, jsonb.AppendText) }

// addText appends a JSON value to a list of strings, as ->> converts it.
func (r *rowCall) addText(value []byte, format jsonFormat) {
	s := rowCall{dst: make([]byte, 0, len(value))}
	null := s.setJSON(value, format) != nil
	r.addString(text.UnsafeString(s.dst), null)
}

// membersOf is like childrenOf for the keys and values of an object. The values have type t.
func membersOf(t arrow.DataType, addValue childAdder) (arrow.DataType, func(doc node) node) {
	entry := types.StructOf(arrow.Field{Name: "key", Type: types.String}, arrow.Field{Name: "value", Type: t})
	return childrenOf("object", entry, func(r *rowCall, name, value []byte) {
		fields := &rowCall{}
		addMemberName(fields, name, value)
		addValue(fields, name, value)
		r.dst = types.AppendElement(r.dst, entry, types.Value{Bytes: text.UnsafeString(fields.dst)})
	})
}
