package base

import (
	"fmt"
	"slices"
	"strings"
)

// maxSuggested bounds the length of the names that are compared, which takes quadratic time.
const maxSuggested = 256

// DidYouMean returns ` (did you mean "x"?)` for the closest name, or "" if none is close.
func DidYouMean(wanted string, names []string) string {
	best, at := 1+len(wanted)/3, ""
	for _, n := range names {
		if max(len(wanted), len(n)) > maxSuggested {
			continue
		}
		if d := distance(strings.ToLower(wanted), strings.ToLower(n)); d <= best && (at == "" || d < best) {
			best, at = d, n
		}
	}
	if at == "" {
		return ""
	}
	return fmt.Sprintf(" (did you mean %q?)", at)
}

// Misspelling returns the index of the first name that is probably meant by wanted, or -1. It is
// stricter than DidYouMean: apart from case and separators, only a long name may have a typo.
func Misspelling(wanted string, names []string) int {
	fold := func(s string) string {
		return strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(s, "_", ""), "-", ""))
	}
	wanted = fold(wanted)
	numbered := strings.ContainsAny(wanted, "0123456789") // address2 is no typo of address1
	return slices.IndexFunc(names, func(n string) bool {
		n = fold(n)
		mayBeTypo := len(wanted) >= 5 && !numbered && max(len(n)-len(wanted), len(wanted)-len(n)) <= 1
		return n == wanted || (mayBeTypo && distance(wanted, n) == 1)
	})
}

// distance returns the Levenshtein distance.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			cost := diagonal
			if a[i] != b[j] {
				cost++
			}
			diagonal = row[j+1]
			row[j+1] = min(cost, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
