package parser

import (
	"slices"
	"strings"
)

// CopyFormatOf returns the format of a statement that copies to STDOUT, or nil for any other.
func CopyFormatOf(s Statement) *CopyFormat {
	switch s := s.(type) {
	case *CopyOut:
		return s.Format
	case *Subscribe:
		return s.Copy
	}
	return nil
}

func (p *parser) copyTo() Statement {
	var query *Query
	switch {
	case p.take("("): // as a subquery, it could not stop early at its LIMIT
		query = p.query()
		p.expect(")")
	case p.seesQuery(0):
		query = p.query()
	default:
		query = selectFrom(p.tableOrFile(), p.columnList())
	}
	if p.sees("from") {
		p.unsupported("COPY FROM is not supported: write INSERT INTO t SELECT * FROM 'file'")
	}
	p.expect("to")
	if p.take("stdout") {
		return &CopyOut{Query: query, Format: p.copyFormat()}
	}
	s := &Copy{Query: query, URL: p.quoted("a file name")}
	if p.take("with") || p.sees("(") {
		s.Options = p.options()
	}
	return s
}

// copyFormat parses the options of COPY TO STDOUT, in parentheses or in the syntax before Postgres 9.0.
func (p *parser) copyFormat() *CopyFormat {
	f, given := &CopyFormat{}, map[string]bool{}
	option := func() {
		start := p.peek(0).Start
		name := p.copyOption(f)
		if given[name] {
			failAt(p.source, start, "the option %s is given twice", strings.ToUpper(name))
		}
		given[name] = true
	}
	p.take("with")
	if p.take("(") {
		p.until(")", option)
	} else {
		for p.peek(0).kind == word {
			option()
		}
	}
	f.applyDefaults(given)
	if conflict := f.conflict(given); conflict != "" {
		p.unsupported(conflict)
	}
	return f
}

// copyOption parses one option into f, and returns its name.
func (p *parser) copyOption(f *CopyFormat) (name string) {
	name = p.takeAny("format", "csv", "binary", "header", "freeze", "delimiter", "null", "quote", "escape",
		"force_quote", "force quote", "encoding")
	p.take("as")
	switch name {
	case "format", "csv", "binary":
		if name == "format" {
			name = p.choice("text", "csv", "binary")
		}
		f.CSV, f.Binary = name == "csv", name == "binary"
		return "format"
	case "header":
		f.Header = p.optionalBoolean()
	case "freeze": // it only affects COPY FROM
		p.optionalBoolean()
	case "delimiter":
		f.Delimiter = p.character()
	case "quote":
		f.Quote = p.character()
	case "escape":
		f.Escape = p.character()
	case "null":
		f.Null = p.quoted("the text of a null")
	case "encoding":
		if p.peek(0).kind == word {
			f.Encoding = p.next().text
		} else {
			f.Encoding = p.quoted("the name of an encoding")
		}
	case "force_quote", "force quote":
		p.forceQuote(f)
		return "force_quote"
	default:
		p.expected("FORMAT, HEADER, DELIMITER, NULL, QUOTE, ESCAPE, FORCE_QUOTE or ENCODING")
	}
	return name
}

func (p *parser) forceQuote(f *CopyFormat) {
	f.QuoteAll = p.take("*")
	if f.QuoteAll {
		return
	}
	columns := p.columnList()
	if columns == nil {
		columns = separated(p, p.ident)
	}
	for _, c := range columns {
		f.Quoted = append(f.Quoted, c.Normalized())
	}
}

// choice parses one of some words, with or without quotes.
func (p *parser) choice(words ...string) string {
	if !slices.Contains(words, strings.ToLower(p.peek(0).text)) {
		p.expected(strings.Join(words, " or "))
	}
	return strings.ToLower(p.next().text)
}

// optionalBoolean returns true unless a false value follows.
func (p *parser) optionalBoolean() bool {
	switch strings.ToLower(p.peek(0).text) {
	case "false", "off", "0":
		p.next()
		return false
	case "true", "on", "1":
		p.next()
	}
	return true
}

func (p *parser) character() byte {
	if t := p.peek(0); t.kind == text && len(t.text) != 1 {
		p.unsupported("this option of COPY takes a single ASCII character")
	}
	return p.quoted("a character")[0]
}

func (f *CopyFormat) applyDefaults(given map[string]bool) {
	delimiter, null := byte('\t'), `\N`
	if f.CSV {
		delimiter, null = ',', ""
	}
	if !given["delimiter"] {
		f.Delimiter = delimiter
	}
	if !given["null"] {
		f.Null = null
	}
	if !given["quote"] {
		f.Quote = '"'
	}
	if !given["escape"] {
		f.Escape = f.Quote
	}
}

// conflict says why options do not apply or would make the output ambiguous. It is empty if they are valid.
func (f *CopyFormat) conflict(given map[string]bool) string {
	delimiter := string(f.Delimiter)
	switch {
	case f.Binary && (given["delimiter"] || given["null"] || f.Header):
		return "the binary format has no DELIMITER, NULL or HEADER"
	case !f.CSV && (given["quote"] || given["escape"] || given["force_quote"]):
		return "QUOTE, ESCAPE and FORCE_QUOTE need FORMAT csv"
	case strings.ContainsAny(delimiter+f.Null, "\r\n"):
		return "DELIMITER and NULL cannot contain a line break"
	case !f.CSV && strings.Contains(`\.0123456789abcdefghijklmnopqrstuvwxyz`, delimiter):
		return "this DELIMITER could be part of an escape sequence: choose another, or use FORMAT csv"
	case strings.Contains(f.Null, delimiter):
		return "NULL cannot contain the DELIMITER"
	case f.CSV && strings.Contains(delimiter+f.Null, string(f.Quote)):
		return "DELIMITER and NULL cannot contain the QUOTE"
	}
	return ""
}
