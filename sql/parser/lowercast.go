package parser

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// sqlTypes maps Postgres' type names to column types. It takes precedence over the type table,
// in which int has 64 bits and int8 has 8.
var sqlTypes = map[string]string{
	"tinyint": "int8",
	"int":     "int32", "integer": "int32", "int8": "int64",
	"numeric": "decimal", "dec": "decimal",
	"character varying": "varchar", "jsonb": "json",
	"oid": "int64", "name": "text",

	"timestamp without time zone": "timestamp_ntz",
	"timestamp with time zone":    "timestamptz",
	"time without time zone":      "time",
}

func (t *TypeName) canonical() string { return cmp.Or(sqlTypes[t.Name], t.Name) }

func (l *Lowering) cast(c *Cast) plan.Expr {
	value, t := l.lower(c.Of), c.Type
	switch name := t.canonical(); {
	case name == "interval" && value.Lit.Kind == "string" && !c.Try && t.Modifiers == nil:
		e, err := intervalLiteral(value.Lit.Str)
		l.check(c.Of, err)
		return e
	case name == "varchar" && len(t.Modifiers) == 1 && t.Modifiers[0] > 0:
		return plan.Call("left", plan.Cast(value, types.String), t.Modifiers[0])
	case name == "decimal" && t.Modifiers == nil:
		return plan.Expr{Op: plan.OpCast, Args: []plan.Expr{value}, Type: plan.AnyDecimal, Try: c.Try}
	}
	to, err := t.resolve(0)
	if err != nil {
		panic(&Error{Source: l.Source, Offset: t.Start, Message: err.Error(), State: UndefinedObject})
	}
	e := plan.Cast(value, to)
	e.Try = c.Try
	return e
}

// Type returns the column type that t denotes.
func (t *TypeName) Type() (arrow.DataType, error) { return t.resolve(0) }

// Length returns the n of varchar(n), and otherwise 0.
func (t *TypeName) Length() int {
	if t.canonical() == "varchar" && len(t.Modifiers) == 1 {
		return t.Modifiers[0]
	}
	return 0
}

// resolve returns the column type that t denotes. depth counts the enclosing types.
func (t *TypeName) resolve(depth int) (arrow.DataType, error) {
	if t.Children == nil {
		return t.scalar()
	}
	if depth >= types.MaxDepth {
		return nil, fmt.Errorf("the type nests deeper than %d", types.MaxDepth)
	}
	fields := make([]arrow.Field, len(t.Children))
	for i, child := range t.Children {
		var err error
		if fields[i].Type, err = child.resolve(depth + 1); err != nil {
			return nil, err
		}
	}
	switch {
	case t.Name == "array":
		return types.ListOf(fields[0].Type), nil
	case t.Name == "map" && len(fields) == 2:
		return types.MapOf(fields[0].Type, fields[1].Type), nil
	case t.Name == "map":
		return nil, errors.New("a map has a key type and a value type, as in map(text, int)")
	}
	for i, name := range t.Fields {
		if fields[i].Name = name; slices.Contains(t.Fields[:i], name) {
			return nil, fmt.Errorf("the struct has two fields %q", name)
		}
	}
	return types.StructOf(fields...), nil
}

func (t *TypeName) scalar() (arrow.DataType, error) {
	name, m := t.canonical(), t.Modifiers
	switch {
	case name == "decimal" && len(m) == 0:
		name = fmt.Sprintf("decimal(38, %d)", plan.DefaultScale)
	case name == "decimal" && len(m) == 1:
		name = fmt.Sprintf("decimal(%d, 0)", m[0])
	case name == "decimal" && len(m) == 2:
		name = fmt.Sprintf("decimal(%d, %d)", m[0], m[1])
	case name == "float" && len(m) == 1 && m[0] <= 53: // bits of the mantissa
		if m[0] <= 24 {
			name = "float32"
		}
	case name == "varchar" && len(m) == 1 && m[0] > 0: // see Length
	case len(m) == 1 && m[0] == 6 && strings.HasPrefix(name, "time"): // microseconds
	case len(m) > 0 && types.Named(name) != nil:
		return nil, fmt.Errorf("the type %s takes no such length or precision here: omit it", t.Name)
	}
	if found := types.Named(name); found != nil {
		return found, nil
	}
	return nil, fmt.Errorf("unknown type %q: use one of %s", name, types.AllNames())
}
