package kernel

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/expr/jsonb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// fieldOf compiles field(x, name), or field(x, name, true) for a name whose case may differ.
func fieldOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	name, ok := args[1].(*constString)
	if !ok {
		return nil, nil, errors.New("the name of a field must be a string literal")
	}
	switch t := argTypes[0]; {
	case isStruct(t):
		ignoreCase, _ := args[len(args)-1].(*constBool)
		i, err := types.FindField(t.(*arrow.StructType), name.v, ignoreCase != nil && ignoreCase.v)
		if err != nil {
			return nil, nil, err
		}
		return structField(args[0], t, i), types.Children(t)[i], nil
	case types.IsJSON(t):
		return jsonAt(args[0], t, []jsonb.Step{jsonb.Member(name.v)}, nil), types.JSON, nil
	case isMap(t), isNull(t):
		return subscriptOf(args[:2], argTypes[:2])
	case isList(t):
		return nil, nil, fmt.Errorf("an array has no field %q: choose an element, as in a[1].%[1]s, or unnest it",
			name.v)
	case types.IsString(t):
		return nil, nil, fmt.Errorf("a string has no field %q: if it holds JSON, use s ->> '%[1]s'", name.v)
	}
	return nil, nil, fmt.Errorf("%s has no field %q", types.Name(argTypes[0]), name.v)
}

// structField selects field i of a struct of type t, without copying its values.
func structField(n node, t arrow.DataType, i int) node {
	return &columnar{array: func(f *frame) arrow.Array {
		c := f.array(n, t)
		defer c.Release()
		return vector.Field(c, i)
	}}
}

// subscriptOf compiles x[i].
func subscriptOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	switch t := argTypes[0]; {
	case isNull(t):
		return args[0], t, nil
	case isStruct(t):
		return fieldOf(args, argTypes)
	case isList(t):
		roundIndices(args, argTypes)
		return listElement(args[0], t, args[1]), elementType(t), checkArgs(argTypes, aList, anInt)
	case isMap(t):
		n, err := mapValue(args[0], t, args[1], argTypes[1])
		return n, types.Children(t)[1], err
	case types.IsJSON(t): // unlike ->, a subscript converts between names and indices
		key, err := convert(args[1], argTypes[1], types.String)
		return bytesFunc(func(r *rowCall) error {
			return r.setJSON(jsonb.Get(r.bytes(0), jsonb.Key(r.str(1))), nil)
		}, toJSON(args[0], t), key), types.JSON, cmp.Or(checkArgs(argTypes, aDocument, aJSONKey), err)
	}
	return nil, nil, fmt.Errorf("%s is not an array, a map, a struct or json", types.Name(argTypes[0]))
}

// roundIndices casts the floats and decimals among subscripts to integers, in place.
func roundIndices(args []node, argTypes []arrow.DataType) {
	for k, t := range argTypes {
		if isFloat(t) || isFraction(t) {
			args[k], argTypes[k], _ = castOf(args[k], t, "int64") // numbers always convert
		}
	}
}

// listElement selects the element at a one-based index.
func listElement(n node, t arrow.DataType, index node) node {
	return &columnar{array: func(f *frame) arrow.Array {
		u, at := f.unpack(n, t), index.eval(f)
		defer vector.Release(u.children)
		return takeOrNull(u.children[0], f.n, func(i int) int {
			if from, to := u.span(i); !at.IsNull(i) && at.Ints[i] >= 1 && at.Ints[i] <= int64(to-from) {
				return from + int(at.Ints[i]) - 1
			}
			return -1
		})
	}}
}

// mapValue selects the value of a key. As in the encoding, the last of duplicate keys wins.
func mapValue(n node, t arrow.DataType, key node, keyType arrow.DataType) (node, error) {
	test, err := newElementTest(comparing(plan.OpEq), key, keyType, types.Children(t)[0])
	return &columnar{array: func(f *frame) arrow.Array {
		u := f.unpack(n, t)
		defer vector.Release(u.children)
		equal := test(f, u)
		return takeOrNull(u.children[1], f.n, func(i int) int {
			for from, j := u.span(i); j > from; j-- {
				if equal.Bools[j-1] && !equal.IsNull(j-1) {
					return j - 1
				}
			}
			return -1
		})
	}}, err
}

