package parser

import (
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/plan"
)

// parseAll applies a rule of the grammar, which must consume the whole source.
func parseAll[T any](source string, rule func(*parser) T) (out T, err error) {
	defer Catch(&err)
	p := &parser{source: source, tokens: scan(source), meter: &meter{}}
	tree := rule(p)
	if p.peek(0).kind != end {
		p.expected("an operator or the end")
	}
	return tree, nil
}

// maxDepth limits the parser's recursion, so that no input overflows the stack.
const maxDepth = 200

type parser struct {
	source string
	tokens []token
	at     int
	depth  int
	meter  *meter

	statements bool // the source is a script, so expressions may contain queries

	// matchClause is "measures" or "define" inside these parts of MATCH_RECOGNIZE.
	matchClause string
}

// peek also counts the work of the parser, so all lookahead must use it.
func (p *parser) peek(ahead int) token {
	p.meter.step()
	return p.tokens[min(p.at+ahead, len(p.tokens)-1)]
}

func (p *parser) next() token {
	t := p.peek(0)
	if t.kind != end {
		p.at++
	}
	return t
}

// sees reports whether the next tokens are the given symbols or keywords.
func (p *parser) sees(keys ...string) bool {
	for i, key := range keys {
		if p.peek(i).key != key {
			return false
		}
	}
	return true
}

// take is like sees, but consumes the tokens if they match.
func (p *parser) take(keys ...string) bool {
	found := p.sees(keys...)
	if found {
		p.at += len(keys)
	}
	return found
}

// takeAny consumes and returns the first of the phrases that matches, or returns "".
func (p *parser) takeAny(phrases ...string) string {
	for _, phrase := range phrases {
		if p.take(strings.Fields(phrase)...) {
			return phrase
		}
	}
	return ""
}

func (p *parser) expect(keys ...string) {
	for _, key := range keys {
		if !p.take(key) {
			p.expected(`"` + key + `"`)
		}
	}
}

func (p *parser) expected(what string) { p.fail("expected %s, not %s", what, p.peek(0)) }

func (p *parser) fail(format string, args ...any) { failAt(p.source, p.peek(0).Start, format, args...) }

func (p *parser) unsupported(message string) {
	panic(&Error{Source: p.source, Offset: p.peek(0).Start, Message: message, State: sqlstate.Unsupported})
}

// refuse fails if the next token is the keyword that begins an unsupported feature.
func (p *parser) refuse(keyword, feature string) {
	if p.sees(keyword) {
		p.unsupported(feature + " is not supported")
	}
}

// spanFrom returns the span from an offset to the last consumed token.
func (p *parser) spanFrom(start int) Span { return Span{start, p.tokens[p.at-1].End} }

// descend counts a level of recursion until the returned function is called.
func (p *parser) descend() (ascend func()) {
	if p.depth++; p.depth > maxDepth {
		p.fail("the expression nests deeper than %d", maxDepth)
	}
	return func() { p.depth-- }
}

func (p *parser) identifier() plan.Identifier {
	if k := p.peek(0).kind; k != word && k != quoted {
		p.expected("a name")
	}
	t := p.next()
	return plan.Identifier{Name: t.text, Quoted: t.kind == quoted}
}

// separated parses one or more items with commas between them.
func separated[T any](p *parser, item func() T) []T {
	items := []T{item()}
	for p.take(",") {
		items = append(items, item())
	}
	return items
}

// until parses zero or more items with commas between them, and the closing symbol.
func (p *parser) until(closing string, item func()) {
	for first := true; !p.take(closing); first = false {
		if !first && !p.take(",") {
			p.expected(`"," or "` + closing + `"`)
		}
		item()
	}
}

func (p *parser) ident() Ident { return Ident{p.peek(0).Span, p.identifier()} }

func (p *parser) qualifiedName() (parts []Ident) {
	for more := true; more; more = p.take(".") {
		parts = append(parts, p.ident())
	}
	return parts
}

// columnList parses an optional list of names in parentheses.
func (p *parser) columnList() []Ident {
	if !p.take("(") {
		return nil
	}
	names := separated(p, p.ident)
	p.expect(")")
	return names
}

func wordSet(words string) map[string]bool {
	set := map[string]bool{}
	for w := range strings.FieldsSeq(words) {
		set[w] = true
	}
	return set
}

// takeFunctionSchema consumes the name of a schema, if a call follows it. All user-defined
// functions share one namespace.
func (p *parser) takeFunctionSchema() bool {
	isName := p.peek(0).kind == word || p.peek(0).kind == quoted
	if !isName || p.peek(1).key != "." || p.peek(3).key != "(" {
		return false
	}
	p.at += 2
	return true
}
