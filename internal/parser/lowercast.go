package parser

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/collation"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	arraytext "github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

func (l *Lowering) cast(c *Cast) plan.Expr {
	t := c.Type
	if t.Defined != nil && t.Defined.base != nil {
		if c.Try && (t.Defined.notNull || t.Defined.checks != nil) {
			l.check(t, errors.New("try_cast does not take a domain with constraints: cast to its base type"))
		}
		return t.Defined.constrain(l.lower(&Cast{c.Span, c.Of, t.Defined.base, c.Try}))
	}
	if t.Collation != "" { // the base of a domain
		uncollated := *t
		uncollated.Collation = ""
		return plan.Call("collate", l.lower(&Cast{c.Span, c.Of, &uncollated, c.Try}), t.Collation)
	}
	plain := *t
	plain.Modifiers = nil
	if digits, ok := t.precision(); ok {
		return plan.Call("round", l.lower(&Cast{c.Span, c.Of, &plain, c.Try}), digits)
	}
	if t.Length() > 0 {
		return plan.Cast(plan.Call("left", l.lower(&Cast{c.Span, c.Of, &plain, c.Try}), t.Length()), types.Varchar)
	}
	if m := t.Modifiers; t.canonical() == "decimal" && len(m) == 2 && m[0] > 0 && m[1] < 0 {
		// A negative scale rounds to tens, hundreds and so on, which makes it a type of whole
		// numbers.
		whole := plain
		whole.Modifiers = []int{m[0] - m[1], 0}
		exact := &Cast{c.Span, c.Of, &plain, c.Try}
		rounded := derived(c, "round", exact, &Literal{c.Span, NumberLiteral, strconv.Itoa(m[1])})
		return l.lower(&Cast{c.Span, rounded, &whole, c.Try})
	}
	if elements := castElements(c); elements != nil {
		return l.lower(derived(c, "array", elements...))
	}
	value := l.lower(c.Of)
	switch name := t.canonical(); {
	case name == "interval" && value.Lit.Kind == "string" && (!c.Try || t.Units != nil):
		e, err := intervalLiteral(t.withUnits(value.Lit.Str))
		l.check(c.Of, err)
		return e
	case t.Units != nil:
		unit := t.Units[len(t.Units)-1]
		if unit == "second" { // keeps its fraction
			unit = "microsecond"
		}
		return plan.Cast(plan.Call("date_trunc", unit, value), types.Interval)
	case t.ConstrainsElements() && mayHaveElements(value):
		l.check(t, errors.New("only a literal or array[...] can be cast to elements of a domain with constraints: "+
			"use its base type"))
	case name == "array" && len(t.Children) == 1 && (value.Op == plan.OpCol || len(value.Args) > 0) &&
		t.Children[0].Fit(plan.Lit(nil)).Op == plan.OpCall:
		l.check(t, errors.New("only a literal or array[...] takes a length or precision for its elements: omit it"))
	case name == "decimal" && t.Modifiers == nil:
		return plan.Expr{Op: plan.OpCast, Args: []plan.Expr{value}, Type: plan.AnyDecimal, Try: c.Try}
	}
	to, err := t.resolve(0)
	if err != nil {
		panic(&Error{Source: l.Source, Offset: t.Start, Message: err.Error(), State: sqlstate.UndefinedObject})
	}
	e := plan.Cast(value, to)
	e.Try = c.Try
	return e
}

// hasConstraints reports whether t is or contains a domain that refuses or changes some values.
func (t *TypeName) hasConstraints() bool {
	if d := t.Defined; d != nil && d.base != nil {
		_, rounds := d.base.precision()
		return d.notNull || d.checks != nil || rounds || d.base.Length() > 0 || d.base.hasConstraints()
	}
	return t.ConstrainsElements()
}

// ConstrainsElements reports whether t is a nested type that contains such a domain. Fit ignores it.
func (t *TypeName) ConstrainsElements() bool {
	return slices.ContainsFunc(t.Children, (*TypeName).hasConstraints)
}

// mayHaveElements is false for null, '{}' and array[].
func mayHaveElements(e plan.Expr) bool {
	return e.Op == plan.OpCol || len(e.Args) > 0 || (e.Lit.Kind == "string" && e.Lit.Str != "{}")
}

// castElements casts each element of an array constructor or literal, so that lengths and scales
// apply as they do to scalars. It returns nil if c needs no such rewrite.
func castElements(c *Cast) (elements []Expr) {
	if c.Type.Name != "array" || len(c.Type.Children) != 1 || c.Try {
		return nil
	}
	t := c.Type.Children[0]
	if t.Modifiers == nil && t.canonical() != "decimal" && !t.hasConstraints() && !hasStringElement(c.Of) {
		return nil
	}
	add := func(e Expr) { elements = append(elements, &Cast{Span: *e.Pos(), Of: e, Type: t}) }
	switch n := c.Of.(type) {
	case *Operation:
		for i := 0; n.Op == "array" && i < len(n.Args); i++ {
			add(n.Args[i])
		}
	case *Literal:
		if !arraytext.ParseArray(n.Text, false, func(s string, null bool) {
			add(&Literal{n.Span, map[bool]LiteralKind{true: NullLiteral, false: StringLiteral}[null], strings.Clone(s)})
		}) {
			return nil
		}
	}
	return elements
}