// takeOrNull returns a column whose row i is row index(i) of c, or null if that is negative.
func takeOrNull(c arrow.Array, n int, index func(i int) int) arrow.Array {
	rows, nulls := make([]int32, n), make([]bool, n)
	for i := range rows {
		j := index(i)
		rows[i], nulls[i] = int32(j), j < 0
	}
	// The offsets of a missing element must be empty. Repeating another element as a placeholder
	// would copy a large value once per row.
	if types.IsNested(c.DataType()) {
		return takeNested(c, rows, nulls)
	}
	v := &result{Vector: vector.Of(c)}
	v.str = v.String
	if v.Len == 0 {
		return batch.Nulls(c.DataType(), n)
	}
	for i, j := range rows {
		rows[i], nulls[i] = max(j, 0), j < 0 || v.IsNull(int(j))
	}
	v = v.at(rows)
	v.Nulls = nulls
	return newMeter(nil).toArray(v, c.DataType(), n)
}

// takeNested implements takeOrNull for a nested column.
func takeNested(c arrow.Array, rows []int32, nulls []bool) arrow.Array {
	u := unpacked{nulls: vector.Nulls(c)}
	u.offsets, u.children = vector.Children(c)
	defer vector.Release(u.children)
	offsets, inner := make([]int32, len(rows)+1), make([]int, 0, len(rows))
	for i, row := range rows {
		if nulls[i] = nulls[i] || c.IsNull(int(row)); !nulls[i] {
			for j, to := u.span(int(row)); j < to; j++ {
				inner = append(inner, j)
			}
		} else if u.offsets == nil {
			inner = append(inner, -1)
		}
		offsets[i+1] = int32(len(inner))
	}
	children := make([]arrow.Array, len(u.children))
	for k, child := range u.children {
		children[k] = takeOrNull(child, len(inner), func(j int) int { return inner[j] })
	}
	return vector.Nest(c.DataType(), len(rows), nulls, offsets, children)
}

// PathFields returns the member names in the right operand of ->> or json_text, without array
// indices: a and b for $.a[0].b. If ok is false, the path may depend on other members, because it
// is invalid or has a name that can also be an index.
func PathFields(path string) (names []string, ok bool) {
	steps, err := jsonb.ParsePath(path)
	for _, s := range steps {
		if !s.Arrays {
			names = append(names, s.Name)
		} else if !s.Bracketed {
			return nil, false
		}
	}
	return names, err == nil
}

// navigate follows a JSON path through nested types by columnar access. It returns the value at
// which it has stopped, and the steps that remain to be applied to that value's JSON form.
func navigate(n node, t arrow.DataType, path []jsonb.Step) (node, arrow.DataType, []jsonb.Step) {
	for ; len(path) > 0 && !types.IsJSON(t); path = path[1:] {
		switch s, children := path[0], types.Children(t); {
		case isStruct(t) && s.Objects && !s.Bracketed:
			i, ok := t.(*arrow.StructType).FieldIdx(s.Name)
			if !ok {
				return &allNull{}, types.JSON, nil
			}
			n, t = structField(n, t, i), children[i]
		case isList(t) && s.Arrays && s.Index >= 0:
			n, t = listElement(n, t, &constInt{int64(s.Index) + 1}), children[0]
		case isMap(t) && s.Objects && children[0].ID() == arrow.STRING:
			n, _ = mapValue(n, t, &constString{s.Name}, types.String) // strings always compare
			t = children[1]
		case !isStruct(t) && s.Arrays, isMap(t):
			return n, t, path
		default:
			return &allNull{}, types.JSON, nil
		}
	}
	return n, t, path
}

// jsonAt extracts the value at a constant path from json, a nested value or a string with JSON.
// The result is json if format is nil, and otherwise a string; see rowCall.setJSON.
func jsonAt(n node, t arrow.DataType, path []jsonb.Step, format jsonFormat) node {
	switch {
	case types.IsString(t) && format != nil:
		// Scanning the string in place is faster than canonicalizing it, and keeps its spelling.
		return newDocumentPart(n, n, jsonb.Unchecked, path, format)
	case types.IsString(t):
		return newDocumentPart(n, asJSON(n, t), jsonb.Canonical, path, format)
	}
	// A chain of -> on a nested value converts only its last part to JSON.
	converted, chained := uncached(n).(*jsonOfValue)
	if chained = chained && types.IsJSON(t); chained {
		n, t = converted.value, converted.typ
	}
	switch n, t, path = navigate(n, t, path); {
	case len(path) > 0 || types.IsJSON(t):
	case format == nil:
		return &jsonOfValue{toJSON(n, t), n, t}
	case !chained || t.ID() == arrow.STRING:
		return textForm(n, t)
	}
	doc := toJSON(n, t)
	return newDocumentPart(doc, doc, jsonb.Canonical, path, format)
}

// jsonOfValue is a conversion to json that remembers its operand.
type jsonOfValue struct {
	node
	value node
	typ   arrow.DataType
}
