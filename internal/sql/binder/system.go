package binder

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/pgtypes"
)

// system binds a call of a scalar system function, or a cast to a system type.
func (k *block) system(tree parser.Expr) (e plan.Expr, ok bool) {
	switch n := tree.(type) {
	case *parser.Call:
		if f := k.systemFunction(n.Name); f != nil && !k.isSystemSet(n.Name) {
			return k.callSystem(n, f, k.exprs(n.Args)...), true
		}
	case *parser.Cast:
		if t := k.systemType(n.Type); t != nil {
			return k.castToSystem(n, t), true
		}
	}
	return e, false
}

// systemType returns the system type, or the array of one, that a name denotes, or else nil.
func (b *Binder) systemType(name *parser.TypeName) arrow.DataType {
	_, hasCatalog := b.env.Catalog.(SystemCatalog)
	switch {
	case !hasCatalog, name.Defined != nil, name.Modifiers != nil, name.Name == "char":
		return nil
	case name.Schema != "" && name.Schema != "information_schema": // such as the domain public.name
		return nil
	case name.Name == "array" && len(name.Children) == 1:
		if element := b.systemType(name.Children[0]); element != nil {
			return types.ListOf(element)
		}
	case name.Name == parser.QuotedChar:
		return types.SystemChar
	case name.Name == "aclitem", name.Name == "pg_node_tree": // the catalog has these as text
		return types.String
	case name.Name == "anyarray":
		return types.ListOf(types.String)
	case name.Schema == "information_schema":
		return standardDomains[name.Name]
	}
	return types.System(name.Name)
}

// standardDomains has the base types of the domains of information_schema.
var standardDomains = map[string]arrow.DataType{
	"sql_identifier": types.SystemName, "character_data": types.Varchar, "yes_or_no": types.Varchar,
	"cardinal_number": types.Int32, "time_stamp": types.TimestampTZ,
}

func (k *block) castToSystem(c *parser.Cast, t arrow.DataType) plan.Expr {
	if types.Contains(t, types.IsReference) {
		return k.castToReference(c, t)
	}
	e := k.infer(k.expr(c.Of), t)
	if types.Is(t, types.SystemChar) && types.IsInteger(k.MustTypeOf(e)) {
		e = plan.Call("chr", e)
	} else if types.Is(t, types.SystemChar) {
		e = plan.Call("left", e, 1)
	}
	e = k.inStyle(c, plan.Cast(e, t))
	e.Try = c.Try
	return k.withSystemArrays(c, e)
}

// castToReference binds a cast to a type such as regclass, or to an array of one.
func (k *block) castToReference(c *parser.Cast, t arrow.DataType) plan.Expr {
	if c.Try {
		k.fail(c, sqlstate.Unsupported, "try_cast does not take this type: use a function such as to_regclass")
	}
	if t.ID() == arrow.LIST {
		return k.castEach(c)
	}
	e := k.callSystem(c, k.systemFunction(c.Type.Name), k.expr(c.Of))
	if _, isLiteral := c.Of.(*parser.Literal); !isLiteral {
		return e
	}
	// As in Postgres, an unknown name fails the statement even if there are no rows.
	v, null := k.evaluate(c, e)
	if null {
		return plan.Cast(nil, t)
	}
	return plan.Cast(fmt.Sprint(types.OIDOf(v.Bytes), " ", v.Bytes[types.OIDSize:]), t)
}

// castEach binds a cast to an array as ARRAY(SELECT unnest(a::text[])::element), because the cast
// of an element needs the catalog.
func (k *block) castEach(c *parser.Cast) plan.Expr {
	list := k.withSystemArrays(c, plan.Cast(k.expr(c.Of), types.ListOf(types.String)))
	elements := &parser.Call{Span: c.Span, Name: "unnest",
		Args: []parser.Expr{&bound{c.Span, k.later(c, "list", list)}}}
	cast := &parser.Cast{Span: c.Span, Of: elements, Type: c.Type.Children[0]}
	query := &parser.Query{Span: c.Span, Body: &parser.Select{Span: c.Span, Items: []parser.SelectItem{{Expr: cast}}}}
	return plan.If(list.IsNull(), nil, k.expr(&parser.Subquery{Span: c.Span, Kind: parser.ArraySubquery, Query: query}))
}

// typeNameOf binds pg_typeof, whose result is a regtype, or a text if there is no catalog.
func (k *block) typeNameOf(arg parser.Expr) plan.Expr {
	if style := k.env.Style; style.QuotesAll {
		k.fail(arg, sqlstate.Unsupported, "pg_typeof depends on the database's quote_all_identifiers: %s",
			style.Remedy("quote_all_identifiers"))
	}
	e := k.expr(arg)
	element, isArray := pgtypes.Of(k.typeOf(arg, e))
	_, isLiteral := arg.(*parser.Literal)
	switch {
	case isLiteral && isUntyped(e):
		element = pgtypes.Unknown
	case types.Contains(k.typeOf(arg, e), func(t arrow.DataType) bool { return t.ID() == arrow.STRUCT }):
		element = pgtypes.Record
	}
	oid, name := element.OID, element.SQLName
	if isArray {
		oid, name = element.ArrayOID, name+"[]"
	}
	if _, hasCatalog := k.env.Catalog.(SystemCatalog); hasCatalog {
		return plan.Cast(fmt.Sprint(oid, " ", name), types.System("regtype"))
	}
	return plan.Cast(name, types.String)
}
