package sqljob

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/sabot-stream/sabot/internal/plan"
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
