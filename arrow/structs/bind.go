package structs

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
)

// binding matches Go types with column types once, so that a mismatch fails before the first row.
// The resulting steps report bad values to it, which keeps error checks out of the inner loop.
type binding struct {
	root       reflect.Type
	nullIsZero bool     // for every field
	problems   []string // type mismatches
	err        error    // first bad value of the current row
}

func (b *binding) fail(format string, args ...any) {
	if b.err == nil {
		b.err = fmt.Errorf(format, args...)
	}
}

func (b *binding) takeError() (err error) {
	if err = b.err; err != nil {
		b.err = nil
	}
	return err
}

// location names a value in messages, such as column "items[].sku" and field Items[].SKU.
type location struct {
	column, field string
	nested        bool // below a top-level column
}

func (l location) member(column, field string) location {
	if l.column == "" {
		return location{column, field, false}
	}
	return location{l.column + "." + column, strings.TrimPrefix(l.field+"."+field, "."), true}
}

func (l location) element() location { return location{l.column + "[]", l.field + "[]", true} }

func (b *binding) goName(at location) string {
	if at.field == "" {
		return "the key"
	}
	return fmt.Sprintf("field %s of %s", at.field, b.root)
}

// columnOf returns the index of the column for f, one of the given fields, or -1.
func columnOf(f field, fields []field, names []string) int {
	i := slices.Index(names, f.name)
	if i < 0 && f.alias != "" && !slices.ContainsFunc(fields, func(o field) bool { return o.name == f.alias }) {
		return slices.Index(names, f.alias)
	}
	return i
}

func namesOf(columns []arrow.Field) []string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.Name
	}
	return names
}

// match finds the column of each field by name.
func (b *binding) match(fields []field, columns []arrow.Field, parent location) []member {
	members, names := make([]member, len(fields)), namesOf(columns)
	for i, f := range fields {
		m, at := member{field: f, column: columnOf(f, fields, names)}, parent.member(f.name, f.goName)
		if m.column >= 0 {
			m.bind = b.value(f, columns[m.column].Type, at)
		} else if !f.optional {
			b.missing(f, names, parent)
		}
		members[i] = m
	}
	return members
}

func (b *binding) missing(f field, names []string, parent location) {
	what, at, hint := "columns", parent.member(f.name, f.goName), base.DidYouMean(f.name, names)
	if at.nested {
		what = "fields of " + parent.column
	}
	if f.nullable() {
		hint += `; if it may be absent, tag it sabot:",optional"`
	}
	b.problems = append(b.problems, fmt.Sprintf("%s needs column %q, but the %s are %s%s",
		b.goName(at), at.column, what, strings.Join(names, ", "), hint))
}

// value returns the binder from a column of type t to f, including its pointer and its nulls.
func (b *binding) value(f field, t arrow.DataType, at location) binder {
	plain, setNull := b.plain(f, t, at), zeroSetter(f)
	if !f.nullable() && !b.nullIsZero {
		setNull = func(unsafe.Pointer, int) {
			b.fail("column %q is null, but %s is not a pointer", at.column, b.goName(at))
		}
	}
	return func(c arrow.Array) step {
		s := plain(c)
		s.setNull = setNull
		if !f.pointer {
			return s
		}
		values, set := newSlab(f.typ, c.Len()), s.set
		return step{nulls: s.nulls, setNull: setNull, set: func(p unsafe.Pointer, i int) {
			v := values.take(1)
			set(v, i)
			*(*unsafe.Pointer)(p) = v
		}}
	}
}

