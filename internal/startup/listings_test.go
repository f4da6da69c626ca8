package startup

import (
	"strings"
	"testing"
)

// Each step has the version of the catalog, and what a listing would return after it. The step is in parentheses
// if it must not list. An empty listing is partial.
func TestListingIsKeptOnlyOnceItIsProven(t *testing.T) {
	for name, steps := range map[string]string{
		"an unchanged database": "1:t 1:t (1:t) (1:t)",
		"a migration":           "1:t 1:t (1:t) 2:tu 2:tu (2:tu)",
		"a migration that concerns no listed object":  "1:t 1:t 2:t (2:t)",
		"a table that exists only during the listing": "1:t 1:t 2:tu 2:t 2:t (2:t)",
		"a version that returns":                      "1:t 1:t 2:tu 1:t 1:t (1:t)",
		"a locked view":                               "1: 1: 1: 1:v 1:v (1:v)",
		"a database without versions":                 ":t :t :t",
	} {
		var kept keptListing[string]
		for i, step := range strings.Fields(steps) {
			version, want, _ := strings.Cut(strings.Trim(step, "()"), ":")
			hasListed := false
			got, _ := kept.get(version, func() (string, string, error) {
				hasListed = true
				return want, want, nil
			})
			if got != want || hasListed == strings.HasPrefix(step, "(") {
				t.Errorf("%s, step %d: got %q, want %q; listed: %t", name, i+1, got, want, hasListed)
			}
		}
	}
}
