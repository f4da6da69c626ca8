package kernel

import (
	"errors"
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// A nested value has two forms. Columnar nodes exchange Arrow arrays, so that navigation touches
// only the children that it needs. All other nodes see the order-preserving encoding of package
// types, and handle it like a string. A value is converted only where the two kinds of node meet.
//
// Neither form would do alone. Encoding a whole event to read one field is too slow, and a columnar
// version of every function would need a variant for each layout.

func isList(t arrow.DataType) bool   { return t.ID() == arrow.LIST }
func isMap(t arrow.DataType) bool    { return t.ID() == arrow.MAP }
func isStruct(t arrow.DataType) bool { return t.ID() == arrow.STRUCT }

// isComposite reports whether t is a nested type, jsonb or json.
func isComposite(t arrow.DataType) bool { return types.IsNested(t) || types.IsJSON(t) }

// isEncoded reports whether values of t are compared and unified in their physical encoding. Numbers and
// intervals have rules of their own.
func isEncoded(t arrow.DataType) bool {
	return isComposite(t) || (isExtended(t) && !types.IsNumeric(t))
}

var stringList = types.ListOf(types.String)

// elementType returns the type of a list's elements. A null literal counts as a list of nulls.
func elementType(t arrow.DataType) arrow.DataType {
	if isList(t) {
		return vector.ElementType(t)
	}
	return arrow.Null
}

// columnar is a node that computes an Arrow array, which the caller of array must release. The
// array's memory belongs to the input columns or to the Go heap, so views of it outlive the
// release.
type columnar struct {
	array func(*frame) arrow.Array
}

func (o *columnar) read(f *frame) *result {
	c := o.array(f)
	defer c.Release()
	return &result{Vector: vector.Of(c)}
}

func (o *columnar) eval(f *frame) *result { return f.operand(o.read(f)) }

// uncached returns the node behind the caches, which hold only encoded values.
func uncached(n node) node {
	switch n := n.(type) {
	case *commonExpr:
		return uncached(n.of)
	case *crossExpr:
		return uncached(n.of)
	case *dictionaryCache:
		return uncached(n.node)
	}
	return n
}

// array evaluates n to a plain column of type t, which the caller must release.
func (f *frame) array(n node, t arrow.DataType) arrow.Array {
	switch n := uncached(n).(type) {
	case *columnar:
		c := n.array(f)
		if arrow.TypeEqual(c.DataType(), t) { // a widening cast changes the type without adding a node
			return c
		}
		defer c.Release()
		return f.toArray(f.operand(&result{Vector: vector.Of(c)}), t, f.n)
	case *column:
		if c := f.cols[n.i]; arrow.TypeEqual(c.DataType(), t) {
			c.Retain()
			return c
		}
	}
	return f.toArray(n.eval(f), t, f.n)
}

// unpacked is a nested column, taken apart as by vector.Children.
type unpacked struct {
	nulls    []bool
	offsets  []int32
	children []arrow.Array
}

// unpack evaluates n, of the nested type t. The caller must release the children.
func (f *frame) unpack(n node, t arrow.DataType) (u unpacked) {
	c := f.array(n, t)
	defer c.Release()
	u.nulls = vector.Nulls(c)
	u.offsets, u.children = vector.Children(c)
	return u
}

// span returns the range of child rows that belong to row i. It is empty for a null row.
func (u unpacked) span(i int) (from, to int) {
	switch {
	case u.nulls != nil && u.nulls[i]:
		return 0, 0
	case u.offsets == nil:
		return i, i + 1
	}
	return int(u.offsets[i]), int(u.offsets[i+1])
}

// withChildren calls eval with a frame whose columns are the children of u, so that scalar kernels
// apply to elements. parents maps its rows to the rows of f, which inherit their errors.
func (f *frame) withChildren(u unpacked, eval func(inner *frame, parents []int32)) {
	n := f.n
	if u.offsets != nil {
		n = int(u.offsets[f.n])
	}
	parents, needed := make([]int32, n), make([]bool, n)
	for i := range f.n {
		needs := f.needs(i)
		for j, to := u.span(i); j < to; j++ {
			parents[j], needed[j] = int32(i), needs
		}
	}
	inner := &frame{meter: f.meter, cols: u.children, n: n}
	inner.needed = []func(int) bool{func(j int) bool { return needed[j] }}
	eval(inner, parents)
	for j := 0; j < n && inner.failed != nil; j++ {
		if why, ok := inner.failed[int32(j)]; ok {
			f.fail(int(parents[j]), why)
		}
	}
}

// nodeFunc adapts a function to the interface node.
type nodeFunc func(*frame) *result

func (o nodeFunc) eval(f *frame) *result { return o(f) }

// verbatim returns n for a consumer that only copies values, and thus accepts every uint64.
func verbatim(n node, t arrow.DataType) node {
	if r, ok := uncached(n).(reader); ok && t.ID() == arrow.UINT64 {
		return nodeFunc(r.read)
	}
	return n
}

// rowwise is a function that is evaluated one row at a time. Failed and masked rows are null, so
// that no other node sees a malformed value.
type rowwise struct {
	args     []node
	required int // the result is null if one of this many leading arguments is
	layout   types.Layout
	of       func(r *rowCall) error
}

// errNull is returned by a rowwise function whose result is null.
var errNull = errors.New("null")

// rowCall holds the arguments and the result of a rowwise function for row i.
type rowCall struct {
	*meter
	args []*result
	i    int
	out  *result // receives a fixed-width result
	dst  []byte  // receives a result of the layout Bytes; initially empty
}

func (r *rowCall) null(k int) bool { return r.args[k].IsNull(r.i) }
func (r *rowCall) int(k int) int   { return clampInt(r.args[k].Ints[r.i]) }

// str also checks the limit, because a result may consist of any number of copies of an argument.
func (r *rowCall) str(k int) string {
	s := r.args[k].str(r.i)
	if r.work += len(s); r.work > checkEvery {
		r.check(len(r.dst) + len(s))
	}
	return s
}

func (r *rowCall) bytes(k int) []byte {
	s := r.str(k)
	return unsafe.Slice(unsafe.StringData(s), len(s))
}

// value returns argument k, which has type t and is not null.
func (r *rowCall) value(k int, t arrow.DataType) types.Value {
	if layoutOf(t) == types.Bytes {
		return types.Value{Bytes: r.str(k)}
	}
	return r.args[k].Value(r.i)
}

// addString appends a string or json element to a nested result.
func (r *rowCall) addString(s string, null bool) {
	if null {
		r.dst = types.AppendNullElement(r.dst)
	} else {
		r.dst = types.AppendElement(r.dst, types.String, types.Value{Bytes: s})
	}
}

func (o *rowwise) eval(f *frame) *result {
	f.holdOperands(o.args)
	r := &rowCall{meter: f.meter, args: make([]*result, len(o.args)), out: f.newResult(o.layout, make([]bool, f.n))}
	var nulls []bool
	for k, a := range o.args {
		r.args[k] = a.eval(f)
		if k < o.required {
			nulls = f.eitherNull(nulls, r.args[k].Nulls)
		}
	}
	var values []string
	if o.layout == types.Bytes {
		values = make([]string, f.n)
		r.out.str = func(i int) string { return values[i] }
	}
	for r.i = range f.n {
		// Results are carved from shared chunks, which saves an allocation per row.
		if r.dst = r.dst[len(r.dst):]; values != nil && cap(r.dst) < 64 {
			r.dst = make([]byte, 0, 64*min(f.n, 256))
		}
		err := errNull
		isValid := nulls == nil || !nulls[r.i]
		if isValid && f.needs(r.i) && f.failed[int32(r.i)] == nil {
			err = o.of(r)
		}
		r.out.Nulls[r.i] = err != nil
		switch {
		case err == nil && values != nil:
			values[r.i] = text.UnsafeString(r.dst)
			f.hold(len(r.dst))
		case err != nil && err != errNull:
			f.fail(r.i, err)
		}
	}
	return r.out
}

// bytesFunc returns a rowwise function of the layout Bytes that is null if any argument is.
func bytesFunc(of func(r *rowCall) error, args ...node) node {
	return &rowwise{args, len(args), types.Bytes, of}
}

// boolFunc is like bytesFunc for a predicate that cannot fail.
func boolFunc(of func(r *rowCall) bool, args ...node) node {
	return &rowwise{args, len(args), types.Bool, func(r *rowCall) error {
		r.out.Bools[r.i] = of(r)
		return nil
	}}
}

// constEncoded is a constant of a composite or extended type. Unlike a string literal, its type is fixed.
type constEncoded struct{ constString }

// isLiteral reports whether n is a constant whose value the compiler can inspect.
func isLiteral(n node) bool {
	switch n.(type) {
	case *constString, *constInt, *constFloat, *constDecimal, *constBool, *constInterval, *constEncoded, *allNull:
		return true
	}
	return false
}

// precompute evaluates n, which has type t and reads no column, and returns a constant if t is
// composite or extended. If the evaluation fails, it returns n and the error.
func precompute(n node, t arrow.DataType) (node, error) {
	f := &frame{meter: newMeter(nil), n: 1} // its operands are literals, which bound its cost
	switch v := n.eval(f); {
	case len(f.failed) > 0:
		return n, f.failed[0]
	case (isComposite(t) || isExtended(t)) && !v.IsNull(0):
		return &constEncoded{constString{v.str(0)}}, nil
	}
	return n, nil
}

// splitElements appends the encoded elements of a list to dst. Each is also a list of one element.
func (m *meter) splitElements(dst []string, list string) []string {
	for list != "" {
		_, _, rest := types.NextElement(list)
		dst, list = append(dst, list[:len(list)-len(rest)]), rest
		if len(dst) == cap(dst) { // the next element makes it grow
			m.reserve(len(dst) * bytesPerIndexed)
		}
	}
	return dst
}

// bytesPerIndexed is the memory for a string in a slice or a map that grows, without its text.
const bytesPerIndexed = 48

// sortElements sorts encoded elements.
func (m *meter) sortElements(elements []string, compare func(a, b string) int) {
	slices.SortFunc(elements, func(a, b string) int {
		m.spend(1)
		return compare(a, b)
	})
}

var nullElement = string(types.AppendNullElement(nil))

// keyFunc returns a function that maps equal values of type t to equal strings.
func keyFunc(t arrow.DataType) func(string) string {
	if !types.HasKeyForm(t) {
		return func(v string) string { return v }
	}
	return func(v string) string { return text.UnsafeString(types.AppendKeyForm(nil, t, v)) }
}

// keysOf converts n, of a type with the layout Bytes, to a form in which equal values have equal bytes.
func keysOf(n node, t arrow.DataType) node {
	if !types.HasKeyForm(t) {
		return n
	}
	return bytesFunc(func(r *rowCall) error {
		r.dst = types.AppendKeyForm(r.dst, t, r.str(0))
		return nil
	}, n)
}

var (
	aList     = kind{"an array", isList}
	aMap      = kind{"a map", isMap}
	aFlag     = kind{"a bool", isBool}
	aJSONKey  = kind{"a string or an integer", func(t arrow.DataType) bool { return types.IsString(t) || isInt(t) }}
	aDocument = kind{"json, a nested value or a string", func(t arrow.DataType) bool {
		return isComposite(t) || types.IsString(t)
	}}
)
