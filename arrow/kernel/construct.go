package kernel

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// checkDepth passes on a constructor whose type is not too deeply nested.
func checkDepth(n node, t arrow.DataType) (node, arrow.DataType, error) {
	if types.Depth(t) > types.MaxDepth {
		return nil, nil, fmt.Errorf("the value has more than %d levels: use json", types.MaxDepth)
	}
	return n, t, nil
}

// arrayOf compiles ARRAY[a, ...].
func arrayOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	constant := !slices.ContainsFunc(args, func(n node) bool { return !isLiteral(n) })
	element, err := unifyValues(args, argTypes)
	if err != nil {
		return nil, nil, err
	}
	t := types.ListOf(element)
	n := collect(t, args...)
	if constant {
		n, _ = precompute(n, t) // an error recurs at run time
	}
	return checkDepth(n, t)
}

// collect builds a list or map of type t from its elements, or from alternating keys and values.
func collect(t arrow.DataType, args ...node) node {
	children, keyed := types.Children(t), isMap(t)
	for k := range args {
		args[k] = verbatim(args[k], children[k%len(children)])
	}
	return &rowwise{args, 0, types.Bytes, func(r *rowCall) error {
		for k := range args {
			switch child := children[k%len(children)]; {
			case !r.null(k):
				r.dst = types.AppendElement(r.dst, child, r.value(k, child))
			case keyed && k%2 == 0:
				return errors.New("a map key is null")
			default:
				r.dst = types.AppendNullElement(r.dst)
			}
		}
		if keyed {
			r.dst = types.SortMap(r.dst, 0)
		}
		return nil
	}}
}

var errOddArguments = errors.New("the arguments must be pairs of a key and a value")

// alternate returns every second element of s, starting at first.
func alternate[T any](s []T, first int) (out []T) {
	for i := first; i < len(s); i += 2 {
		out = append(out, s[i])
	}
	return out
}

// mapOf compiles map(k, v, ...). The last of equal keys wins.
func mapOf(args []node, argTypes []arrow.DataType) (_ node, _ arrow.DataType, err error) {
	if len(args)%2 != 0 {
		return nil, nil, errOddArguments
	}
	var children [2]arrow.DataType
	for k := range children {
		part := alternate(args, k)
		if children[k], err = unifyValues(part, alternate(argTypes, k)); err != nil {
			return nil, nil, err
		}
		for i, n := range part {
			args[2*i+k] = n
		}
	}
	if isComposite(children[0]) {
		return nil, nil, fmt.Errorf("a key cannot have type %s: write map('a', 1, 'b', 2)", types.Name(children[0]))
	}
	t := types.MapOf(children[0], children[1])
	return checkDepth(collect(t, args...), t)
}

// namedStructOf compiles named_struct('a', x, ...).
func namedStructOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if len(args)%2 != 0 {
		return nil, nil, errOddArguments
	}
	var fields []arrow.Field
	for i := 0; i < len(args); i += 2 {
		name, ok := args[i].(*constString)
		if !ok {
			return nil, nil, errors.New("the name of a field must be a string literal")
		}
		if slices.ContainsFunc(fields, func(f arrow.Field) bool { return f.Name == name.v }) {
			return nil, nil, fmt.Errorf("the field %q is given twice", name.v)
		}
		fields = append(fields, arrow.Field{Name: name.v, Type: argTypes[i+1]})
	}
	return checkDepth(newStruct(fields, alternate(args, 1)))
}

// rowOf compiles ROW(a, ...).
func rowOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	fields := make([]arrow.Field, len(args))
	for i, t := range argTypes {
		fields[i] = arrow.Field{Name: anonymousField(i), Type: t}
	}
	return checkDepth(newStruct(fields, args))
}

// newStruct builds a struct that shares the memory of its fields.
func newStruct(fields []arrow.Field, values []node) (*columnar, arrow.DataType) {
	t := types.StructOf(fields...)
	return &columnar{array: func(f *frame) arrow.Array {
		children := make([]arrow.Array, len(values))
		for i, n := range values {
			children[i] = f.array(n, fields[i].Type)
		}
		return vector.Nest(t, f.n, nil, nil, children)
	}}, t
}

// mapEntriesOf compiles map_entries, which lists the entries of a map in the order of their keys.
func mapEntriesOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if !isMap(argTypes[0]) {
		return args[0], arrow.Null, checkArgs(argTypes, aMap)
	}
	t := types.ListOf(vector.ElementType(argTypes[0]))
	return checkDepth(&columnar{array: func(f *frame) arrow.Array {
		c := f.array(args[0], argTypes[0])
		defer c.Release()
		offsets, entries := vector.Elements(c)
		return vector.Nest(t, f.n, vector.Nulls(c), offsets, []arrow.Array{entries})
	}}, t)
}

// mapChildOf compiles map_keys for child 0, and map_values for child 1.
func mapChildOf(child int) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		if !isMap(argTypes[0]) {
			return args[0], arrow.Null, checkArgs(argTypes, aMap)
		}
		return editList(func(_ *rowCall, elements []string) []string { return alternate(elements, child) }, args...),
			types.ListOf(types.Children(argTypes[0])[child]), nil
	}
}

// maxSeries limits the length of a series, because the series of all rows of a batch are in memory
// at once.
const maxSeries = 10_000

var errLongSeries = fmt.Errorf("the series has more than %d elements: use a larger step, or unnest two series",
	maxSeries)

// seriesOf compiles generate_series(first, last, step) to a list.
func seriesOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if len(args) == 2 {
		args = append(args, &constInt{1})
	}
	return series(args, func(r *rowCall, x int64) (int64, bool) {
		step := r.args[2].Ints[r.i]
		return x + step, x+step > x == (step > 0)
	}), types.ListOf(types.Int64), checkArgs(argTypes, anInt)
}

// series lists the values from args[0] to args[1]. next returns the successor of x, or false if
// that overflows.
func series(args []node, next func(r *rowCall, x int64) (int64, bool)) node {
	return bytesFunc(func(r *rowCall) error {
		x, last := r.args[0].Ints[r.i], r.args[1].Ints[r.i]
		direction, _ := next(r, 0)
		if direction == 0 {
			return errors.New("the step of a series is zero")
		}
		for n, ok := 0, true; ok && (x == last || x < last == (direction > 0)); x, ok = next(r, x) {
			if n++; n > maxSeries {
				r.dst = r.dst[:0]
				return errLongSeries
			}
			r.dst = types.AppendElement(r.dst, types.Int64, types.Value{Int: x})
		}
		return nil
	}, args...)
}
