package parser

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/plan"
)

// function returns a call. The functions listed here take literal arguments or have operations of
// their own.
func function(name string, args []plan.Expr) (plan.Expr, error) {
	want := map[string]int{"cast": 2, "truncate": 2, "extract": 2, "time": 1}
	if n, ok := want[name]; ok && len(args) != n {
		return plan.Expr{}, fmt.Errorf("%s takes %d arguments, not %d", name, n, len(args))
	}
	switch name {
	case "coalesce":
		if len(args) == 0 {
			return plan.Expr{}, errors.New("coalesce takes one argument or more")
		}
		all := make([]any, len(args))
		for i, a := range args {
			all[i] = a
		}
		return plan.Coalesce(all...), nil
	case "cast":
		s, err := literal(args[1])
		t := TypeNamed(s)
		if err == nil && t == nil {
			err = fmt.Errorf("unknown type %q: use one of %s", s, TypeNames)
		}
		return plan.Cast(args[0], t), err
	case "truncate":
		s, err := literal(args[1])
		if err != nil {
			return plan.Expr{}, err
		}
		d, err := Duration(s)
		return plan.TruncateTime(args[0], d), err
	case "extract":
		s, err := literal(args[0])
		return plan.Extract(s, args[1]), err
	case "time":
		s, err := literal(args[0])
		if err != nil {
			return plan.Expr{}, err
		}
		t, err := time.Parse(time.RFC3339Nano, s)
		return plan.Lit(t), err
	}
	all := make([]any, len(args))
	for i, a := range args {
		all[i] = a
	}
	return plan.Call(name, all...), nil // package kernel checks the name and the arguments
}

// literal returns the text of an argument that must be a text literal.
func literal(e plan.Expr) (string, error) {
	if e.Op != plan.OpLit || e.Lit.Kind != "string" {
		return "", errors.New("this argument must be text in quotes")
	}
	return e.Lit.Str, nil
}

// types are the column types without parameters, by name.
var types = map[string]arrow.DataType{
	"binary":    arrow.BinaryTypes.Binary,
	"bool":      arrow.FixedWidthTypes.Boolean,
	"int64":     arrow.PrimitiveTypes.Int64,
	"int32":     arrow.PrimitiveTypes.Int32,
	"uint64":    arrow.PrimitiveTypes.Uint64,
	"float64":   arrow.PrimitiveTypes.Float64,
	"string":    arrow.BinaryTypes.String,
	"timestamp": &arrow.TimestampType{Unit: arrow.Microsecond},
	"date":      arrow.FixedWidthTypes.Date32,
}

// otherNames has the names by which Arrow, and so messages and plans, or databases know the same types.
var otherNames = map[string]string{
	"utf8":          "string",
	"text":          "string",
	"varchar":       "string",
	"double":        "float64",
	"float":         "float64",
	"bigint":        "int64",
	"integer":       "int64",
	"int":           "int64",
	"boolean":       "bool",
	"date32":        "date",
	"timestamp[us]": "timestamp",
}

// TypeNames lists the names that TypeNamed knows, for messages.
const TypeNames = "binary, bool, date, decimal(p, s), float64, int32, int64, string, timestamp, uint64"

// TypeNamed returns the type with the given name, or nil. decimal(10, 2) has ten digits, two of
// them after the decimal point.
func TypeNamed(name string) arrow.DataType {
	name = strings.ToLower(name)
	if d := decimal.TypeNamed(name); d != nil {
		return d
	}
	if same, ok := otherNames[name]; ok {
		name = same
	}
	return types[name]
}
