package secret

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
)

const (
	redacted  = "[redacted]"
	sensitive = `(?i:password|passwd|_pass|_pwd|secret|token|credentials?|signature|\bsig|(?:api|access|account|private)[-_]?key)`
	// minRedacted is the length below which a value would match ordinary words and numbers.
	minRedacted = 6
)

var (
	sensitiveName = regexp.MustCompile(sensitive + `$`)
	urlPassword   = regexp.MustCompile(`(://[^\s/:@]*:)[^\s"]+@`)
	setting       = regexp.MustCompile(`(` + sensitive + `=)(?:"[^"]*"|'[^']*'|[^\s&;"]+)`)
	jsonSetting   = regexp.MustCompile(`(` + sensitive + `": ?)"[^"]*"`)
	quoted        = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	authorization = regexp.MustCompile(`\b(Bearer |Basic )[\w.~+/=-]{8,}`)
)

// Redact removes secrets from a message that is about to be shown, logged or stored.
//
// The value of a variable that [LookupEnv] has expanded becomes ${NAME}, even if it is escaped, or
// split into host, user and password. Other credentials become [redacted]: passwords in URLs,
// settings such as password=x, authorization headers, and the values of environment variables that
// are listed in $SABOT_SECRETS or whose names end in a word such as PASSWORD or TOKEN.
//
// Do not redact a text for the untrusted party that has written it: the result would confirm each
// right guess of a secret.
func Redact(text string) string { return Redactor()(text) }

// Redactor returns a function like Redact that reads the environment only once, to redact many
// strings.
func Redactor() func(string) string {
	secrets := spellings()
	return func(text string) string { return redactPatterns(redactSpellings(text, secrets)) }
}

func redactPatterns(text string) string {
	text = urlPassword.ReplaceAllString(text, "${1}"+redacted+"@")
	for _, pattern := range []*regexp.Regexp{authorization, setting, jsonSetting} {
		text = pattern.ReplaceAllString(text, "${1}"+redacted)
	}
	return text
}

// RedactValues is like Redact, but removes only the values that are known to be secret. It suits
// plans and reports, in which token='a' is a comparison, and "password=..." is advice.
func RedactValues(text string) string { return redactSpellings(text, spellings()) }

func redactSpellings(text string, secrets []spelling) string {
	type match struct {
		from, to int
		shownAs  string
	}
	var matches []match
	lower := lowerASCII(text) // hosts and SQL names lose their case
	for _, s := range secrets {
		wanted := lowerASCII(s.after + s.text)
		for at := 0; s.text != ""; at++ {
			i := strings.Index(lower[at:], wanted)
			if i < 0 {
				break
			}
			at += i
			from, to := at+len(s.after), at+len(wanted)
			// A word, a number or a short name is likely to be a part of others by chance.
			if mayBeChance := isWord(s.text) || s.after != ""; !mayBeChance || standsAlone(text, from, to) {
				matches = append(matches, match{from, to, s.shownAs})
			}
		}
	}
	// One secret may contain or overlap another, so the longest match at a position goes first.
	slices.SortStableFunc(matches, func(a, b match) int { return cmp.Or(a.from-b.from, b.to-a.to) })
	var out strings.Builder
	done := 0
	for _, m := range matches {
		if m.from >= done {
			out.WriteString(text[done:m.from])
			out.WriteString(m.shownAs)
		}
		done = max(done, m.to)
	}
	return out.String() + text[done:]
}

// longValue matches a quoted value that a message may have cut short. No message cuts one sooner.
var longValue = regexp.MustCompile(`^"(?:[^\\]|\\.){40,}"$`)

// RedactReason is like RedactValues, for a message about a row. An expression may have joined a
// secret to the value that the message quotes, so that it is cut short or no longer a whole word. If
// the process has expanded any variable, values that are long or embed one are therefore removed too.
func RedactReason(text string) string {
	for name := range expandedVariables.Range {
		variable := os.Getenv(name.(string))
		text = quoted.ReplaceAllStringFunc(text, func(value string) string {
			if longValue.MatchString(value) || embedsWord(value, variable) {
				return `"` + redacted + `"`
			}
			return value
		})
	}
	return RedactValues(text)
}

// embedsWord reports whether RedactValues would leave a secret in a value, as part of a longer word.
func embedsWord(value, secret string) bool {
	if len(secret) < minRedacted || !isWord(secret) {
		return false
	}
	remaining := redactSpellings(value, []spelling{{text: secret}})
	return strings.Contains(lowerASCII(remaining), lowerASCII(secret))
}

// lowerASCII keeps the offsets of all characters, unlike strings.ToLower.
func lowerASCII(s string) string {
	b := []byte(s)
	for i, c := range b {
		if c >= 'A' && c <= 'Z' {
			b[i] += 'a' - 'A'
		}
	}
	return string(b)
}

var (
	word         = regexp.MustCompile(`^([[:alpha:]]*|\d*)$`)
	alphanumeric = regexp.MustCompile(`[[:alnum:]]`)
)

// isWord reports whether s has only letters, or only digits.
func isWord(s string) bool { return word.MatchString(s) }

// standsAlone reports whether no letter or digit touches text[from:to].
func standsAlone(text string, from, to int) bool {
	return !alphanumeric.MatchString(text[max(0, from-1):from] + text[to:min(to+1, len(text))])
}

// RedactAttr is the slog.HandlerOptions.ReplaceAttr of all logs. It covers the message too.
func RedactAttr(_ []string, a slog.Attr) slog.Attr {
	if kind := a.Value.Kind(); kind != slog.KindString && kind != slog.KindAny {
		return a
	}
	text := fmt.Sprint(a.Value.Any())
	if clean := Redact(text); clean != text { // other values keep their structure in JSON
		a.Value = slog.StringValue(clean)
	}
	return a
}

// Writer returns a writer that applies RedactValues. It sees each write alone, so a write must have
// whole lines or values.
func Writer(w io.Writer) io.Writer { return writer{w} }

type writer struct{ to io.Writer }

func (w writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.to, RedactValues(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
