package parser

import (
	"cmp"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
)

// FunctionName is the name in a call, as Postgres would store it. The schema may be empty.
type FunctionName struct{ Schema, Name string }

// functionName parses the name in a call. The caller has skipped any schema.
func (p *parser) functionName() (name FunctionName) {
	if p.at >= 2 && p.tokens[p.at-1].key == "." {
		name.Schema = cmp.Or(p.tokens[p.at-2].key, p.tokens[p.at-2].text)
	}
	name.Name = Ident{Identifier: p.identifier()}.Normalized()
	return name
}

// syntaxFunctions lists the keywords that look like functions. Postgres does not look them up, so a user's
// function of such a name needs quotes or a schema.
var syntaxFunctions = wordSet("coalesce extract greatest grouping least normalize nullif position trim")

// call parses a function call with its clauses.
func (p *parser) call() Expr {
	isSyntax := syntaxFunctions[p.peek(0).key]
	name := p.functionName()
	c := &Call{Name: strings.ToLower(name.Name), Written: name}
	c.BuiltIn = name.Schema == "pg_catalog" || (isSyntax && name.Schema == "")
	p.expect("(")
	switch c.Name {
	case "cast", "try_cast":
		return p.cast(c.Name == "try_cast")
	case "struct", "struct_pack":
		return p.structFields()
	case "make_interval":
		return p.makeInterval()
	case "extract":
		if p.peek(1).key == "from" {
			return p.extract()
		}
	case "position":
		needle := p.above(precMembership)
		if !p.take(",") {
			p.expect("in")
		}
		c.Args = []Expr{needle, p.expr()}
	case "trim":
		p.trimArguments(c)
	case "substring":
		p.substringArguments(c)
	case "normalize":
		c.Args = []Expr{p.expr()}
		if p.take(",") {
			c.Args = append(c.Args, p.label())
		}
	case "overlay":
		c.Args = separated(p, p.expr)
		p.keywordArguments(c, "placing", "from", "for")
	}
	if c.Args == nil {
		p.arguments(c)
	}
	if !p.take(")") {
		p.expected(`"," or ")"`)
	}
	p.callClauses(c)
	return c
}

func (p *parser) arguments(c *Call) {
	if c.Star = p.take("*"); c.Star || p.sees(")") {
		return
	}
	// DISTINCT and ALL are keywords only if an operand follows.
	next := p.peek(1)
	mayBeKeyword := p.sees("distinct") || p.statements
	isPrefix := prefixPrecedence[next.key] > 0 || next.key == "["
	if next.startsOperand() || (mayBeKeyword && isPrefix) {
		c.Distinct = p.takeAny("distinct", "all") == "distinct"
	}
	for more := true; more; more = !c.Variadic && p.take(",") {
		if assign := p.peek(1).key; assign == "=>" || assign == ":=" {
			name := p.ident()
			p.next()
			c.Named = append(c.Named, SelectItem{p.expr(), name})
			continue
		}
		if c.Named != nil {
			p.fail("an argument without a name cannot follow one with a name")
		}
		c.Variadic = p.peek(1).startsOperand() && p.take("variadic")
		c.Args = append(c.Args, p.expr())
	}
	c.Nulls = p.nullTreatment()
	c.OrderBy = p.orderBy()
}

func (p *parser) nullTreatment() string { return p.takeAny("ignore nulls", "respect nulls") }

// keywordArguments appends one argument for each keyword, up to the first that is missing.
func (p *parser) keywordArguments(c *Call, keywords ...string) {
	for ; len(keywords) > 0 && p.take(keywords[0]); keywords = keywords[1:] {
		c.Args = append(c.Args, p.expr())
		c.BuiltIn = true
	}
}

func (p *parser) substringArguments(c *Call) {
	c.Args = separated(p, p.expr)
	t := p.peek(0)
	if p.take("for") {
		count, from := p.expr(), Expr(&Literal{t.Span, NumberLiteral, "1"})
		if p.take("from") {
			from = p.expr()
		}
		c.Args = append(c.Args, from, count)
		return
	}
	if p.sees("similar") {
		p.keywordArguments(c, "similar")
		p.expect("escape")
		c.Args = append(c.Args, p.expr())
		return
	}
	p.keywordArguments(c, "from", "for")
}

// trimArguments parses [LEADING | TRAILING | BOTH] [characters] [FROM] string.
func (p *parser) trimArguments(c *Call) {
	if p.peek(1).startsOperand() {
		c.Name = map[string]string{"leading": "l", "trailing": "r"}[p.takeAny("leading", "trailing", "both")] + "trim"
	}
	if p.peek(1).startsOperand() {
		p.take("from")
	}
	c.Args = separated(p, p.expr)
	if p.take("from") {
		c.Args = slices.Insert(c.Args, 0, p.expr())
	}
}

