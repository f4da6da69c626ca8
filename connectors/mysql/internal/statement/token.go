package statement

import (
	"slices"
	"strings"
)

// token is a word, a quoted name, a string or a punctuation mark.
type token struct {
	text  string // without quotes
	quote byte   // 0 if it has none
}

// tokens is the unread rest of a statement.
type tokens []token

// Dialect has the settings on which the tokens of a statement depend. They must be the server's: any user can
// put a statement into the log, and must not make it look like a change of another user's table.
type Dialect struct {
	MariaDB            bool
	NoBackslashEscapes bool // as in the SQL mode
	ANSIQuotes         bool // as in the SQL mode
}

// tokenize splits a statement, and drops its comments. The content of a versioned comment counts:
// if the server has skipped one, it logs it as an ordinary comment.
func (d Dialect) tokenize(s string) (all tokens) {
	inVersioned := false
	for s != "" {
		switch c := s[0]; {
		case c <= ' ':
			s = s[1:]
		case strings.HasPrefix(s, "/*!"), d.MariaDB && strings.HasPrefix(s, "/*M!"):
			_, s, _ = strings.Cut(s, "!")
			s, inVersioned = d.withoutVersion(s), true
		case inVersioned && strings.HasPrefix(s, "*/"):
			s, inVersioned = s[2:], false
		case strings.HasPrefix(s, "/*"):
			_, s, _ = strings.Cut(s[2:], "*/")
		case c == '#', len(s) > 2 && s[:2] == "--" && (s[2] <= ' ' || s[2] == '\x7f'):
			_, s, _ = strings.Cut(s, "\n")
		case c == '`', c == '"', c == '\'':
			t := token{quote: c}
			isName := c == '`' || (c == '"' && d.ANSIQuotes)
			t.text, s = unquote(s, !d.NoBackslashEscapes && !isName)
			all = append(all, t)
		default:
			n := 1
			for isWordByte(c) && n < len(s) && isWordByte(s[n]) {
				n++
			}
			all = append(all, token{text: s[:n]})
			s = s[n:]
		}
	}
	return all
}

// withoutVersion removes the version from the content of a versioned comment. It has five or six digits, and
// any other digits begin a word.
func (d Dialect) withoutVersion(s string) string {
	switch digits := len(s) - len(strings.TrimLeft(s, "0123456789")); {
	case digits < 5:
		return s
	case digits > 5 && (d.MariaDB || (len(s) > 6 && s[6] <= ' ')):
		return s[6:]
	}
	return s[5:]
}

func isWordByte(c byte) bool {
	isLetter := 'a' <= c|0x20 && c|0x20 <= 'z'
	isDigit := '0' <= c && c <= '9'
	return isLetter || isDigit || c == '_' || c == '$' || c >= 0x80
}

// unquote reads the quoted text at the start of s.
func unquote(s string, backslashEscapes bool) (text, rest string) {
	var b strings.Builder
	for i := 1; i < len(s); i++ {
		c, isLast := s[i], i+1 == len(s)
		switch {
		case c == '\\' && backslashEscapes && !isLast:
			i++
			c = s[i]
			if k := strings.IndexByte("0bnrtZ", c); k >= 0 {
				c = "\x00\b\n\r\t\x1a"[k]
			}
		case c == s[0] && !isLast && s[i+1] == c:
			i++
		case c == s[0]:
			return b.String(), s[i+1:]
		}
		b.WriteByte(c)
	}
	return b.String(), ""
}

// is reports whether the token is one of the given keywords or punctuation marks.
func (t token) is(words ...string) bool {
	return t.quote == 0 && slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(t.text, w) })
}

// peek returns the next token, which is empty at the end.
func (ts tokens) peek() token {
	if len(ts) == 0 {
		return token{}
	}
	return ts[0]
}

func (ts *tokens) next() token {
	t := ts.peek()
	*ts = (*ts)[min(1, len(*ts)):]
	return t
}

// accept consumes a sequence of keywords if all of them follow.
func (ts *tokens) accept(words ...string) bool {
	for i, w := range words {
		if i >= len(*ts) || !(*ts)[i].is(w) {
			return false
		}
	}
	*ts = (*ts)[len(words):]
	return true
}

// acceptAny consumes one of several keywords.
func (ts *tokens) acceptAny(words ...string) bool {
	found := ts.peek().is(words...)
	if found {
		ts.next()
	}
	return found
}

// skipPast consumes everything up to and including a keyword, and reports whether there is one.
func (ts *tokens) skipPast(word string) bool {
	for len(*ts) > 0 {
		if ts.next().is(word) {
			return true
		}
	}
	return false
}

// group consumes a list in parentheses, and returns its content. It returns nil if none follows.
func (ts *tokens) group() tokens {
	if !ts.accept("(") {
		return nil
	}
	content := *ts
	for depth := 1; len(*ts) > 0; {
		if t := ts.next(); t.is("(") {
			depth++
		} else if t.is(")") {
			depth--
		}
		if depth == 0 {
			return content[:len(content)-len(*ts)-1]
		}
	}
	return content
}

// split divides the tokens at the commas outside parentheses.
func (ts tokens) split() (parts []tokens) {
	for len(ts) > 0 {
		start := ts
		for len(ts) > 0 && !ts.peek().is(",") {
			if ts.group() == nil {
				ts.next()
			}
		}
		parts = append(parts, start[:len(start)-len(ts)])
		ts.next()
	}
	return parts
}
