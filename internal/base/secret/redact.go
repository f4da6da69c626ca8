package secret

import (
	"cmp"
	"encoding/json"
	"net/url"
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
	authorization = regexp.MustCompile(`\b(Bearer |Basic )[\w.~+/=-]{8,}`)
)

// Redact removes credentials from an error message before it is stored: passwords in URLs, settings
// such as password=x, authorization headers, and the values of environment variables that are listed
// in $SABOT_SECRETS or whose names end in a word such as PASSWORD or TOKEN.
func Redact(text string) string {
	for _, v := range environmentSecrets() {
		text = strings.NewReplacer(v, redacted, url.QueryEscape(v), redacted).Replace(text)
	}
	text = urlPassword.ReplaceAllString(text, "${1}"+redacted+"@")
	for _, pattern := range []*regexp.Regexp{authorization, setting, jsonSetting} {
		text = pattern.ReplaceAllString(text, "${1}"+redacted)
	}
	return text
}

// environmentSecrets returns the longest values first, because one may contain another.
func environmentSecrets() (values []string) {
	var listed map[string]string
	_ = json.Unmarshal([]byte(os.Getenv("SABOT_SECRETS")), &listed) // an invalid list has provided no secrets
	for _, entry := range os.Environ() {
		name, v, _ := strings.Cut(entry, "=")
		if len(v) >= minRedacted && (listed[name] != "" || sensitiveName.MatchString(name)) {
			values = append(values, v)
		}
	}
	slices.SortFunc(values, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return values
}
