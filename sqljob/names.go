package sqljob

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/declared"
)

var notAllowed = regexp.MustCompile(`[^-\w]|^[-_]`)

// operatorName returns a valid operator name for a name in SQL, with room for a suffix.
func operatorName(name string) string {
	if len(name) <= 40 && !notAllowed.MatchString(name) {
		return name
	}
	return fmt.Sprintf("%.33s-%.6s", strings.Map(func(r rune) rune {
		if r == '_' || r == '-' || notAllowed.MatchString(string(r)) {
			return 'x'
		}
		return r
	}, name), plan.Hash(name))
}

// fileName returns a short name for the files that a query names. Unlike their URL, it holds no secret.
func fileName(t *declared.Table) string { return cmp.Or(strings.Trim(t.Name, "*"), "file") }
