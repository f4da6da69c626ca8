package structs

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// field maps an exported struct field to a column.
type field struct {
	name    string // column name
	goName  string
	offset  uintptr
	typ     reflect.Type // without the pointer
	pointer bool
	arrow   arrow.DataType
}

var (
	timeType      = reflect.TypeFor[time.Time]()
	durationType  = reflect.TypeFor[time.Duration]()
	timeOfDayType = reflect.TypeFor[types.TimeOfDay]()
)

// fieldsOf returns the fields of a struct type that are columns.
func fieldsOf(t reflect.Type) ([]field, error) {
	if t.Kind() != reflect.Struct || t == timeType {
		return nil, fmt.Errorf("%s is not a struct: the type of a row must have one field per column", t)
	}
	out, err := appendFields(nil, t, t, 0)
	if err == nil && len(out) == 0 {
		return nil, fmt.Errorf("%s has no exported fields: the type of a row must have one per column", t)
	}
	return out, err
}

// appendFields appends the fields of struct t, which is embedded in row at the given offset.
// Embedded structs are flattened, even if their type is unexported.
func appendFields(out []field, row, t reflect.Type, offset uintptr) ([]field, error) {
	for i := range t.NumField() {
		f := t.Field(i)
		name, tagged := f.Tag.Lookup("sabot")
		if name == "-" {
			continue
		}
		// This precedes the export check, because an unexported embedded type may have exported
		// fields. Structs that are column types, such as time.Time, stay whole.
		if f.Anonymous && !tagged && f.Type.Kind() == reflect.Struct && TypeOf(f.Type) == nil {
			var err error
			if out, err = appendFields(out, row, f.Type, offset+f.Offset); err != nil {
				return nil, err
			}
			continue
		}
		if !f.IsExported() {
			continue
		}
		if !tagged {
			name = snake(f.Name)
		}
		if name == "" {
			return nil, fmt.Errorf("the tag of field %s of %s has no column name", f.Name, row)
		}
		// Go lets an outer field shadow an embedded one, but flattened columns share one namespace.
		if k := slices.IndexFunc(out, func(o field) bool { return o.name == name }); k >= 0 {
			return nil, fmt.Errorf("fields %s and %s of %s are both column %q", out[k].goName, f.Name, row, name)
		}
		c := field{name: name, goName: f.Name, offset: offset + f.Offset, typ: f.Type}
		if f.Type.Kind() == reflect.Pointer {
			c.typ, c.pointer = f.Type.Elem(), true
		}
		if c.arrow = TypeOf(c.typ); c.arrow == nil {
			return nil, fmt.Errorf("field %s of %s has type %s, which cannot be a column", f.Name, row, f.Type)
		}
		out = append(out, c)
	}
	return out, nil
}

// TypeOf returns the Arrow type for a Go type that can be a column, or nil.
func TypeOf(t reflect.Type) arrow.DataType {
	switch k := t.Kind(); {
	case t == timeType:
		return types.Timestamp
	case t == timeOfDayType:
		return types.Time
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return types.Binary
	case k == reflect.Uint:
		return arrow.PrimitiveTypes.Uint64
	case int(k) < len(typeOfKind):
		return typeOfKind[k]
	}
	return nil
}

// typeOfKind relies on Go's basic types having the same names as the column types.
var typeOfKind = func() (byKind [reflect.String + 1]arrow.DataType) {
	for name, t := range scalars {
		byKind[t.Kind()] = types.Named(name)
	}
	return byKind
}()

// Schema returns the schema of the columns of a struct type.
func Schema(t reflect.Type) (*arrow.Schema, error) {
	fs, err := fieldsOf(t)
	if err != nil {
		return nil, err
	}
	out := make([]arrow.Field, len(fs))
	for i, f := range fs {
		out[i] = arrow.Field{Name: f.name, Type: f.arrow, Nullable: f.pointer}
	}
	return arrow.NewSchema(out, nil), nil
}

// snake converts QuietFrom to quiet_from, and HTTPStatus to http_status.
func snake(name string) string {
	var b strings.Builder
	rs := []rune(name)
	for i, r := range rs {
		if unicode.IsUpper(r) && i > 0 && (!unicode.IsUpper(rs[i-1]) || i+1 < len(rs) && unicode.IsLower(rs[i+1])) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
