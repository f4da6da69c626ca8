package kernel

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/plan"
)

// unifyLists casts args in place to a common list type.
func unifyLists(args []node, argTypes []arrow.DataType) (arrow.DataType, error) {
	all := append(slices.Clone(args), &allNull{}) // makes literals and nulls lists, even on their own
	t, err := unifyValues(all, append(slices.Clone(argTypes), types.ListOf(arrow.Null)))
	copy(args, all)
	if err != nil || !isList(t) {
		return nil, cmp.Or(checkArgs(argTypes, kind{aList.name, func(t arrow.DataType) bool {
			return isList(t) || types.IsString(t)
		}}), err)
	}
	return t, nil
}

// withElement adapts a function of two lists of the same type, so that it takes a list and an
// element. The element is the argument with the given index, and is passed as a list of one.
func withElement(element int, bind binder) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		list := 1 - element
		if _, literal := args[list].(*constString); !literal && !isList(argTypes[list]) && !isNull(argTypes[list]) {
			return nil, nil, fmt.Errorf("argument %d has type %s, but must be %s",
				list+1, types.Name(argTypes[list]), aList.name)
		}
		pair := []node{&column{}, args[element]}
		common, err := unifyValues(pair, []arrow.DataType{elementType(argTypes[list]), argTypes[element]})
		if err != nil {
			return nil, nil, err
		}
		if isNull(common) && types.IsString(argTypes[list]) {
			common = types.String
		}
		if _, literal := args[list].(*constString); literal {
			if pair[1], err = convert(pair[1], common, LiteralType(common)); err != nil {
				return nil, nil, err
			}
			common = LiteralType(common)
		}
		t := types.ListOf(common)
		if args[list], err = coerce(args[list], argTypes[list], t); err != nil {
			return nil, nil, err
		}
		args[element], argTypes[0], argTypes[1] = collect(t, pair[1]), t, t
		return bind(args, argTypes)
	}
}

// editList returns a function that selects or reorders the encoded elements of args[0]. edit may
// modify elements.
func editList(edit func(r *rowCall, elements []string) []string, args ...node) node {
	var elements []string
	return bytesFunc(func(r *rowCall) error {
		elements = r.splitElements(elements[:0], r.str(0))
		for _, e := range edit(r, elements) {
			r.reserve(len(r.dst) + len(e)) // array_replace may repeat a long element
			r.dst = append(r.dst, e...)
		}
		return nil
	}, args...)
}

// sliceOf compiles a[from:to], whose one-based bounds are inclusive and clipped to the list.
func sliceOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	roundIndices(args, argTypes)
	return editList(func(r *rowCall, elements []string) []string {
		to := max(0, min(r.int(2), len(elements)))
		return elements[max(0, min(r.int(1)-1, to)):to]
	}, args...), argTypes[0], checkArgs(argTypes, aList, anInt)
}

// arrayCatOf concatenates two lists. A null list counts as empty, unless both are null.
func arrayCatOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	t, err := unifyLists(args, argTypes)
	return &rowwise{args, 0, types.Bytes, func(r *rowCall) error {
		err := errNull
		for k := range args {
			if !r.null(k) {
				r.dst, err = append(r.dst, r.str(k)...), nil
			}
		}
		return err
	}}, t, err
}

func arrayRemoveOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	key := keyFunc(argTypes[0])
	return editList(func(r *rowCall, elements []string) []string {
		unwanted := key(r.str(1))
		return slices.DeleteFunc(elements, func(e string) bool { return key(e) == unwanted })
	}, args...), argTypes[0], nil
}

// arrayReplaceOf compiles array_replace(a, old, new), which also replaces nulls.
func arrayReplaceOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	pair := []node{&column{}, args[1], args[2]}
	element, err := unifyValues(pair, []arrow.DataType{elementType(argTypes[0]), argTypes[1], argTypes[2]})
	if err != nil {
		return nil, nil, err
	}
	t := types.ListOf(element)
	list, err := coerce(args[0], argTypes[0], t)
	key := keyFunc(t)
	return editList(func(r *rowCall, elements []string) []string {
		for j, e := range elements {
			if key(e) == key(r.str(1)) {
				elements[j] = r.str(2)
			}
		}
		return elements
	}, list, collect(t, pair[1]), collect(t, pair[2])), t, err
}

