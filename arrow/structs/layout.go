package structs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"reflect"
	"strings"
)

// Layout describes t in Go syntax, with named types expanded. It lets a program that lacks the
// type, such as the command-line tool, decode the output of the type's Codec.
func Layout(t reflect.Type) string {
	switch {
	case t == timeType:
		return "time.Time"
	case t.Kind() == reflect.Slice:
		return "[]" + Layout(t.Elem())
	case t.Kind() == reflect.Pointer:
		return "*" + Layout(t.Elem())
	case t.Kind() == reflect.Struct:
		fields := make([]string, t.NumField())
		for i := range fields {
			fields[i] = t.Field(i).Name + " " + Layout(t.Field(i).Type)
		}
		return "struct{" + strings.Join(fields, "; ") + "}"
	}
	return t.Kind().String()
}

// TypeOfLayout returns a type whose Codec can decode the bytes of the original type's Codec.
func TypeOfLayout(layout string) (reflect.Type, error) {
	x, err := parser.ParseExpr(layout)
	if err != nil {
		return nil, fmt.Errorf("parse the layout %q: %w", layout, err)
	}
	t, ok := typeOfSyntax(x)
	if !ok {
		return nil, fmt.Errorf("this version of sabot does not know the layout %q", layout)
	}
	return t, nil
}

var scalars = map[string]reflect.Type{
	"bool":    reflect.TypeFor[bool](),
	"string":  reflect.TypeFor[string](),
	"float32": reflect.TypeFor[float32](),
	"float64": reflect.TypeFor[float64](),
	"int":     reflect.TypeFor[int](),
	"int8":    reflect.TypeFor[int8](),
	"int16":   reflect.TypeFor[int16](),
	"int32":   reflect.TypeFor[int32](),
	"int64":   reflect.TypeFor[int64](),
	"uint":    reflect.TypeFor[uint](),
	"uint8":   reflect.TypeFor[uint8](),
	"uint16":  reflect.TypeFor[uint16](),
	"uint32":  reflect.TypeFor[uint32](),
	"uint64":  reflect.TypeFor[uint64](),
}

func typeOfSyntax(x ast.Expr) (reflect.Type, bool) {
	switch x := x.(type) {
	case *ast.Ident:
		t, ok := scalars[x.Name]
		return t, ok
	case *ast.SelectorExpr:
		return timeType, x.Sel.Name == "Time"
	case *ast.StarExpr:
		t, ok := typeOfSyntax(x.X)
		if !ok {
			return nil, false
		}
		return reflect.PointerTo(t), true
	case *ast.ArrayType:
		t, ok := typeOfSyntax(x.Elt)
		if !ok || x.Len != nil {
			return nil, false
		}
		return reflect.SliceOf(t), true
	case *ast.StructType:
		var fields []reflect.StructField
		for _, f := range x.Fields.List {
			t, ok := typeOfSyntax(f.Type)
			if !ok || len(f.Names) != 1 || !f.Names[0].IsExported() {
				return nil, false
			}
			fields = append(fields, reflect.StructField{Name: f.Names[0].Name, Type: t})
		}
		return reflect.StructOf(fields), true
	}
	return nil, false
}
