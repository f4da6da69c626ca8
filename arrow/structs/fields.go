package structs

import (
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
)

// field maps a Go value to a column, or to a part of a nested column.
type field struct {
	name    string // of the column; empty for an element
	goName  string
	offset  uintptr
	via     []embedding  // embedded pointers on the way to the struct that offset refers to
	typ     reflect.Type // without the pointer
	pointer bool
	tags
	arrow    arrow.DataType
	children []field // in the order of types.Children
}

// embedding is an embedded pointer to a struct.
type embedding struct {
	offset uintptr
	typ    reflect.Type
}

// tags holds the effects of a field's sabot and json tags.
type tags struct {
	named      bool   // a tag sets the name
	alias      string // column to read if none has the name from the json tag
	optional   bool   // the column may be missing
	nullIsZero bool
}

// nullable reports whether the field accepts a null, which sets it to its zero value.
func (f field) nullable() bool {
	k := f.typ.Kind()
	hasNil := k == reflect.Map || k == reflect.Interface || (k == reflect.Slice && f.arrow.ID() != arrow.BINARY)
	if s := opaqueStructs[f.typ]; s != nil {
		hasNil = s.nullable
	}
	return f.pointer || f.nullIsZero || f.via != nil || hasNil
}

var (
	timeType      = reflect.TypeFor[time.Time]()
	durationType  = reflect.TypeFor[time.Duration]()
	intervalType  = reflect.TypeFor[calendar.Interval]()
	timeOfDayType = reflect.TypeFor[types.TimeOfDay]()
)

// fieldsOf returns the fields of a struct type that are columns.
func fieldsOf(t reflect.Type) ([]field, error) {
	if t.Kind() != reflect.Struct || TypeOf(t) != nil {
		return nil, fmt.Errorf("%s is not a struct: the type of a row must have one field per column", t)
	}
	out, err := appendFields(nil, t, field{typ: t}, nil)
	if err == nil && len(out) == 0 {
		return nil, fmt.Errorf("%s has no exported fields: the type of a row must have one per column", t)
	}
	return out, err
}

// appendFields appends the fields of in, which is row or a struct embedded in it. outer lists the
// enclosing types.
func appendFields(out []field, row reflect.Type, in field, outer []reflect.Type) (_ []field, err error) {
	if slices.Contains(outer, in.typ) {
		return nil, errRecursive
	}
	for f := range in.typ.Fields() {
		c := newField(f.Type)
		c.goName, c.offset, c.via = f.Name, in.offset+f.Offset, in.via
		if !c.parseTags(f.Tag) {
			continue
		}
		// This precedes the export check, because an unexported embedded type may have exported
		// fields. Structs that are column types, such as time.Time, stay whole.
		embedded := f.Anonymous && c.typ.Kind() == reflect.Struct && TypeOf(c.typ) == nil
		switch k := slices.IndexFunc(out, func(o field) bool { return o.name == c.name }); {
		case embedded && !c.named:
			if c.pointer {
				c.via, c.offset = append(slices.Clip(c.via), embedding{c.offset, c.typ}), 0
			}
			if out, err = appendFields(out, row, c, append(outer, in.typ)); err != nil {
				return nil, err
			}
		case !f.IsExported() && !embedded:
		case c.name == "":
			return nil, fmt.Errorf("the tag of field %s of %s has no column name", f.Name, row)
		case k >= 0: // Go lets an outer field shadow an embedded one, but columns share one namespace
			return nil, fmt.Errorf("fields %s and %s of %s are both column %q", out[k].goName, f.Name, row, c.name)
		default:
			if err := c.resolve(append(outer, in.typ)); err != nil {
				return nil, fmt.Errorf("field %s of %s has type %s, which cannot be a column: %w",
					f.Name, row, f.Type, err)
			}
			out = append(out, c)
		}
	}
	return out, nil
}

var errRecursive = errors.New("the type is recursive or too deep; use json.RawMessage")

func newField(t reflect.Type) field {
	if t.Kind() == reflect.Pointer {
		return field{typ: t.Elem(), pointer: true}
	}
	return field{typ: t}
}