// arrayDistinctOf keeps the first of equal elements, including one null.
func arrayDistinctOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	key := keyFunc(argTypes[0])
	return editList(func(_ *rowCall, elements []string) []string {
		seen := map[string]bool{}
		return slices.DeleteFunc(elements, func(e string) (duplicate bool) {
			k := key(e)
			duplicate, seen[k] = seen[k], true
			return duplicate
		})
	}, args...), argTypes[0], checkArgs(argTypes, aList)
}

// arraySortOf compiles array_sort(a, descending). Null is the greatest element.
func arraySortOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	compare := types.Comparator(argTypes[0])
	return editList(func(r *rowCall, elements []string) []string {
		r.sortElements(elements, compare)
		if len(args) == 2 && r.args[1].Bools[r.i] {
			slices.Reverse(elements)
		}
		return elements
	}, args...), argTypes[0], cmp.Or(checkArgs(argTypes, aList, aFlag), types.CheckOrderable(argTypes[0]))
}

// arrayExtremeOf compiles array_min or array_max, which ignore nulls.
func arrayExtremeOf(choose func([]string, func(a, b string) int) string) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		compare := types.Comparator(argTypes[0])
		best := editList(func(_ *rowCall, elements []string) []string {
			elements = slices.DeleteFunc(elements, func(e string) bool { return e == nullElement })
			if len(elements) == 0 {
				return nil
			}
			return append(elements[:0], choose(elements, compare))
		}, args...)
		t := elementType(argTypes[0])
		return listElement(best, types.ListOf(t), &constInt{1}), t,
			cmp.Or(checkArgs(argTypes, aList), types.CheckOrderable(t))
	}
}

// arraySumOf adds the non-null elements. Integers are added as decimals, so that only the final sum
// can overflow.
func arraySumOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	element := elementType(argTypes[0])
	isArray := isNull(argTypes[0]) || isList(argTypes[0])
	ofNumbers := isNull(element) || types.IsNumeric(element)
	if !isArray || !ofNumbers {
		return nil, nil, fmt.Errorf("the argument has type %s, but must be an array of numbers",
			types.Name(argTypes[0]))
	}
	// A list has fewer than 10^10 elements.
	t := decimalWith(wholeDigits(element)+10, types.Scale(element))
	switch {
	case isFloat(element):
		t = types.Float64
	case t == nil || types.IsBigNumeric(element):
		list, err := convert(args[0], argTypes[0], types.ListOf(types.Numeric))
		return sumNumerics(list), types.BoundedNumeric(types.MaxScale(element)), err
	}
	list, err := convert(args[0], argTypes[0], types.ListOf(t))
	sum := node(nodeFunc(func(f *frame) *result { return sumLists(f, f.unpack(list, types.ListOf(t))) }))
	if err != nil || !types.IsInteger(element) {
		return sum, t, err
	}
	sum, err = convert(sum, t, types.Int64)
	return sum, types.Int64, err
}

// sumLists adds up lists of floats or decimals, and consumes u.
func sumLists(f *frame, u unpacked) *result {
	defer vector.Release(u.children)
	v := vector.Of(u.children[0])
	out := f.newResult(v.Layout, slices.Repeat([]bool{true}, f.n))
	for i := range f.n {
		for j, to := u.span(i); j < to; j++ {
			if v.IsNull(j) {
				continue
			}
			out.Nulls[i] = false
			if v.Layout == types.Float {
				out.Floats[i] += v.Floats[j]
			} else if sum, ok := decimal.Add(out.Decimals[i], v.Decimals[j]); ok {
				out.Decimals[i] = sum
			} else {
				f.fail(i, errDecimalOverflow)
			}
		}
	}
	return out
}

