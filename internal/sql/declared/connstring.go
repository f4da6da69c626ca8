package declared

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/base/secret"
)

// Connectors take connection strings in two grammars: URLs, and the keywords of libpq. Only the grammar says
// where a password ends. The connectors' own parsers cannot locate one in a script, because they return
// decoded values, and fail on ${NAME} or on a mistake. A test compares the two.

var (
	urlScheme = regexp.MustCompile(`^\s*[\w+.-]+://`)
	// urlParameter matches a parameter of a query. A question mark may also be a part of the user's password.
	urlParameter = regexp.MustCompile(`[?&]([^?&=]*)=([^&]*)`)
	// keywordPair matches a setting of libpq. A backslash escapes any character, with or without quotes.
	keywordPair = regexp.MustCompile(`(?s)^\s*([\w.-]+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s\\]|\\.?)*))`)
	// looseSetting matches a setting in prose, up to the next space.
	looseSetting = regexp.MustCompile(`[\w.-]+=(?:[^\s\\']|\\.)+`)
	// sqlString matches a string in a statement that has been commented out.
	sqlString = regexp.MustCompile(`\B'(?:[^']|'')*'`)
)

// span is a range of bytes.
type span struct{ from, to int }

// credentialsIn locates the credentials of a connection string. They may overlap.
func credentialsIn(text string) []span {
	if scheme := urlScheme.FindString(text); scheme != "" {
		return credentialsInURL(text, len(scheme))
	}
	var found []span
	for at := 0; ; {
		m := keywordPair.FindStringSubmatchIndex(text[at:])
		if m == nil {
			return found
		}
		value := span{at + m[4], at + m[5]}
		if m[4] < 0 {
			value = span{at + m[6], at + m[7]}
		}
		isCredential := secret.IsCredential(text[at+m[2] : at+m[3]])
		at += m[1]
		if !isCredential {
			continue
		}
		// After a mistake, such as a space or a quote without a backslash, the password may extend to the end.
		isUnterminated := m[4] < 0 && strings.HasPrefix(text[value.from:], "'")
		if isUnterminated || (strings.TrimSpace(text[at:]) != "" && !keywordPair.MatchString(text[at:])) {
			return append(found, span{value.from, len(text)})
		}
		found = append(found, value)
	}
}

// credentialsInURL takes the text up to the last at sign as the password, because people forget to encode
// its special characters. The scheme ends at start.
func credentialsInURL(text string, start int) (found []span) {
	colon, at := start+strings.IndexAny(text[start:], ":/"), strings.LastIndexByte(text, '@')
	if colon >= start && text[colon] == ':' && at > colon {
		found = append(found, span{colon + 1, at})
	}
	for _, m := range urlParameter.FindAllStringSubmatchIndex(text, -1) {
		name, err := url.QueryUnescape(text[m[2]:m[3]])
		if err == nil && secret.IsCredential(strings.TrimSpace(name)) {
			found = append(found, span{m[4], m[5]})
		}
	}
	return found
}

// connectionString redacts a value that may be a connection string.
func (r *Redaction) connectionString(text string) string {
	spans := credentialsIn(text)
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	var out strings.Builder
	done := 0
	for _, s := range spans {
		if s.from >= done {
			out.WriteString(text[done:s.from] + r.credential(text[s.from:s.to]))
		}
		done = max(done, s.to)
	}
	return secret.ReplaceCredentials(out.String()+text[done:], r.credential)
}

// comment redacts a comment, in which a connection string may stand alone or in the quotes of SQL.
func (r *Redaction) comment(text string) string {
	if inner, isClosed := strings.CutSuffix(text, "*/"); isClosed {
		return r.comment(inner) + "*/"
	}
	text = sqlString.ReplaceAllStringFunc(text, func(quoted string) string {
		return quote(r.connectionString(strings.ReplaceAll(quoted[1:len(quoted)-1], "''", "'")))
	})
	text = argumentSetting.ReplaceAllStringFunc(text, func(setting string) string {
		m := argumentSetting.FindStringSubmatch(setting)
		return m[1] + quote(r.credential(m[2]))
	})
	text = looseSetting.ReplaceAllStringFunc(text, r.connectionString)
	return secret.ReplaceCredentials(text, r.credential)
}
