package sabot

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/internal/udf"
)

// keyReader type-checks K against the key columns and returns a getter for the current key.
func keyReader[K any](in *arrow.Schema, key []string, h udf.Host) (func() K, error) {
	read, err := keyDecoder[K](in, key, h)
	if err != nil || !immutable(reflect.TypeFor[K]()) {
		return read, err
	}
	return (&keyCache[K]{host: h, read: read}).key, nil
}

// keyDecoder is keyReader without a cache.
func keyDecoder[K any](in *arrow.Schema, key []string, h udf.Host) (func() K, error) {
	t := reflect.TypeFor[K]()
	types := make([]arrow.DataType, len(key))
	for i, name := range key {
		f, _ := in.FieldsByName(name)
		types[i] = f[0].Type
	}
	if len(key) == 1 && structs.TypeOf(underlying(t)) != nil {
		if !structs.Fits(types[0], underlying(t)) {
			return nil, fmt.Errorf("the key column %q has type %s, which does not fit the function's key type %s",
				key[0], types[0], t)
		}
		// Reuse one value, because a local variable would escape on every call.
		k := new(K)
		set := keySetter(reflect.ValueOf(k).Elem(), types[0], 0, h)
		return func() K {
			set()
			return *k
		}, nil
	}
	// A composite key maps to struct fields by position, not by name.
	if t.Kind() != reflect.Struct || t.NumField() != len(key) {
		return nil, fmt.Errorf("the key has the columns %s, so the function's key type %s must be a struct "+
			"with one field for each, in this order", strings.Join(key, ", "), t)
	}
	for i := range key {
		f := t.Field(i)
		if !f.IsExported() || !structs.Fits(types[i], underlying(f.Type)) {
			return nil, fmt.Errorf("the key column %q has type %s, which does not fit field %s of %s, of type %s",
				key[i], types[i], f.Name, t, f.Type)
		}
	}
	k := new(K)
	set := make([]func(), len(key))
	for i := range key {
		set[i] = keySetter(reflect.ValueOf(k).Elem().Field(i), types[i], i, h)
	}
	return func() K {
		for _, f := range set {
			f()
		}
		return *k
	}, nil
}

// keySetter returns a function that sets v to field i of the current key. Strings and int64 have
// fast paths without reflection.
func keySetter(v reflect.Value, t arrow.DataType, i int, h udf.Host) func() {
	switch p := v.Addr().Interface().(type) {
	case *string:
		if t.ID() == arrow.STRING {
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
