package parser

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/arrow/types"
)

// QuotedChar is the name of the type that the catalog of Postgres has for single letters.
const QuotedChar = `"char"`

// typeName parses a type, such as double precision, numeric(10, 2) or struct(a int, b text[]).
func (p *parser) typeName() *TypeName {
	defer p.descend()()
	start := p.peek(0).Start
	qualified := p.take("pg_catalog", ".")
	t := &TypeName{Name: p.takeAny("double precision", "character varying", "char varying")}
	// Only the keyword CHAR means char(1).
	if t.Name == "" && p.peek(0).text == "char" && (qualified || p.peek(0).kind == quoted) {
		p.next()
		t.Name = QuotedChar
	} else if t.Name == "" && p.peek(0).kind == text {
		t.Name = strings.ToLower(p.next().text)
	} else if t.Name == "" {
		t.Written = Ident{Identifier: p.identifier()}.Normalized()
		t.Name = strings.ToLower(t.Written)
	}
	if p.statements && p.sees(".") && types.Named(t.Name) == nil { // the dot after a built-in type selects a field
		p.next()
		t.Written = Ident{Identifier: p.identifier()}.Normalized()
		t.Schema, t.Name = t.Name, strings.ToLower(t.Written)
	}
	if qualified {
		t.Written = ""
	}
	// In Postgres' catalog, _int4 is the name of int4[].
	if element, ok := strings.CutPrefix(t.Name, "_"); ok && t.Schema == "" && types.Named(element) != nil {
		t.Name, t.Children = "array", []*TypeName{{Span: p.spanFrom(start), Name: element}}
	}
	if t.Name == "row" {
		t.Name = "struct"
	}
	if p.take("(") {
		p.until(")", func() { p.typeArgument(t) })
	} else if nestedTypes[t.Name] && p.statements && p.take("<") { // as in Flink
		separated(p, func() any { p.typeArgument(t); return nil })
		p.closeAngle()
	}
	if zone := p.takeAny("with time zone", "without time zone"); zone != "" {
		t.Name += " " + zone
	}
	if t.Name == "interval" && standardUnits[p.peek(0).key] { // any other word may be an alias
		p.intervalFields(t)
	}
	// As in Postgres, the declared length of an array is ignored.
	for t.Span = p.spanFrom(start); p.sees("[") || p.take("array"); {
		if p.take("[") {
			if p.peek(0).kind == number {
				p.next()
			}
			p.expect("]")
		}
		t = &TypeName{Span: p.spanFrom(start), Name: "array", Children: []*TypeName{t}}
	}
	return t
}

var nestedTypes = wordSet("struct map array")

// closeAngle consumes a >, which may be the first half of the token >>.
func (p *parser) closeAngle() {
	if p.sees(">>") {
		t := &p.tokens[p.at]
		t.Start, t.text, t.key = t.Start+1, ">", ">"
		return
	}
	p.expect(">")
}

func (p *parser) typeArgument(t *TypeName) {
	switch t.Name {
	case "struct":
		t.Fields = append(t.Fields, p.identifier().Name)
		t.Children = append(t.Children, p.typeName())
	case "map", "array":
		t.Children = append(t.Children, p.typeName())
	default:
		sign := ""
		if t.canonical() == "decimal" && len(t.Modifiers) == 1 { // only a scale may be negative
			sign = p.takeAny("-")
		}
		n, err := strconv.Atoi(sign + p.peek(0).text)
		if err != nil || p.peek(0).kind != number {
			p.expected("an integer")
		}
		p.next()
		t.Modifiers = append(t.Modifiers, n)
	}
}

var modifiableTypes = wordSet("time timestamp timestamptz interval varchar char character numeric decimal")

// seesTypedLiteral reports whether a type and a string follow, as in date '2024-02-29'.
func (p *parser) seesTypedLiteral() bool {
	next := p.peek(1)
	if next.key == "(" && p.peek(2).kind == number && p.peek(3).key == ")" && modifiableTypes[p.peek(0).key] {
		return p.peek(4).kind == text || (p.peek(5).key == "time" && strings.HasPrefix(p.peek(4).key, "with"))
	}
	intervalOfNumber := p.sees("interval") && next.kind == number
	zoneClause := (next.key == "with" || next.key == "without") && p.peek(2).key == "time"
	return next.kind == text || intervalOfNumber || p.sees("double", "precision") || zoneClause
}

// typedLiteral parses a type and a string. The units of an interval follow the string.
func (p *parser) typedLiteral() Expr {
	t := p.typeName()
	if k := p.peek(0).kind; k != text && k != number {
		p.expected("a string")
	}
	value := p.next()
	if t.Name == "interval" {
		p.intervalFields(t)
	}
	return &Cast{Of: &Literal{value.Span, StringLiteral, value.text}, Type: t}
}

// parameterized maps the synonyms of the types that take a length or a precision to one name each.
var parameterized = map[string]string{
	"numeric": "decimal", "dec": "decimal",
	"character varying": "varchar", "char varying": "varchar",
	"character": "char",
}

func (t *TypeName) canonical() string { return cmp.Or(parameterized[t.Name], t.Name) }
