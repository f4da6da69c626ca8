package plan

import (
	"encoding/json"
	"reflect"
	"strings"
	"unicode/utf8"
)

// Stored returns the plan that decoding the result of Encode would give, in a fraction of the time.
// Encode must have succeeded. The two plans share their expressions and columns, which are
// immutable. The next edit can therefore recognize an unchanged projection by its address.
func (p *Plan) Stored() (stored Plan) {
	storedFields{}.copy(reflect.ValueOf(&stored).Elem(), reflect.ValueOf(p.complete()).Elem())
	return stored
}

// storedFields caches the fields of each struct type that JSON includes.
type storedFields map[reflect.Type][]storedField

type storedField struct {
	index      int
	omitsEmpty bool // an empty slice or map becomes nil
}

func (s storedFields) of(t reflect.Type) []storedField {
	fields, isKnown := s[t]
	if isKnown {
		return fields
	}
	for f := range t.Fields() {
		if tag := f.Tag.Get("json"); f.IsExported() && tag != "-" {
			hasLength := f.Type.Kind() == reflect.Slice || f.Type.Kind() == reflect.Map
			fields = append(fields, storedField{f.Index[0], hasLength && strings.Contains(tag, ",omitempty")})
		}
	}
	s[t] = fields
	return fields
}

// copy sets a zero value to the stored form of another value.
func (s storedFields) copy(to, from reflect.Value) {
	if from.IsZero() && !from.CanFloat() { // A literal keeps the sign of -0.
		return
	}
	switch t := from.Type(); t.Kind() {
	case reflect.String:
		if text := from.String(); utf8.ValidString(text) {
			to.SetString(text)
		} else {
			roundTrip(to, from)
		}
	case reflect.Pointer:
		to.Set(reflect.New(t.Elem()))
		s.copy(to.Elem(), from.Elem())
	case reflect.Struct:
		fields := s.of(t)
		if len(fields) == 0 { // such as time.Time
			roundTrip(to, from)
		}
		for _, f := range fields {
			if value := from.Field(f.index); !f.omitsEmpty || value.Len() > 0 {
				s.copy(to.Field(f.index), value)
			}
		}
	case reflect.Slice:
		if canShare(from.Interface()) {
			to.Set(from.Slice3(0, from.Len(), from.Len()))
			return
		}
		to.Set(reflect.MakeSlice(t, from.Len(), from.Len()))
		fallthrough
	case reflect.Array:
		for i := range from.Len() {
			s.copy(to.Index(i), from.Index(i))
		}
	case reflect.Map:
		to.Set(reflect.MakeMapWithSize(t, from.Len()))
		for entry := from.MapRange(); entry.Next(); {
			key, value := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
			s.copy(key, entry.Key())
			s.copy(value, entry.Value())
			to.SetMapIndex(key, value)
		}
	case reflect.Interface:
		roundTrip(to, from)
	default:
		to.Set(from)
	}
}

func roundTrip(to, from reflect.Value) {
	encoded, _ := json.Marshal(from.Interface()) // Encode has succeeded
	_ = json.Unmarshal(encoded, to.Addr().Interface())
}

// canShare reports whether a slice is immutable, and equals its stored form.
func canShare(slice any) bool {
	switch values := slice.(type) {
	case []byte:
		return true
	case []Expr:
		return areStored(values)
	case []Column:
		for _, c := range values {
			if !areValid(c.Name, c.Type) {
				return false
			}
		}
		return true
	}
	return false
}

func areStored(exprs []Expr) bool {
	for i := range exprs {
		e := &exprs[i]
		hasOmitted := e.Agg != nil || e.KeepName || e.Path != nil || (e.Args != nil && len(e.Args) == 0)
		isValid := areValid(string(e.Op), e.Column, e.Lit.Kind, e.Lit.Str, e.Type, e.Part, e.Func, e.Name)
		if hasOmitted || !isValid || !areStored(e.Args) {
			return false
		}
	}
	return true
}

func areValid(texts ...string) bool {
	for _, text := range texts {
		if text != "" && !utf8.ValidString(text) {
			return false
		}
	}
	return true
}
