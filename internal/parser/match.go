package parser

import (
	"strconv"

	"github.com/sabot-stream/sabot/internal/plan"
)

// MatchRecognize is an item of FROM with a MATCH_RECOGNIZE clause.
type MatchRecognize struct {
	Span
	Input        From
	PartitionBy  []Expr
	OrderBy      []SortKey
	Measures     []SelectItem
	AllRows      bool
	Skip         plan.Skip
	SkipVariable Ident
	Pattern      plan.Pattern // with normalized names
	PatternSpan  Span
	Within       Expr         // may be nil
	Define       []SelectItem // the alias is the variable
	Alias        Alias
}

// matchRecognize parses the clause after its keyword.
func (p *parser) matchRecognize(input From) From {
	m := &MatchRecognize{Input: input}
	defer func(outer string) { p.matchClause = outer }(p.matchClause)
	p.expect("(")
	if p.take("partition", "by") {
		m.PartitionBy = separated(p, p.expr)
	}
	if m.OrderBy = p.orderBy(); m.OrderBy == nil {
		p.expected(`"order by"`)
	}
	if p.take("measures") {
		p.matchClause = "measures"
		m.Measures = separated(p, func() SelectItem {
			e := p.expr()
			p.expect("as")
			return SelectItem{e, p.ident()}
		})
	}
	if m.AllRows = p.take("all"); m.AllRows {
		p.expect("rows", "per", "match")
		p.takeAny("show empty matches", "omit empty matches") // no pattern has any
		if p.sees("with", "unmatched") {
			p.unsupported("WITH UNMATCHED ROWS is not supported")
		}
	} else if p.take("one") {
		p.expect("row", "per", "match")
	}
	if p.take("after") {
		p.expect("match", "skip")
		m.Skip, m.SkipVariable = p.skipTarget()
	}
	p.expect("pattern", "(")
	start := p.peek(0).Start
	m.Pattern = p.rowPattern()
	m.PatternSpan = p.spanFrom(start)
	p.expect(")")
	m.Within = p.clause("within")
	p.refuse("subset", "SUBSET")
	if p.take("define") {
		p.matchClause = "define"
		m.Define = separated(p, func() SelectItem {
			variable := p.ident()
			p.expect("as")
			return SelectItem{p.expr(), variable}
		})
	}
	p.expect(")")
	m.Alias = p.alias()
	m.Span = p.spanFrom(input.Pos().Start)
	return m
}

func (p *parser) skipTarget() (plan.Skip, Ident) {
	switch p.takeAny("past last row", "to next row", "to first", "to last", "to") {
	case "past last row":
		return plan.SkipPastLastRow, Ident{}
	case "to next row":
		return plan.SkipToNextRow, Ident{}
	case "to first":
		return plan.SkipToFirst, p.ident()
	case "":
		p.expected(`"past last row", "to next row", "to first" or "to last"`)
	}
	return plan.SkipToLast, p.ident()
}

// semantics consumes and returns "running" or "final" before a call, or returns "".
func (p *parser) semantics() string {
	if p.matchClause == "" {
		return ""
	}
	// A column may have one of these names, as in "running AND (...)" or "final BETWEEN (...)".
	next := p.peek(1)
	if next.kind != word || reservedWords[next.key] || infixWords[next.key] || p.peek(2).key != "(" {
		return ""
	}
	if p.sees("final") && p.matchClause == "define" {
		p.fail("FINAL is not allowed in DEFINE, which sees only the match so far")
	}
	return p.takeAny("running", "final")
}

var infixWords = wordSet("and or in between like ilike then else when")

// rowPattern parses alternatives, up to a closing parenthesis.
func (p *parser) rowPattern() plan.Pattern {
	defer p.descend()()
	var choice, sequence []plan.Pattern
	for {
		factor := p.patternPrimary()
		factor.Repeat = p.patternQuantifier()
		sequence = append(sequence, factor)
		// The scanner reads "?|" as one operator, which the quantifier has consumed.
		alternates := p.tokens[p.at-1].key == "?|" || p.take("|")
		if !alternates && !p.sees(")") {
			continue
		}
		choice = append(choice, plan.Pattern{Sequence: sequence})
		sequence = nil
		if !alternates {
			return plan.Pattern{Choice: choice}
		}
	}
}

func (p *parser) patternPrimary() plan.Pattern {
	switch t := p.peek(0); {
	case p.sees("permute", "("):
		p.unsupported("PERMUTE is not supported: list the orders as alternatives, as in (a b | b a)")
	case p.sees("^"), t.kind == word && t.text[len(t.text)-1] == '$', p.sees("$"):
		p.unsupported("the anchors ^ and $ are not supported in a pattern")
	case p.sees("{", "-"):
		p.unsupported("exclusion with {- -} is not supported in a pattern")
	case p.take("("):
		group := p.rowPattern()
		p.expect(")")
		return group
	}
	return plan.Pattern{Variable: p.ident().Normalized()}
}

// patternQuantifier returns nil if there is no quantifier.
func (p *parser) patternQuantifier() *plan.Quantifier {
	var q plan.Quantifier
	switch {
	case p.take("?|"):
		return &plan.Quantifier{Max: 1}
	case p.take("*"): // that is the zero value
	case p.take("+"):
		q.Min = 1
	case p.take("?"):
		q.Max = 1
	case !p.sees("{", "-") && p.take("{"):
		q = p.repetitionBounds()
	default:
		return nil
	}
	q.Reluctant = p.takeAny("?", "?|") != ""
	return &q
}

// repetitionBounds parses the rest of {n}, {n,}, {,m} or {n,m}.
func (p *parser) repetitionBounds() (q plan.Quantifier) {
	count := func() int {
		n, err := strconv.Atoi(p.peek(0).text)
		if err != nil || p.peek(0).kind != number {
			p.expected("a number of repetitions")
		}
		p.next()
		return n
	}
	if !p.sees(",") {
		q.Min = count()
	}
	if p.take(",", "}") {
		return q
	}
	q.Max = q.Min
	if p.take(",") {
		q.Max = count()
	}
	if q.Max < max(1, q.Min) {
		p.fail("the upper bound of this quantifier must be at least %d", max(1, q.Min))
	}
	p.expect("}")
	return q
}
