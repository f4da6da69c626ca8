package statement

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
)

// target reads the table that follows the first word of DML. It is zero if there may be several.
func (p *parser) target() connectors.TableName {
	for p.acceptAny("low_priority", "high_priority", "delayed", "quick", "ignore", "into", "from") {
	}
	name := p.name()
	if len(p.tokens) > 0 && !p.peek().is("(", "set", "values", "value", "select", "where") {
		return connectors.TableName{}
	}
	return name
}

// beforeParenthesis has words that may precede a parenthesis without naming a stored function: keywords, and
// the native functions that checksum tools and heartbeats use. A native function hides a stored one of its name.
var beforeParenthesis = strings.Fields(`and as by exists from in index join key not on or select then else
	using value values when where
	bit_xor cast char coalesce concat concat_ws conv convert count crc32 greatest hex if ifnull isnull least left
	length lower lpad max md5 min now right sha1 substring sum unix_timestamp upper utc_timestamp`)

// dml classifies the rest of a statement that writes to a target.
func (p *parser) dml(target connectors.TableName) Statement {
	for i := 1; i < len(p.tokens); i++ {
		word := p.tokens[i-1]
		isName := word.quote != 0 || isWordByte(word.text[0])
		isQualified := i > 1 && p.tokens[i-2].is(".")
		isKnown := word.quote == 0 && slices.Contains(beforeParenthesis, strings.ToLower(word.text))
		if p.tokens[i].is("(") && isName && (isQualified || !isKnown) {
			return Statement{Kind: DML}
		}
	}
	var reads []connectors.TableName
	for len(p.tokens) > 0 {
		switch word := p.next(); {
		case word.is("join", "straight_join"):
			return Statement{Kind: DML}
		case word.is("from", "table") && !p.accept("dual"):
			reads = append(reads, p.name())
			if p.acceptAny("force", "use", "ignore") { // one index hint
				p.skipPast(")")
			}
			if len(p.tokens) > 0 && !p.peek().is(")", "where", "group", "order", "limit") { // more tables may follow
				return Statement{Kind: DML}
			}
		}
	}
	return Statement{Kind: DML, Target: target, Reads: reads}
}
