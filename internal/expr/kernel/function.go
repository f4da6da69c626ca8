package kernel

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// function is an entry of the catalog: a function with min to max arguments. bind checks their types
// and returns the node that evaluates the call.
type function struct {
	min, max int
	bind     binder
	spread   binder // see spreading; may be nil
	Traits
}

type binder func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error)

// many is the max of a variadic function.
const many = math.MaxInt

func takes(min, max int, bind binder) function { return function{min: min, max: max, bind: bind} }

// unprepared is a call that has expensive work to do once for its constant arguments, under the
// meter of the compilation. Without that, it is still correct.
type unprepared struct {
	node
	prepare func(*meter) error
}

// bindWithin binds and prepares a call.
func (f function) bindWithin(m *meter, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	n, t, err := f.bind(args, argTypes)
	if u, ok := n.(*unprepared); ok && err == nil && m != nil {
		return u.node, t, u.prepare(m)
	}
	return n, t, err
}

// bindImplicitly binds a call. If the function does not take the arguments as they are, it tries their
// implicit casts. The meter may be nil, which leaves the call unprepared.
func (f function) bindImplicitly(m *meter, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args, argTypes = slices.Clone(args), slices.Clone(argTypes)
	attempt := func() (node, arrow.DataType, error) {
		return f.bindWithin(m, slices.Clone(args), slices.Clone(argTypes))
	}
	n, t, err := attempt()
	if errors.Is(err, types.ErrNoEquality) { // as plain strings, the arguments would compare by their bytes
		return nil, nil, err
	}
	if err != nil && !errors.Is(err, types.ErrNoOrder) && asStrings(args, argTypes) {
		n, t, err = attempt()
	}
	if err != nil && numericLiterals(args, argTypes) {
		if n, t, err := attempt(); err == nil {
			return n, t, nil
		}
	}
	return n, t, err
}

// numericLiterals converts the string literals that spell integers in place, as in
// make_date('2024', 1, 1), and reports whether there are any.
func numericLiterals(args []node, argTypes []arrow.DataType) (found bool) {
	for i, a := range args {
		if n, t, err := adoptType(a, argTypes[i], types.Int64); err == nil && t != argTypes[i] {
			args[i], argTypes[i], found = fold(n, t), t, true
		}
	}
	return found
}

// arity describes the number of arguments in errors.
func (f function) arity() string {
	switch {
	case f.max == many:
		return fmt.Sprintf("%d arguments or more", f.min)
	case f.min == f.max && f.min == 1:
		return "one argument"
	case f.min == f.max:
		return fmt.Sprintf("%d arguments", f.min)
	}
	return fmt.Sprintf("%d to %d arguments", f.min, f.max)
}

// checkArgs checks argument types. The last kind applies to all remaining arguments, and null
// matches every kind.
func checkArgs(argTypes []arrow.DataType, is ...kind) error {
	for i, t := range argTypes {
		if k := is[min(i, len(is)-1)]; !isNull(t) && !k.has(t) {
			return fmt.Errorf("argument %d has type %s, but must be %s", i+1, types.Name(t), k.name)
		}
	}
	return nil
}

// kind is a set of types.
type kind struct {
	name string
	has  func(arrow.DataType) bool
}

var (
	aString = kind{"a string", types.IsString}
	aText   = kind{"a string", types.IsText}
	aNumber = kind{"a number", types.IsNumeric}
	anInt   = kind{"an integer", isInt}
	aTime   = kind{"a timestamp or a date", isInstant}
)

// strict is a function that returns null if any argument is null. run may skip the null rows.
type strict struct {
	args   []node
	layout types.Layout
	run    func(f *frame, args []*result, out *result)
}

func (o *strict) eval(f *frame) *result {
	f.holdOperands(o.args)
	args, out := make([]*result, len(o.args)), f.newResult(o.layout, nil)
	for i, a := range o.args {
		args[i] = a.eval(f)
		out.Nulls = f.eitherNull(out.Nulls, args[i].Nulls)
	}
	o.run(f, args, out)
	return out
}

// eitherNull returns the rows that are null in a or b, either of which may be nil.
func (f *frame) eitherNull(a, b []bool) []bool {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	}
	out := make([]bool, f.n)
	vector.CombineBools(true, a, b, out)
	return out
}