// arrayPositionOf compiles array_position(a, x, start), which also finds null.
func arrayPositionOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args = append(args, &constInt{1})
	args[0], args[1] = keysOf(args[0], argTypes[0]), keysOf(args[1], argTypes[0])
	var elements []string
	return &rowwise{args[:3], 3, types.Int, func(r *rowCall) error {
		elements = r.splitElements(elements[:0], r.str(0))
		for j := max(1, r.int(2)); j <= len(elements); j++ {
			if elements[j-1] == r.str(1) {
				r.out.Ints[r.i] = int64(j)
				return nil
			}
		}
		return errNull
	}}, types.Int32, checkArgs(argTypes, aList, aList, anInt)
}

func arrayPositionsOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	return bytesFunc(func(r *rowCall) error {
		for j, e := range r.splitElements(nil, r.str(0)) {
			if e == r.str(1) {
				r.dst = types.AppendElement(r.dst, types.Int32, types.Value{Int: int64(j + 1)})
			}
		}
		return nil
	}, keysOf(args[0], argTypes[0]), keysOf(args[1], argTypes[0])), types.ListOf(types.Int32), nil
}

// arrayContainsOf is like x = ANY(a), but ignores null elements.
func arrayContainsOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	element := bytesFunc(func(r *rowCall) error {
		r.dst = append(r.dst, r.str(0)...)
		if r.str(0) == nullElement {
			return errNull
		}
		return nil
	}, args[1])
	return overlapOf(true)([]node{args[0], element}, argTypes)
}

// overlapOf tests whether the first list contains all elements of the second, or else any of them.
// No list contains null.
func overlapOf(all bool) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		t, err := unifyLists(args, argTypes)
		if err != nil {
			return nil, nil, err
		}
		var have, want []string
		return boolFunc(func(r *rowCall) bool {
			have, want = r.splitElements(have[:0], r.str(0)), r.splitElements(want[:0], r.str(1))
			r.sortElements(have, strings.Compare)
			for _, e := range want {
				if _, found := slices.BinarySearch(have, e); (found && e != nullElement) != all {
					return !all
				}
			}
			return all
		}, keysOf(args[0], t), keysOf(args[1], t)), types.Boolean, nil
	}
}

// cardinalityOf counts the elements of a list or the entries of a map.
func cardinalityOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	n, t := args[0], argTypes[0]
	if isMap(t) {
		n = nodeFunc(n.eval) // encoding drops duplicate keys
	} else if !isList(t) {
		return n, types.Int32, checkArgs(argTypes, aList)
	}
	return nodeFunc(func(f *frame) *result {
		u := f.unpack(n, t)
		defer vector.Release(u.children)
		out := f.newResult(types.Int, u.nulls)
		for i := range out.Ints {
			out.Ints[i] = int64(u.offsets[i+1] - u.offsets[i])
		}
		return out
	}), types.Int32, nil
}

// arrayLengthOf compiles array_length(a, dimension), which is null for an empty list. Without a
// dimension, it is cardinality.
func arrayLengthOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	n, t, err := cardinalityOf(args[:1], argTypes[:1])
	if len(args) == 1 {
		return n, t, err
	}
	if c, ok := args[1].(*constInt); isList(elementType(argTypes[0])) && (!ok || c.v != 1) {
		return nil, nil, errors.New("arrays have one dimension: use array_length(a[1], 1) for an inner array")
	}
	return &rowwise{[]node{n, args[1]}, 2, types.Int, func(r *rowCall) error {
		r.out.Ints[r.i] = int64(r.int(0))
		if r.int(0) == 0 || r.int(1) != 1 {
			return errNull
		}
		return nil
	}}, t, checkArgs(argTypes, aList, anInt)
}

func arrayLowerOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	n, t, err := arrayLengthOf(args, argTypes)
	return rowByRow([]node{n}, types.Int64, func(arguments) (int64, error) { return 1, nil }), t, err
}

