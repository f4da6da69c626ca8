package base

import (
	"fmt"
	"strings"
)

// DidYouMean returns ` (did you mean "x"?)` for the closest name, or "" if none is close.
func DidYouMean(wanted string, names []string) string {
	best, at := 1+len(wanted)/3, ""
	for _, n := range names {
		if d := distance(strings.ToLower(wanted), strings.ToLower(n)); d <= best && (at == "" || d < best) {
			best, at = d, n
		}
	}
	if at == "" {
		return ""
	}
	return fmt.Sprintf(" (did you mean %q?)", at)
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
