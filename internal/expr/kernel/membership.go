package kernel

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// membership is x = ANY(array), or x <> ALL(array) if it is negated, for a constant array. Like IN, it
// finds x by a hash lookup.
type membership struct {
	x, array       node
	typ, arrayType arrow.DataType
	negated        bool

	scan   node // compares x with each element
	lookup node // nil until minLookupRows have been evaluated, or if the elements need comparisons
	rows   int
}

// minLookupRows is about the number of rows that can scan an array in the time that it takes to build its
// hash table. A query may pass a long array as a parameter, and test only a few rows.
const minLookupRows = 32

func (o *membership) eval(f *frame) *result {
	if o.rows < minLookupRows {
		if o.rows += f.n; o.rows >= minLookupRows {
			o.lookup = o.buildLookup(f.meter)
		}
	}
	if o.lookup == nil {
		return o.scan.eval(f)
	}
	return o.lookup.eval(f)
}

// buildLookup returns nil unless one lookup can replace the comparisons with all elements.
func (o *membership) buildLookup(m *meter) node {
	elements, hasNull := constantElements(m, o.array, o.arrayType)
	conditions := make([]condition, len(elements))
	for i, element := range elements {
		conditions[i] = condition{
			operands:     []node{o.x, element},
			operandTypes: []arrow.DataType{o.typ, elementType(o.arrayType)},
			constant:     1,
		}
	}
	probes := probesOf(conditions)
	if len(probes) != 1 || !probes[0].isLookup {
		return nil
	}
	found := anyOf(probes)
	if hasNull {
		found = &logic{true, found, &allNull{}}
	}
	if o.negated {
		return &not{found}
	}
	return found
}

// constantElements returns the elements of a constant array that are not null, and reports whether it has
// others. It returns no elements if one of them cannot be computed.
func constantElements(m *meter, array node, t arrow.DataType) (elements []node, hasNull bool) {
	f := &frame{meter: m, n: 1}
	u := f.unpack(array, t)
	defer vector.Release(u.children)
	from, to := u.span(0)
	if f.failed != nil || from == to {
		return nil, false
	}
	children := &frame{meter: m, cols: u.children, n: to}
	values := (&column{0}).eval(children)
	if children.failed != nil {
		return nil, false
	}
	for i := from; i < to; i++ {
		if values.IsNull(i) {
			hasNull = true
			continue
		}
		v := values.at([]int32{int32(i)})
		if v.Layout == types.Bytes {
			s := strings.Clone(v.str(0)) // the children are about to be released
			v.str = func(int) string { return s }
		}
		elements = append(elements, &typedConstant{&broadcast{v}})
	}
	return elements, hasNull
}
