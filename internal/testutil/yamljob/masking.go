package yamljob

import (
	"bytes"
	"errors"
	"regexp"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Expressions use characters that YAML reserves. In {a: coalesce(tags[1], 'x')}, the value would
// end at the bracket. Before parsing, we therefore replace such characters inside of expressions
// with private-use code points, and afterwards we restore them. Masking too much inside of a
// scalar is harmless, so the scanner need not understand all of YAML.
const (
	maskBase      = 0xF0000 // plus an ASCII code
	argumentComma = maskBase + 0x80
	reserved      = ",[]{}:#?'\"`"
	maxGroupBytes = 64 << 10 // bounds the search for a closing bracket
)

var (
	yamlQuoted = regexp.MustCompile(`^(?s:'(?:[^']|'')*'|"(?:[^"\\]|\\.)*")`)
	sqlQuoted  = regexp.MustCompile("^(?:'[^'\n]*'|\"[^\"\n]*\"|`[^`\n]*`)")
	// continuation matches an operator after a quoted name or string, where YAML allows nothing.
	continuation = regexp.MustCompile(`^(?i:::| *[=<>!|]| +[-+*/%^~&@?]| +(and|or|is|not|in|i?like|similar|between|at|asc|desc)\b)`)
	angleType    = regexp.MustCompile(`^(?i:struct|map|list|array)<[\w ,:<>()[\]"]*>`)
	nextKey      = regexp.MustCompile(`^[,\n]\s*[\w-]+:\s`)
	spacedComma  = regexp.MustCompile(` *` + string(rune(argumentComma)) + ` *`)
)

// parse parses a YAML document in which expressions need no quotes.
func parse(content []byte) (*yaml.Node, error) {
	doc := &yaml.Node{}
	canMask := utf8.Valid(content) && !bytes.ContainsFunc(content, isMask)
	if canMask && yaml.Unmarshal([]byte(maskExpressions(string(content))), doc) == nil {
		unmask(doc)
	} else if err := yaml.Unmarshal(content, doc); err != nil { // masking may have hidden real syntax
		return nil, err
	}
	if len(doc.Content) == 0 {
		return nil, errors.New("the file is empty")
	}
	return doc, nil
}

func isMask(r rune) bool { return r >= maskBase && r <= argumentComma }

// maskExpressions returns a job in which unquoted expressions are valid plain scalars.
func maskExpressions(content string) string {
	var out strings.Builder
	inScalar := false
	for i := 0; i < len(content); {
		rest, c := content[i:], content[i]
		afterSpace := i == 0 || content[i-1] <= ' '
		text, n := rest[:1], 1
		switch {
		case c == '#' && afterSpace:
			text, _, _ = strings.Cut(rest, "\n")
			n = len(text)
		case (c == '&' || c == '!') && !inScalar: // an anchor or a tag
			n = max(1, strings.IndexAny(rest, " \n"))
			text = rest[:n]
		case (c == '\'' || c == '"') && !inScalar:
			n = max(1, len(yamlQuoted.FindString(rest)))
			text = rest[:n]
			inScalar = continuation.MatchString(rest[n:])
			if inScalar {
				text = mask(text)
			}
		case c == '(', c == '[' && inScalar, c == '`', (c == '\'' || c == '"') && strings.IndexByte(" '=<>|~", content[i-1]) >= 0:
			text, n = maskGroup(rest[:min(len(rest), maxGroupBytes)])
			inScalar = true
		case !inScalar && angleType.MatchString(rest):
			n = angleTypeLength(angleType.FindString(rest))
			text, inScalar = mask(rest[:n]), true
		case c == '?' && inScalar:
			text = mask(text)
		case strings.IndexByte("\n,[]{}", c) >= 0, c == ':' && (!inScalar || (len(rest) > 1 && rest[1] <= ' ')):
			inScalar = false
		case c > ' ' && !strings.HasPrefix(rest, "- "):
			inScalar = true
		}
		out.WriteString(text)
		i += n
	}
	return out.String()
}

// maskGroup masks the quotation or the balanced brackets at the start of s, and returns their
// length in s. If they are not closed before the next key, it returns only the first byte, unchanged.
func maskGroup(s string) (masked string, n int) {
	var out strings.Builder
	for depth, braces := 0, 0; n < len(s) && (braces > 0 || !nextKey.MatchString(s[n:])); {
		token := s[n : n+max(1, len(sqlQuoted.FindString(s[n:])))]
		text := mask(token)
		switch token {
		case "(", "[":
			depth++
		case ")", "]":
			depth--
		case "{":
			braces++
		case "}":
			braces--
		case ",":
			text = string(rune(argumentComma))
		case "#": // may begin a comment
			text = token
		}
		out.WriteString(text)
		n += len(token)
		if braces < 0 {
			break
		} else if depth == 0 {
			return out.String(), n
		}
	}
	return s[:1], 1
}

// angleTypeLength returns the length of a type such as map<string, int64> at the start of s, or 1
// if its brackets do not balance.
func angleTypeLength(s string) int {
	depth := 0
	for i, c := range s {
		if c == '<' {
			depth++
		} else if c == '>' {
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return 1
}

func mask(s string) string {
	var out strings.Builder
	for _, c := range []byte(s) {
		if strings.IndexByte(reserved, c) >= 0 {
			out.WriteRune(maskBase + rune(c))
		} else {
			out.WriteByte(c)
		}
	}
	return out.String()
}

// unmask restores the masked characters in all scalars below n.
func unmask(n *yaml.Node) {
	for _, c := range n.Content {
		// The text of an aggregate's argument names its state. Between braces, it has always had
		// exactly one space after each comma.
		if n.Kind == yaml.MappingNode && n.Style&yaml.FlowStyle != 0 {
			c.Value = spacedComma.ReplaceAllString(c.Value, ", ")
		}
		c.Value = strings.Map(func(r rune) rune {
			if r == argumentComma {
				return ','
			} else if isMask(r) {
				return r - maskBase
			}
			return r
		}, c.Value)
		unmask(c)
	}
}
