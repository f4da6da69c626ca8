package structs

import (
	"fmt"
	"reflect"
	"strings"
	"time"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
)

// Decoder reads rows from columns into structs of type T. It is not safe for concurrent use.
type Decoder[T any] struct {
	fields  []field
	columns []int // the column index of each field
	steps   []step
}

// step decodes one field of the current batch.
type step struct {
	set    setter
	offset uintptr
	column vector.Vector
}

// setter writes the value in row i to the field at p. The value must not be null.
type setter func(p unsafe.Pointer, i int)

// NewDecoder returns a decoder for batches with the schema in. The error lists every field of T
// that has no column of a compatible type.
func NewDecoder[T any](in *arrow.Schema) (*Decoder[T], error) {
	fs, err := fieldsOf(reflect.TypeFor[T]())
	if err != nil {
		return nil, err
	}
	d := &Decoder[T]{
		fields:  fs,
		columns: make([]int, len(fs)),
		steps:   make([]step, len(fs)),
	}
	names := make([]string, in.NumFields())
	for i, f := range in.Fields() {
		names[i] = f.Name
	}
	// Resolve names and types once, so that a mismatch fails before the first row is decoded.
	var bad []string
	for i, f := range fs {
		at := in.FieldIndices(f.name)
		if len(at) == 0 {
			bad = append(bad, fmt.Sprintf("field %s of %s needs column %q, but the columns are %s%s", f.goName,
				reflect.TypeFor[T](), f.name,
				strings.Join(names, ", "), base.DidYouMean(f.name, names)))
			continue
		}
		d.columns[i] = at[0]
		if got := in.Field(at[0]).Type; !fits(got, f) {
			bad = append(bad, fmt.Sprintf("field %s of %s has type %s, but column %q has type %s", f.goName,
				reflect.TypeFor[T](), f.typ, f.name, got))
		}
	}
	if len(bad) > 0 {
		return nil, fmt.Errorf("%s", strings.Join(bad, "; "))
	}
	return d, nil
}

// fits reports whether the field can hold every value of type t.
func fits(t arrow.DataType, f field) bool {
	from, to := types.Describe(t), types.Describe(f.arrow)
	switch {
	case arrow.TypeEqual(t, f.arrow):
		return true
	case f.typ == timeType:
		return from.Type == types.Date
	case from.Type == types.Time:
		return f.typ == durationType
	case from.Layout == types.Decimal:
		return to.Type == types.String || to.Type == types.Float64
	case from.Numeric && to.Numeric && f.typ != durationType:
		return from.Width < to.Width &&
			(from.Layout == to.Layout || from.Layout == types.Uint && to.Layout == types.Int)
	}
	return from.Type == types.String && to.Type == types.Binary
}

// Fits reports whether a Go type, which must not be a pointer, can hold every value of type t.
func Fits(t arrow.DataType, goType reflect.Type) bool {
	f := field{typ: goType, arrow: TypeOf(goType)}
	return f.arrow != nil && fits(t, f)
}

// Set converts a single value as a Decoder would. x is a non-null physical value of type t, as
// decoded from a key, and the type of dst must fit t.
func Set(dst reflect.Value, t arrow.DataType, x any) {
	switch num, isDecimal := x.(decimal.Num); {
	case dst.Type() == timeType:
		x = types.ToGo(t, types.Value{Int: x.(int64)})
	case dst.Type() == durationType:
		x = time.Duration(x.(int64)) * time.Microsecond
	case isDecimal && dst.Kind() == reflect.String:
		x = decimal.Format(num, types.Scale(t))
	case isDecimal:
		x = decimal.Float(num, types.Scale(t))
	}
	dst.Set(reflect.ValueOf(x).Convert(dst.Type()))
}

// Columns returns the names of the columns that T reads.
func (d *Decoder[T]) Columns() []string {
	out := make([]string, len(d.fields))
	for i, f := range d.fields {
		out[i] = f.name
	}
	return out
}

