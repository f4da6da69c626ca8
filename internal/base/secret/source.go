package secret

import (
	"regexp"
	"strings"
)

// Redacted stands for a credential that has been removed.
const Redacted = redacted

// header matches the name of an option that sets an HTTP header, any of which may hold a credential.
const header = `(?i:\bheaders\.[^\s=]+)`

var (
	headerName = regexp.MustCompile(header + `$`)
	// spacedSetting is like setting, but allows the spaces that people write.
	spacedSetting = regexp.MustCompile(`((?:` + sensitive + `|` + header + `)"? *= *)('(?:[^']|'')*'|"[^"]*"|[^\s&;"']+)`)
	// The first group of each pattern precedes a credential, and the second one is the credential.
	credentials = []*regexp.Regexp{
		regexp.MustCompile(`(://[^\s/:@]*:)([^\s"]+)@`),
		regexp.MustCompile(`\b(Bearer |Basic )([\w.~+/=-]{8,})`),
		regexp.MustCompile(`(` + sensitive + `": ?")([^"]*)"`),
		spacedSetting,
	}
)

// IsCredential reports whether the name of an option or a parameter says that its value is secret.
func IsCredential(name string) bool {
	return sensitiveName.MatchString(name) || headerName.MatchString(name)
}

// ReplaceCredentials replaces each credential that [Redact] would recognize by its form, such as the
// password of a URL. It is for the source text of a job: the result does not depend on the
// environment, and replace can keep a reference to a variable. Quotes around a credential stay.
func ReplaceCredentials(text string, replace func(credential string) string) string {
	for _, pattern := range credentials {
		var out strings.Builder
		done := 0
		for _, m := range pattern.FindAllStringSubmatchIndex(text, -1) {
			from, to := m[4], m[5]
			if pattern == spacedSetting && (text[from] == '\'' || text[from] == '"') {
				from, to = from+1, to-1
			}
			out.WriteString(text[done:from] + replace(text[from:to]))
			done = to
		}
		text = out.String() + text[done:]
	}
	return text
}