// parseTags sets the name and the tags. It returns false if the field is excluded.
func (f *field) parseTags(tag reflect.StructTag) bool {
	own, hasOwn := tag.Lookup("sabot")
	if own == "-" || (!hasOwn && tag.Get("json") == "-") {
		return false
	}
	parts := strings.Split(tag.Get("json"), ",")
	f.name, f.optional = strings.CutSuffix(own, ",optional")
	f.nullIsZero = f.optional || slices.Contains(parts[1:], "omitempty") || slices.Contains(parts[1:], "omitzero")
	switch {
	case f.name != "" || (hasOwn && !f.optional):
		f.named = true
	case parts[0] != "" && tag.Get("json") != "-":
		f.name, f.alias, f.named = parts[0], snake(f.goName), true
	default:
		f.name = snake(f.goName)
	}
	return true
}

// resolve sets the Arrow type and the children.
func (f *field) resolve(outer []reflect.Type) (err error) {
	child := func(t reflect.Type) arrow.DataType {
		c := newField(t)
		err = cmp.Or(err, c.resolve(append(outer, f.typ)))
		f.children = append(f.children, c)
		return cmp.Or(c.arrow, types.JSON)
	}
	switch t, kind := f.typ, f.typ.Kind(); {
	case t == reflect.TypeFor[json.RawMessage]() || (kind == reflect.Interface && t.NumMethod() == 0):
		f.arrow = types.JSON
	case TypeOf(t) != nil:
		f.arrow = TypeOf(t)
	case kind == reflect.Array && t.Elem().Kind() == reflect.Uint8:
		f.arrow = types.Binary
		if reflect.PointerTo(t).Implements(reflect.TypeFor[textual]()) {
			f.arrow = types.String
		}
	case len(outer) > types.MaxDepth || slices.Contains(outer, t):
		return errRecursive
	case (kind == reflect.Slice || kind == reflect.Array) && t.Elem().Size() > 0:
		f.arrow = types.ListOf(child(t.Elem()))
	case kind == reflect.Map:
		f.arrow = types.MapOf(child(t.Key()), child(t.Elem()))
		if err == nil && (f.children[0].pointer || types.Contains(f.children[0].arrow, types.IsJSON)) {
			return errors.New("a map key must not be a pointer or an interface")
		}
		if opaqueStructs[t.Key()] != nil {
			return fmt.Errorf("a map key must not be a %s: use a string", t.Key())
		}
	case kind == reflect.Struct:
		if f.children, err = appendFields(nil, t, field{typ: t}, outer); err == nil && f.children == nil {
			return fmt.Errorf("%s has no exported fields", t)
		}
		f.arrow = types.StructOf(arrowFields(f.children)...)
	default:
		return errors.New(`change its type, or exclude it with the tag sabot:"-"`)
	}
	return err
}

// textual is implemented by identifiers such as UUIDs.
type textual interface {
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}

func arrowFields(fs []field) []arrow.Field {
	out := make([]arrow.Field, len(fs))
	for i, f := range fs {
		out[i] = arrow.Field{Name: f.name, Type: f.arrow, Nullable: f.nullable()}
	}
	return out
}

// TypeOf returns the Arrow type for a scalar Go type, or nil.
func TypeOf(t reflect.Type) arrow.DataType {
	switch k := t.Kind(); {
	case t == timeType:
		return types.TimestampTZ
	case t == intervalType:
		return types.Interval
	case opaqueStructs[t] != nil:
		return opaqueStructs[t].column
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

// typeOfKind relies on Go's basic types having the same names as the column types, apart from two.
var typeOfKind = func() (byKind [reflect.String + 1]arrow.DataType) {
	for name, t := range scalars {
		byKind[t.Kind()] = types.Named(name)
	}
	// In SQL, int has 32 bits and int8 has 64.
	byKind[reflect.Int], byKind[reflect.Int8] = types.Int64, arrow.PrimitiveTypes.Int8
	return byKind
}()

// Schema returns the schema of the columns of a struct type.
func Schema(t reflect.Type) (*arrow.Schema, error) {
	fs, err := fieldsOf(t)
	if err != nil {
		return nil, err
	}
	return arrow.NewSchema(arrowFields(fs), nil), nil
}

// snake converts QuietFrom to quiet_from, and HTTPStatus to http_status.
func snake(name string) string {
	var b strings.Builder
	rs := []rune(name)
	for i, r := range rs {
		beforeLower := i+1 < len(rs) && unicode.IsLower(rs[i+1])
		if unicode.IsUpper(r) && i > 0 && (!unicode.IsUpper(rs[i-1]) || beforeLower) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