// Reset binds the decoder to a batch, given all columns of the schema. Decoded values never alias
// the columns; strings are copied once per column.
func (d *Decoder[T]) Reset(cols []arrow.Array) error {
	for i, f := range d.fields {
		c, s := cols[d.columns[i]], &d.steps[i]
		if c.DataType().ID() == arrow.DICTIONARY || c.DataType().ID() != f.arrow.ID() && !fits(c.DataType(), f) {
			return fmt.Errorf("column %q has type %s, but field %s has type %s", f.name, c.DataType(), f.goName, f.typ)
		}
		s.column.Reset(c)
		s.set, s.offset = setterOf(f, &s.column), f.offset
	}
	return nil
}

// Decode sets dst to row i. A null is an error unless the field is a pointer.
func (d *Decoder[T]) Decode(i int, dst *T) error {
	base := unsafe.Pointer(dst)
	for k := range d.steps {
		s := &d.steps[k]
		p := unsafe.Add(base, s.offset)
		if s.column.IsNull(i) {
			if !d.fields[k].pointer {
				return fmt.Errorf("column %q is null, but field %s of %s is not a pointer", d.fields[k].name,
					d.fields[k].goName, reflect.TypeFor[T]())
			}
			*(*unsafe.Pointer)(p) = nil
			continue
		}
		s.set(p, i)
	}
	return nil
}

// slab is the number of values that are allocated together for a pointer field.
const slab = 64

// setterOf returns the setter from column c to field f. Pointer fields of different rows never
// alias.
func setterOf(f field, c *vector.Vector) setter {
	s := plainSetter(f, c)
	if !f.pointer {
		return s
	}
	values, size, many := reflect.SliceOf(f.typ), f.typ.Size(), min(slab, c.Len)
	var next unsafe.Pointer
	free := 0
	return func(p unsafe.Pointer, i int) {
		if free == 0 {
			next, free = reflect.MakeSlice(values, many, many).UnsafePointer(), many
		}
		v := next
		if free--; free > 0 {
			next = unsafe.Add(next, size)
		}
		s(v, i)
		*(*unsafe.Pointer)(p) = v
	}
}

func plainSetter(f field, c *vector.Vector) setter {
	switch kind := f.typ.Kind(); {
	case f.typ == timeType && c.Type.ID() == arrow.DATE32:
		return func(p unsafe.Pointer, i int) { *(*time.Time)(p) = arrow.Date32(c.Ints[i]).ToTime() }
	case f.typ == timeType:
		return func(p unsafe.Pointer, i int) { *(*time.Time)(p) = time.UnixMicro(c.Ints[i]).UTC() }
	case f.typ == durationType:
		return func(p unsafe.Pointer, i int) { *(*time.Duration)(p) = time.Duration(c.Ints[i]) * time.Microsecond }
	case kind == reflect.Bool:
		return func(p unsafe.Pointer, i int) { *(*bool)(p) = c.Bools[i] }
	case kind == reflect.Slice:
		return func(p unsafe.Pointer, i int) { *(*[]byte)(p) = append([]byte(nil), c.Bytes(i)...) }
	case kind == reflect.String:
		return stringSetter(c)
	case kind == reflect.Float32:
		return put[float32](c.Floats)
	case kind == reflect.Float64:
		return put[float64](c.AsFloats())
	}
	// The field is an integer. Signed and unsigned fields of one size receive the same bits.
	switch f.typ.Size() {
	case 1:
		return put[int8](c.Ints)
	case 2:
		return put[int16](c.Ints)
	case 4:
		return put[int32](c.Ints)
	}
	return put[int64](c.Ints)
}

func put[F, V int8 | int16 | int32 | int64 | float32 | float64](v []V) setter {
	return func(p unsafe.Pointer, i int) { *(*F)(p) = F(v[i]) }
}

// stringSetter copies a string column once, and hands out substrings of the copy. Values of other
// types are formatted.
func stringSetter(c *vector.Vector) setter {
	if !types.IsString(c.Type) {
		return func(p unsafe.Pointer, i int) { *(*string)(p) = types.Format(c.Type, c.Value(i)) }
	}
	offs, first := c.Offsets, c.Offsets[0]
	all := string(c.Data[first:offs[c.Len]])
	return func(p unsafe.Pointer, i int) { *(*string)(p) = all[offs[i]-first : offs[i+1]-first] }
}
