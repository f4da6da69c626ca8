package structs

import (
	"reflect"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// setter writes row i of a column to the Go value at p.
type setter func(p unsafe.Pointer, i int)

// step decodes one Go value from the current batch.
type step struct {
	offset       uintptr
	nulls        []bool // nil if there are none
	set, setNull setter

	// The two most common types are decoded inline, which saves an indirect call.
	ints    []int64
	offsets []int32
	text    string // a copy of the column's bytes, starting at offsets[0]
}

// runSteps decodes row i into the value at base.
func runSteps(steps []step, base unsafe.Pointer, i int) {
	for k := range steps {
		s, p := &steps[k], unsafe.Add(base, steps[k].offset)
		switch {
		case s.nulls != nil && s.nulls[i]:
			s.setNull(p, i)
		case s.offsets != nil:
			*(*string)(p) = s.text[s.offsets[i]-s.offsets[0] : s.offsets[i+1]-s.offsets[0]]
		case s.ints != nil:
			*(*int64)(p) = s.ints[i]
		default:
			s.set(p, i)
		}
	}
}

// scalarStep returns the step from column c to field f, ignoring a pointer. f must fit c.
func scalarStep(f field, c *vector.Vector) step {
	s := step{nulls: c.Nulls}
	switch kind := f.typ.Kind(); {
	case kind == reflect.String && (types.IsString(c.Type) || isText(c.Type)) && c.Indices == nil:
		offsets, first := c.Offsets, c.Offsets[0]
		text := string(c.Data[first:offsets[c.Len]])
		s.offsets, s.text = offsets, text
		s.set = func(p unsafe.Pointer, i int) { *(*string)(p) = text[offsets[i]-first : offsets[i+1]-first] }
		return s
	case (kind == reflect.Int || kind == reflect.Int64) && f.typ != durationType:
		s.ints = c.Ints
	}
	s.set = plainSetter(f, c)
	return s
}

// slabValues is the maximum number of values that are allocated together for pointers and slices.
const slabValues = 64

// slab hands out zeroed values of one type. They never overlap.
type slab struct {
	slice       reflect.Type
	size        uintptr
	chunk, free int
	next        unsafe.Pointer
}

// newSlab returns a slab for about n values of type t.
func newSlab(t reflect.Type, n int) *slab {
	return &slab{slice: reflect.SliceOf(t), size: t.Size(), chunk: min(slabValues, n)}
}

// take returns n consecutive values. The result is not nil, even if n is 0.
func (s *slab) take(n int) unsafe.Pointer {
	if s.free < max(n, 1) {
		s.free = max(n, s.chunk, 1)
		s.next = reflect.MakeSlice(s.slice, s.free, s.free).UnsafePointer()
	}
	p := s.next
	if s.free -= n; s.free > 0 { // a pointer past the end would be invalid
		s.next = unsafe.Add(p, uintptr(n)*s.size)
	}
	return p
}

func setNil(p unsafe.Pointer, _ int) { *(*unsafe.Pointer)(p) = nil }

func zeroSetter(f field) setter {
	if f.pointer {
		return setNil
	}
	return func(p unsafe.Pointer, _ int) { reflect.NewAt(f.typ, p).Elem().SetZero() }
}

// binder returns the step for a column of a batch. It does not consume the column.
type binder func(c arrow.Array) step

// member is a struct field that has been matched with a column.
type member struct {
	field
	column int // -1 if an optional field has none
	bind   binder
}

// appendSteps appends the steps that decode a struct from its columns.
func appendSteps(steps []step, members []member, cols []arrow.Array) []step {
	// An embedded pointer starts each row as nil, and its first non-null field allocates it.
	for _, m := range members {
		if m.via != nil {
			steps = append(steps, step{offset: m.via[0].offset, set: setNil})
		}
	}
	for _, m := range members {
		switch {
		case m.column >= 0 && m.via != nil:
			steps = append(steps, embeddedStep(m.field, m.bind(cols[m.column])))
		case m.column >= 0:
			s := m.bind(cols[m.column])
			s.offset = m.offset
			steps = append(steps, s)
		case m.via == nil:
			steps = append(steps, step{offset: m.offset, set: zeroSetter(m.field)})
		}
	}
	return steps
}

func embeddedStep(f field, inner step) step {
	return step{nulls: inner.nulls, setNull: func(unsafe.Pointer, int) {}, set: func(p unsafe.Pointer, i int) {
		for _, e := range f.via {
			to := (*unsafe.Pointer)(unsafe.Add(p, e.offset))
			if *to == nil {
				*to = reflect.New(e.typ).UnsafePointer()
			}
			p = *to
		}
		inner.set(unsafe.Add(p, f.offset), i)
	}}
}