// plain is value for non-null rows, without the pointer.
func (b *binding) plain(f field, t arrow.DataType, at location) binder {
	switch from, to := t.ID(), f.arrow.ID(); {
	case types.LayoutOf(t) == types.Unknown:
	case types.IsJSON(f.arrow):
		return withVector(func(c *vector.Vector) step { return step{nulls: c.Nulls, set: jsonSetter(f, c, at.nested)} })
	case from == to && to == arrow.STRUCT:
		return b.structOf(f, t.(*arrow.StructType), at)
	case from == to && to == arrow.LIST:
		return b.listOf(f, types.Children(t)[0], at)
	case from == to && to == arrow.MAP && f.children[0].arrow.ID() == t.(*arrow.MapType).KeyType().ID():
		return b.mapOf(f, t.(*arrow.MapType), at)
	case from == arrow.STRUCT && to == arrow.MAP && TypeOf(f.typ.Key()) != nil:
		return b.mapOfStruct(f, t.(*arrow.StructType), at)
	case f.typ.Kind() == reflect.Array && types.IsString(f.arrow) && (types.IsString(t) || isText(t)),
		holdsUUID(f.typ, t):
		return b.byteArrayOf(f, at)
	case opaqueStructs[f.typ] != nil && opaqueStructs[f.typ].reads(t):
		return b.opaqueStructOf(f, at)
	case types.IsBigNumeric(t) && to == arrow.FLOAT64:
		return b.floatOfNumeric(f, at)
	case f.typ == durationType && types.IsInterval(t):
		return b.durationOf(at)
	case f.typ.Kind() != reflect.Array && fits(t, f):
		return withVector(func(c *vector.Vector) step { return scalarStep(f, c) })
	case types.IsJSON(t),
		types.IsNested(t) && f.typ.Kind() == reflect.String,
		from == arrow.MAP && (to == arrow.STRUCT || to == arrow.MAP),
		// Inference gives whole numbers the type int64, and nested fields are awkward to cast.
		at.nested && arrow.IsInteger(from) && types.Describe(f.arrow).Numeric:
		return b.throughJSON(f, at)
	}
	b.problems = append(b.problems,
		fmt.Sprintf("%s has type %s, but column %q has type %s", b.goName(at), f.typ, at.column, types.Name(t)))
	return nil
}

// withVector returns a binder that reuses one vector for all batches.
func withVector(bind func(*vector.Vector) step) binder {
	var v vector.Vector
	return func(c arrow.Array) step {
		v.Reset(c)
		return bind(&v)
	}
}

// withChildren returns a binder for a nested column; see vector.Children.
func withChildren(bind func(offsets []int32, children []arrow.Array) setter) binder {
	return func(c arrow.Array) step {
		offsets, children := vector.Children(c)
		defer vector.Release(children) // c keeps their buffers alive
		return step{nulls: vector.Nulls(c), set: bind(offsets, children)}
	}
}

func (b *binding) structOf(f field, t *arrow.StructType, at location) binder {
	members := b.match(f.children, t.Fields(), at)
	return withChildren(func(_ []int32, children []arrow.Array) setter {
		steps := appendSteps(nil, members, children)
		return func(p unsafe.Pointer, i int) { runSteps(steps, p, i) }
	})
}

func (b *binding) listOf(f field, element arrow.DataType, at location) binder {
	bind, isSlice := b.value(f.children[0], element, at.element()), f.typ.Kind() == reflect.Slice
	return withChildren(func(offsets []int32, children []arrow.Array) setter {
		steps, values := []step{bind(children[0])}, newSlab(f.typ.Elem(), children[0].Len())
		return func(p unsafe.Pointer, i int) {
			first, n := p, int(offsets[i+1]-offsets[i])
			if isSlice {
				first = values.take(n)
				*(*[]byte)(p) = unsafe.Slice((*byte)(first), n) // all slice headers have this layout
			} else if n != f.typ.Len() {
				b.fail("column %q has %d elements, but %s has type %s", at.column, n, b.goName(at), f.typ)
				return
			}
			for j := range n {
				runSteps(steps, unsafe.Add(first, uintptr(j)*values.size), int(offsets[i])+j)
			}
		}
	})
}

func (b *binding) mapOf(f field, t *arrow.MapType, at location) binder {
	bindKeys := b.value(f.children[0], t.KeyType(), at.element())
	bindValues := b.value(f.children[1], t.ItemType(), at.element())
	key, value := reflect.New(f.typ.Key()), reflect.New(f.typ.Elem())
	return withChildren(func(offsets []int32, children []arrow.Array) setter {
		keys, values := []step{bindKeys(children[0])}, []step{bindValues(children[1])}
		return func(p unsafe.Pointer, i int) {
			m := reflect.MakeMapWithSize(f.typ, int(offsets[i+1]-offsets[i]))
			for j := int(offsets[i]); j < int(offsets[i+1]); j++ {
				runSteps(keys, key.UnsafePointer(), j)
				runSteps(values, value.UnsafePointer(), j)
				m.SetMapIndex(key.Elem(), value.Elem())
			}
			*(*unsafe.Pointer)(p) = m.UnsafePointer()
		}
	})
}

