package kernel

import (
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/sabot-stream/sabot/arrow/types"
)

// registered holds the functions of Register by name.
var registered sync.Map

// goParameters lists the types that a registered function may take.
var goParameters = map[reflect.Type]parameter{
	reflect.TypeFor[string]():  textParam,
	reflect.TypeFor[int64]():   intParam,
	reflect.TypeFor[float64](): floatParam,
}

// Register makes a Go function callable in all expressions of this process, and replaces an earlier one
// of the same name. Its parameters are string, int64 or float64. It returns one of these or bool, and
// perhaps an error, which fails the row. If an argument is null, the result is null without a call.
func Register(name string, f any) error {
	name = strings.ToLower(name)
	if _, builtIn := findBuiltIn(name, nil); builtIn {
		return fmt.Errorf("there is already a built-in function %q: choose another name", name)
	}
	wrong := fmt.Errorf("the function %q is a %T, but must take one or more of string, int64 and float64, and return "+
		"one of these or bool, and perhaps an error", name, f)
	t := reflect.TypeOf(f)
	if t == nil || t.Kind() != reflect.Func || t.NumIn() == 0 {
		return wrong
	}
	returnsError := t.NumOut() == 2 && t.Out(1) == reflect.TypeFor[error]()
	if t.NumOut() != 1 && !returnsError {
		return wrong
	}
	params := make([]parameter, t.NumIn())
	for i := range params {
		var ok bool
		if params[i], ok = goParameters[t.In(i)]; !ok {
			return wrong
		}
	}
	v := reflect.ValueOf(f)
	switch t.Out(0) {
	case reflect.TypeFor[string]():
		registered.Store(name, rowFunction(types.String, callGo[string](v), params...))
	case reflect.TypeFor[int64]():
		registered.Store(name, rowFunction(types.Int64, callGo[int64](v), params...))
	case reflect.TypeFor[float64]():
		registered.Store(name, rowFunction(types.Float64, callGo[float64](v), params...))
	case reflect.TypeFor[bool]():
		registered.Store(name, rowFunction(types.Boolean, callGo[bool](v), params...))
	default:
		return wrong
	}
	return nil
}

// IsRegistered reports whether Register has added a function.
func IsRegistered(name string) bool {
	_, ok := registered.Load(strings.ToLower(name))
	return ok
}

func callGo[T any](f reflect.Value) func(arguments) (T, error) {
	return func(a arguments) (result T, err error) {
		in := make([]reflect.Value, len(a.values))
		for k := range in {
			switch f.Type().In(k).Kind() {
			case reflect.String:
				in[k] = reflect.ValueOf(strings.Clone(a.str(k))) // the function may keep it
			case reflect.Int64:
				in[k] = reflect.ValueOf(a.int64(k))
			default:
				in[k] = reflect.ValueOf(a.float(k))
			}
		}
		out := f.Call(in)
		if len(out) == 2 && !out[1].IsNil() {
			return result, out[1].Interface().(error)
		}
		return out[0].Interface().(T), nil
	}
}
