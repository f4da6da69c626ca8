package sabot

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/structs"
	"github.com/sabot-stream/sabot/internal/base"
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
		if !keyFits(underlying(t), types[0]) {
			return nil, fmt.Errorf("the key column %q has type %s, which does not fit the function's key type %s",
				key[0], types[0], t)
		}
		// Reuse one value, because a local variable would escape on every call.
		k := new(K)
		set := keySetter(reflect.ValueOf(k).Elem(), 0, h)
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
		if !f.IsExported() || !keyFits(underlying(f.Type), types[i]) {
			return nil, fmt.Errorf("the key column %q has type %s, which does not fit field %s of %s, of type %s",
				key[i], types[i], f.Name, t, f.Type)
		}
	}
	k := new(K)
	set := make([]func(), len(key))
	for i := range key {
		set[i] = keySetter(reflect.ValueOf(k).Elem().Field(i), i, h)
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
func keySetter(v reflect.Value, i int, h udf.Host) func() {
	switch p := v.Addr().Interface().(type) {
	case *string:
		return func() { *p = h.KeyString(i) }
	case *int64:
		return func() { *p = h.KeyInt(i) }
	}
	return func() {
		v.SetZero()
		setKey(v, h.Key(i))
	}
}

func underlying(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// keyFits reports whether a field of type t can hold the values of a key column.
func keyFits(t reflect.Type, col arrow.DataType) bool {
	want := structs.TypeOf(t)
	return want != nil && (arrow.TypeEqual(want, col) || t.Kind() == reflect.Int && arrow.IsSignedInteger(col.ID()) ||
		t.Kind() == reflect.Int64 && arrow.IsSignedInteger(col.ID()) ||
		t.Kind() == reflect.Float64 && col.ID() == arrow.FLOAT32 ||
		arrow.TypeEqual(want, &arrow.TimestampType{Unit: arrow.Microsecond}) && col.ID() == arrow.DATE32)
}

// setKey sets a field of a key from the host's canonical value. Null becomes the zero value, or
// nil for a pointer.
func setKey(v reflect.Value, x any) {
	if x == nil {
		return
	}
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	if v.Type() == reflect.TypeFor[time.Time]() {
		if us, ok := x.(int64); ok {
			v.Set(reflect.ValueOf(base.Time(us).UTC()))
		}
		return
	}
	v.Set(reflect.ValueOf(x).Convert(v.Type()))
}