// extract parses the rest of extract(part FROM t). Unlike extract('part', t), it keeps fractions.
func (p *parser) extract() Expr {
	part := p.next()
	p.expect("from")
	args := []Expr{&Literal{part.Span, StringLiteral, strings.ToLower(part.text)}, p.expr()}
	p.expect(")")
	return &Operation{Op: "extract", Args: args}
}

// cast parses the rest of cast(a AS type) or cast(a, 'type').
func (p *parser) cast(try bool) Expr {
	c := &Cast{Of: p.expr(), Try: try}
	if p.take(",") {
		t, err := parseAll(p.peek(0).text, (*parser).typeName)
		if p.peek(0).kind != text || err != nil {
			p.expected("a type in a string literal")
		}
		c.Type = t
		t.Span = p.next().Span
	} else {
		p.expect("as")
		c.Type = p.typeName()
	}
	p.expect(")")
	return c
}

// structFields parses the rest of struct(x AS a, b := y, c).
func (p *parser) structFields() Expr {
	o := &Operation{Op: "named_struct"}
	p.until(")", func() {
		if assign := p.peek(1).key; assign == ":=" || assign == "=>" {
			name := p.label()
			p.next()
			o.Args = append(o.Args, name, p.expr())
			return
		}
		value := p.expr()
		if n, ok := value.(*Name); ok && !p.sees("as") {
			o.Args = append(o.Args, &Literal{n.Span, StringLiteral, n.Parts[len(n.Parts)-1].Name}, value)
			return
		}
		p.expect("as")
		o.Args = append(o.Args, p.label(), value)
	})
	return o
}

// callClauses parses IGNORE NULLS, WITHIN GROUP, FILTER and OVER.
func (p *parser) callClauses(c *Call) {
	if c.Nulls == "" {
		c.Nulls = p.nullTreatment()
	}
	if p.take("within", "group") {
		p.expect("(", "order", "by")
		c.WithinGroup = separated(p, p.sortKey)
		p.expect(")")
	}
	if p.take("filter") {
		p.expect("(", "where")
		c.Filter = p.expr()
		p.expect(")")
	}
	if p.take("over") {
		c.Over = p.window()
	}
	if c.Nulls != "" && (c.Over == nil || !plan.AggFunc(c.Name).IsNavigation()) {
		p.fail("%s goes only with lag, lead, first_value, last_value and nth_value, and needs OVER",
			strings.ToUpper(c.Nulls))
	}
}

func (p *parser) orderBy() []SortKey {
	if !p.take("order", "by") {
		return nil
	}
	return separated(p, p.sortKey)
}

func (p *parser) sortKey() SortKey { return p.directionOf(p.expr()) }

// directionOf parses the rest of a sort key.
func (p *parser) directionOf(e Expr) SortKey {
	k := SortKey{Expr: e, Descending: p.takeAny("asc", "desc") == "desc"}
	if !k.Descending && p.take("using") {
		op := p.takeAny("<", ">")
		if op == "" {
			p.expected(`"<" or ">"`)
		}
		k.Descending = op == ">"
	}
	nulls := p.takeAny("nulls first", "nulls last")
	k.NullsFirst = nulls == "nulls first" || (nulls == "" && k.Descending)
	return k
}

func (p *parser) window() *Window {
	if !p.take("(") {
		return &Window{Name: p.identifier().Name}
	}
	w := &Window{}
	if !slices.Contains([]string{"partition", "order", "rows", "range", "groups", ")"}, p.peek(0).key) {
		w.Name = p.identifier().Name
	}
	if p.take("partition", "by") {
		w.PartitionBy = separated(p, p.expr)
	}
	w.OrderBy = p.orderBy()
	if unit := p.takeAny("rows", "range", "groups"); unit != "" {
		between := p.take("between")
		w.Frame = (&Frame{Unit: unit, Start: p.bound()})
		if between {
			p.expect("and")
			w.Frame.End = p.bound()
		}
		w.Frame.Exclude = p.exclusion()
	}
	p.expect(")")
	return w
}

func (p *parser) exclusion() plan.Exclusion {
	if !p.take("exclude") || p.take("no", "others") {
		return ""
	}
	rows := p.takeAny(string(plan.ExcludeCurrentRow), string(plan.ExcludeGroup), string(plan.ExcludeTies))
	if rows == "" {
		p.expected(`"current row", "group", "ties" or "no others"`)
	}
	return plan.Exclusion(rows)
}

func (p *parser) bound() (b Bound) {
	if p.take("current", "row") {
		return b
	}
	if !p.take("unbounded") {
		b.Offset = p.above(precNot)
	}
	b.Direction = map[string]int{"preceding": -1, "following": 1}[p.takeAny("preceding", "following")]
	if b.Direction == 0 {
		p.expected(`"preceding" or "following"`)
	}
	return b
}
