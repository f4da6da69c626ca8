package sabot

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan/udf"
)

// keyReader type-checks K against the key columns and returns a getter for the current key. The
// getter calls fail if the key's value does not fit K.
func keyReader[K any](in *arrow.Schema, key []string, h udf.Host, fail func(error)) (func() K, error) {
	k := new(K) // reused, because a local variable would escape on every call
	b := keyBinding{host: h, fail: fail}
	for _, name := range key {
		f, _ := in.FieldsByName(name)
		b.columns = append(b.columns, f[0])
	}
	setters, err := b.bind(reflect.ValueOf(k).Elem())
	read := func() K {
		for _, set := range setters {
			set()
		}
		return *k
	}
	if err != nil || !immutable(reflect.TypeFor[K]()) {
		return read, err
	}
	cache := &keyCache[K]{host: h, read: read}
	b.fail = func(err error) {
		cache.entries = nil // the key must fail again for its next row
		fail(err)
	}
	return cache.key, nil
}

// keyBinding maps the key columns to a Go value.
type keyBinding struct {
	columns []arrow.Field
	host    udf.Host
	fail    func(error)
}

// bind returns the functions that together set v to the current key.
func (b *keyBinding) bind(v reflect.Value) ([]func(), error) {
	t := v.Type()
	hasFields := t.Kind() == reflect.Struct && structs.TypeOf(t) == nil
	if len(b.columns) != 1 || (hasFields && !isDocument(b.columns[0].Type)) {
		return b.bindFields(v)
	}
	set, err := b.setter(v, 0, fmt.Sprintf("the function's key type %s", t))
	if err != nil { // a struct may also wrap a single nested column
		if setters, other := b.bindFields(v); other == nil {
			return setters, nil
		}
	}
	return []func(){set}, err
}

// bindFields maps a composite key to struct fields by position, not by name.
func (b *keyBinding) bindFields(v reflect.Value) (setters []func(), err error) {
	t := v.Type()
	if t.Kind() != reflect.Struct || t.NumField() != len(b.columns) {
		var names []string
		for _, c := range b.columns {
			names = append(names, c.Name)
		}
		return nil, fmt.Errorf("the key has the columns %s, so the function's key type %s must be a struct "+
			"with one field for each, in this order", strings.Join(names, ", "), t)
	}
	setters = make([]func(), len(b.columns))
	for i := 0; i < len(setters) && err == nil; i++ {
		f := t.Field(i)
		setters[i], err = b.setter(v.Field(i), i, fmt.Sprintf("field %s of %s, of type %s", f.Name, t, f.Type))
	}
	return setters, err
}

func isDocument(t arrow.DataType) bool { return types.IsNested(t) || types.IsJSON(t) }

// setter returns a function that sets v to key column i. what names v in errors.
func (b *keyBinding) setter(v reflect.Value, i int, what string) (func(), error) {
	c, t := b.columns[i], underlying(v.Type())
	isByteArray := t.Kind() == reflect.Array && types.IsString(c.Type)
	switch {
	case v.CanSet() && structs.Fits(c.Type, t):
		return keySetter(v, c.Type, i, b.host), nil
	case !v.CanSet() || (!isDocument(c.Type) && !isByteArray && !types.IsExtension(c.Type)):
		return nil, fmt.Errorf("the key column %q has type %s, which does not fit %s", c.Name, types.Name(c.Type), what)
	}
	decode, err := structs.NewKeyDecoder(c.Type, c.Name, v)
	return func() {
		if b.host.Key(i) == nil {
			v.SetZero()
		} else if err := decode(b.host.KeyString(i)); err != nil {
			b.fail(err)
		}
	}, err
}

// keySetter returns a function that sets v to field i of the current key. Strings and int64 have
// fast paths without reflection.
func keySetter(v reflect.Value, t arrow.DataType, i int, h udf.Host) func() {
	switch p := v.Addr().Interface().(type) {
	case *string:
		if t.ID() == arrow.STRING || types.Describe(t).Textual {
			return func() { *p = h.KeyString(i) }
		}
	case *int64:
		if arrow.IsSignedInteger(t.ID()) {
			return func() { *p = h.KeyInt(i) }
		}
	}
	return func() {
		x := h.Key(i)
		if x == nil {
			v.SetZero()
			return
		}
		if v.Kind() == reflect.Pointer {
			v.Set(reflect.New(v.Type().Elem()))
		}
		structs.Set(reflect.Indirect(v), t, x)
	}
}

func underlying(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