// hasStringElement reports whether e is an array constructor with a string literal. Under a cast,
// such a literal takes the type of the cast instead of that of its neighbors: array[1,
// 'NaN']::float8[].
func hasStringElement(e Expr) bool {
	o, ok := e.(*Operation)
	return ok && o.Op == "array" && slices.ContainsFunc(o.Args, func(element Expr) bool {
		l, ok := element.(*Literal)
		return ok && l.Kind == StringLiteral
	})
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

// precision returns the p of timestamp(p) and the like, if it is less than that of microseconds.
func (t *TypeName) precision() (int, bool) {
	if len(t.Modifiers) == 1 && t.Modifiers[0] < 6 && t.isTemporal() {
		return t.Modifiers[0], true
	}
	return 0, false
}

func (t *TypeName) isTemporal() bool {
	return strings.HasPrefix(t.Name, "time") || t.Name == "interval"
}

// Fit applies the length, precision or constraints of t to a value that is stored in a column of that
// type. The result has the type of the value.
func (t *TypeName) Fit(value plan.Expr) plan.Expr {
	switch digits, rounds := t.precision(); {
	case t.Defined != nil && t.Defined.base != nil:
		return t.Defined.constrain(t.Defined.base.Fit(value))
	case rounds:
		return plan.Call("round", value, digits)
	case t.Length() > 0:
		return plan.Call("to_varchar", value, t.Length())
	}
	return value
}

// resolve returns the column type that t denotes. depth counts the enclosing types.
func (t *TypeName) resolve(depth int) (arrow.DataType, error) {
	if t.Collation != "" && t.Collation != "default" {
		return t.collated(depth)
	}
	if t.Defined != nil {
		return t.Defined.Type, nil
	}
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
		fields[i].Name = name
		if slices.Contains(t.Fields[:i], name) {
			return nil, fmt.Errorf("the struct has two fields %q", name)
		}
	}
	return types.StructOf(fields...), nil
}

func (t *TypeName) collated(depth int) (arrow.DataType, error) {
	plain := *t
	plain.Collation = ""
	of, err := plain.resolve(depth)
	if err != nil {
		return nil, err
	}
	if !types.Contains(of, types.IsText) {
		return nil, fmt.Errorf("only strings have a collation, not %s", types.Name(of))
	}
	_, err = collation.Named(t.Collation)
	return types.MapLeaves(of, func(leaf arrow.DataType) arrow.DataType { return types.WithCollation(leaf, t.Collation) }), err
}

func (t *TypeName) scalar() (arrow.DataType, error) {
	name, m := t.canonical(), t.Modifiers
	switch {
	case t.Units != nil:
		return nil, errors.New("the type of a column cannot have units: omit them, and cast the value, " +
			"as in v::interval day")
	case name == QuotedChar && m == nil:
		return types.String, nil
	case name == "jsonpath" && m == nil:
		return types.JSONPath, nil
	case (name == "char" || name == "bpchar") && len(m) == 1:
		name = fmt.Sprintf("char(%d)", m[0])
	case name == "decimal" && len(m) == 2 && m[1] < 0:
		return nil, errors.New("the type of a column cannot have a negative scale: use the scale 0, and round the value")
	case name == "decimal" && len(m) == 1:
		name = fmt.Sprintf("decimal(%d, 0)", m[0])
	case name == "decimal" && len(m) == 2:
		name = fmt.Sprintf("decimal(%d, %d)", m[0], m[1])
	case name == "float" && len(m) == 1 && m[0] <= 53: // bits of the mantissa
		if m[0] <= 24 {
			name = "float32"
		}
	case name == "varchar" && (m == nil || (len(m) == 1 && m[0] > 0)): // for the length, see Fit
		return types.Varchar, nil
	case len(m) == 1 && t.isTemporal():
	case len(m) > 0 && types.Named(name) != nil:
		return nil, fmt.Errorf("the type %s takes no such length or precision here: omit it", t.Name)
	}
	if found := types.Named(name); found != nil {
		return found, nil
	}
	if t.canonical() == "decimal" {
		return nil, errors.New("numeric(p, s) takes a precision from 1 to 1000, and a scale from 0 to 1000")
	}
	if feature := MissingFeature(name); feature != "" {
		return nil, fmt.Errorf("the type %q belongs to %s, which is not supported", name, feature)
	}
	return nil, fmt.Errorf("unknown type %q: define it with CREATE TYPE, or use one of boolean, smallint, int, bigint, real, double precision, "+
		"numeric, text, varchar(n), char(n), citext, bytea, date, time, timestamp, timestamptz, interval, json, jsonb, "+
		"uuid, inet, cidr, a range such as daterange, type[], struct(name type, ...), map(key, value)", name)
}

func isBuiltIn(name string) bool { return types.Named((&TypeName{Name: name}).canonical()) != nil }