// arrayToStringOf compiles array_to_string(a, separator, null_string).
func arrayToStringOf(args []node, argTypes []arrow.DataType) (_ node, _ arrow.DataType, err error) {
	args[0], err = elementTexts(args[0], argTypes[0])
	return &rowwise{append(args, &allNull{})[:3], 2, types.Bytes, func(r *rowCall) error {
		separator := ""
		for e := range types.Elements(stringList, r.str(0)) {
			if e.Null && r.null(2) {
				continue
			} else if e.Null {
				e.Bytes = r.str(2)
			}
			r.dst, separator = append(append(r.dst, separator...), e.Bytes...), r.str(1)
		}
		return nil
	}}, types.String, cmp.Or(checkArgs(argTypes, aList, aString), err)
}

// stringFromElementsOf compiles the result of string_agg from a list of its values and the separator.
// Unlike array_to_string, it drops the padding of a char(n), and joins bytea values as bytes.
func stringFromElementsOf(args []node, argTypes []arrow.DataType) (_ node, _ arrow.DataType, err error) {
	if !isBinary(elementType(argTypes[0])) {
		asStrings(args, argTypes)
		return arrayToStringOf(args, argTypes)
	}
	if args[1], err = coerce(args[1], argTypes[1], types.Binary); err != nil {
		return nil, nil, err
	}
	return bytesFunc(func(r *rowCall) error {
		separator := ""
		for e := range types.Elements(argTypes[0], r.str(0)) {
			if !e.Null {
				r.dst, separator = append(append(r.dst, separator...), e.Bytes...), r.str(1)
			}
		}
		return nil
	}, args...), types.Binary, nil
}

// stringToArrayOf compiles string_to_array(s, separator, null_string). A null separator splits s
// into characters, and an empty one does not split it.
func stringToArrayOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	return &rowwise{append(args, &allNull{})[:3], 1, types.Bytes, func(r *rowCall) error {
		add := func(s string) bool {
			r.addString(s, !r.null(2) && s == r.str(2))
			return true
		}
		switch s := r.str(0); {
		case s == "":
		case r.null(1):
			strings.SplitSeq(s, "")(add)
		case r.str(1) == "":
			add(s)
		default:
			strings.SplitSeq(s, r.str(1))(add)
		}
		return nil
	}}, stringList, checkArgs(argTypes, aString)
}

// quantified compiles x op ALL(a), or else x op ANY(a), in three-valued logic.
func quantified(all bool, symbol string, args []node, argTypes []arrow.DataType) (_ node, err error) {
	list, t := args[1], argTypes[1]
	if _, literal := list.(*constString); literal || isNull(t) {
		t = LiteralType(types.ListOf(argTypes[0]))
		list, err = coerce(list, argTypes[1], t)
	} else if !isList(t) {
		err = fmt.Errorf("the argument has type %s, but must be %s", types.Name(t), aList.name)
	}
	test, testErr := newElementTest(predicateNamed(symbol), args[0], argTypes[0], elementType(t))
	scan := nodeFunc(func(f *frame) *result {
		u := f.unpack(list, t)
		defer vector.Release(u.children)
		v, out := test(f, u), f.newResult(types.Bool, make([]bool, f.n))
		copy(out.Nulls, u.nulls)
		fill(out.Bools, all)
		for i := range f.n {
			for j, to := u.span(i); j < to && out.Bools[i] == all; j++ {
				if v.IsNull(j) {
					out.Nulls[i] = true
				} else if v.Bools[j] != all {
					out.Bools[i], out.Nulls[i] = !all, false
				}
			}
		}
		return out
	})
	op := comparisonOperators[symbol]
	testsMembership := (op == plan.OpEq && !all) || (op == plan.OpNe && all)
	if testsMembership && isLiteral(args[1]) {
		return &membership{scan: scan, negated: all, x: args[0], array: list, typ: argTypes[0], arrayType: t},
			cmp.Or(err, testErr)
	}
	return scan, cmp.Or(err, testErr)
}