// mapOfStruct reads the non-null fields of a struct as entries. Inference cannot know that a JSON
// object is meant as a map.
func (b *binding) mapOfStruct(f field, t *arrow.StructType, at location) binder {
	var keys []reflect.Value
	var binders []binder
	for _, c := range t.Fields() {
		key, of := reflect.New(f.typ.Key()).Elem(), f.children[0].arrow
		if v, ok := types.Parse(of, c.Name); ok {
			Set(key, of, v.Physical(types.LayoutOf(of)))
		} else {
			b.problems = append(b.problems,
				fmt.Sprintf("%s has type %s, but column %q has the key %q", b.goName(at), f.typ, at.column, c.Name))
		}
		entry := location{at.column + "." + c.Name, at.field + "[]", true}
		keys, binders = append(keys, key), append(binders, b.value(f.children[1], c.Type, entry))
	}
	value := reflect.New(f.typ.Elem())
	return withChildren(func(_ []int32, children []arrow.Array) setter {
		steps := make([]step, len(children))
		for k, c := range children {
			steps[k] = binders[k](c)
		}
		return func(p unsafe.Pointer, i int) {
			m := reflect.MakeMap(f.typ)
			for k := range steps {
				if s := &steps[k]; s.nulls == nil || !s.nulls[i] {
					s.set(value.UnsafePointer(), i)
					m.SetMapIndex(keys[k], value.Elem())
				}
			}
			*(*unsafe.Pointer)(p) = m.UnsafePointer()
		}
	})
}

func (b *binding) byteArrayOf(f field, at location) binder {
	return withVector(func(c *vector.Vector) step {
		parse := f.arrow.ID() == arrow.STRING && isText(c.Type)
		return step{nulls: c.Nulls, set: func(p unsafe.Pointer, i int) {
			switch v := c.Bytes(i); {
			case parse:
				if err := reflect.NewAt(f.typ, p).Interface().(textual).UnmarshalText(v); err != nil {
					b.fail("column %q does not fit %s: %w", at.column, b.goName(at), err)
				}
			case len(v) != f.typ.Len():
				b.fail("column %q has %d bytes, but %s has type %s", at.column, len(v), b.goName(at), f.typ)
			default:
				copy(unsafe.Slice((*byte)(p), len(v)), v)
			}
		}}
	})
}

// durationOf reads an interval, counting a month as 30 days and a day as 24 hours.
func (b *binding) durationOf(at location) binder {
	return withVector(func(c *vector.Vector) step {
		return step{nulls: c.Nulls, set: func(p unsafe.Pointer, i int) {
			micros, ok := types.IntervalOf(c.String(i)).TotalMicros()
			d := time.Duration(micros) * time.Microsecond
			*(*time.Duration)(p) = d
			if !ok || d.Microseconds() != micros {
				b.fail("column %q exceeds the range of %s: use calendar.Interval", at.column, b.goName(at))
			}
		}}
	})
}

// throughJSON converts a column to the field's own type by way of JSON text, so each value is
// checked separately. A bad value fails only when its row is decoded.
func (b *binding) throughJSON(f field, at location) binder {
	bind, rows := b.plain(f, f.arrow, at), vector.NewBuilder(arrow.NewSchema([]arrow.Field{{Type: f.arrow}}, nil))
	var text []byte
	return withVector(func(c *vector.Vector) step {
		bad := map[int]string{}
		for i := range c.Len {
			text = append(text[:0], "null"...)
			if !c.IsNull(i) {
				text = types.AppendJSON(text[:0], c.Type, c.Value(i))
			}
			if text[0] == 'n' {
				rows.AppendNull(0)
			} else if v, ok := parseJSON(f.arrow, text); ok {
				rows.Append(0, v)
			} else {
				rows.Append(0, types.Value{})
				bad[i] = misfit(f.arrow, text, at.column)
			}
		}
		s := bind(rows.Build()[0]) // the garbage collector owns its buffers
		return step{nulls: s.nulls, set: func(p unsafe.Pointer, i int) {
			if reason, ok := bad[i]; ok {
				b.fail("column %q does not fit %s: %s", at.column, b.goName(at), reason)
			}
			s.set(p, i)
		}}
	})
}
