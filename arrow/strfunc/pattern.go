package strfunc

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// ApplyFlags translates Postgres' flags. By default, a dot also matches a line break.
func ApplyFlags(pattern, flags string) (string, error) {
	fold, lines := "", "(?s)"
	for _, flag := range flags {
		switch flag {
		case 'i':
			fold = "(?i)"
		case 'c':
			fold = ""
		case 's', 'm', 'n', 'p', 'w':
			lines = map[rune]string{'s': "(?s)", 'm': "(?m)", 'n': "(?m)", 'w': "(?ms)"}[flag]
		case 'q':
			pattern = regexp.QuoteMeta(pattern)
		default:
			return "", fmt.Errorf("unsupported flag %q: use i, c, s, m, n, p, w or q, or g in regexp_replace", flag)
		}
	}
	return fold + lines + pattern, nil
}

// translateWildcards anchors a pattern and translates it character by character.
func translateWildcards(pattern, escape string, of func(c string, escaped bool) string) (string, error) {
	if utf8.RuneCountInString(escape) > 1 {
		return "", fmt.Errorf("the escape %.40q must be one character or empty", escape)
	}
	var b strings.Builder
	escaped := false
	for c := range strings.SplitSeq(pattern, "") {
		if c == escape && !escaped {
			escaped = true
			continue
		}
		b.WriteString(of(c, escaped))
		escaped = false
	}
	if escaped {
		return "", fmt.Errorf("the pattern ends with the escape character %s: double it, or add escape ''", escape)
	}
	return "^(?:" + b.String() + ")$", nil
}

func likeCharacter(c string, escaped bool) string {
	switch {
	case c == "%" && !escaped:
		return ".*"
	case c == "_" && !escaped:
		return "."
	}
	return regexp.QuoteMeta(c)
}

// TranslateLike returns a translator for LIKE, whose results begin with the given flags of RE2.
func TranslateLike(flags string) func(pattern, escape string) (string, error) {
	return func(pattern, escape string) (string, error) {
		expr, err := translateWildcards(pattern, escape, likeCharacter)
		return flags + expr, err
	}
}

// TranslateSimilar translates SIMILAR TO, which adds groups, classes and repetition to LIKE.
func TranslateSimilar(pattern, escape string) (string, error) {
	brackets, markers := 0, 0
	expr, err := translateWildcards(pattern, escape, func(c string, escaped bool) string {
		switch {
		case escaped && c == `"`: // marks the part that substring returns
			markers++
			return map[int]string{1: ")(?-U)(", 2: ")(?:"}[markers]
		case !escaped && brackets == 0 && c == "(":
			return "(?:"
		case escaped && len(c) == 1, c == `\`:
			return `\` + c
		case c == "[":
			brackets++
		case c == "]":
			brackets = max(0, brackets-1)
		case brackets == 0 && strings.Contains("%_.^$", c):
			return likeCharacter(c, false)
		}
		return c
	})
	if markers > 2 {
		err = errors.New("the pattern has more than two escaped double quotes")
	}
	return "(?sU)" + expr, err // the part before the first marker is as short as possible
}

// WithEmptyMatches adds to all matches of re in s the empty matches that directly follow another
// match. Postgres counts them, and package regexp does not.
func WithEmptyMatches(re *regexp.Regexp, s string, found [][]int) (out [][]int) {
	if len(found) == 0 || !re.MatchString("") {
		return found
	}
	tree, _ := syntax.Parse(re.String(), syntax.Perl) // it has been compiled
	for k, m := range found {
		out = append(out, m)
		if m[0] == m[1] || (k+1 < len(found) && found[k+1][0] == m[1]) {
			continue
		}
		before, _ := utf8.DecodeLastRuneInString(s[:m[1]])
		after, size := utf8.DecodeRuneInString(s[m[1]:])
		if size == 0 {
			after = -1
		}
		if matchesEmpty(tree, syntax.EmptyOpContext(before, after)) {
			out = append(out, []int{m[1], m[1]})
		}
	}
	return out
}

var assertions = map[syntax.Op]syntax.EmptyOp{
	syntax.OpBeginLine: syntax.EmptyBeginLine, syntax.OpEndLine: syntax.EmptyEndLine,
	syntax.OpBeginText: syntax.EmptyBeginText, syntax.OpEndText: syntax.EmptyEndText,
	syntax.OpWordBoundary: syntax.EmptyWordBoundary, syntax.OpNoWordBoundary: syntax.EmptyNoWordBoundary,
}

// matchesEmpty reports whether re matches the empty string at a position where the given
// assertions hold.
func matchesEmpty(re *syntax.Regexp, holds syntax.EmptyOp) bool {
	switch re.Op {
	case syntax.OpEmptyMatch, syntax.OpStar, syntax.OpQuest:
		return true
	case syntax.OpRepeat:
		return re.Min == 0 || matchesEmpty(re.Sub[0], holds)
	case syntax.OpAlternate, syntax.OpCapture, syntax.OpPlus:
		return slices.ContainsFunc(re.Sub, func(sub *syntax.Regexp) bool { return matchesEmpty(sub, holds) })
	case syntax.OpConcat:
		return !slices.ContainsFunc(re.Sub, func(sub *syntax.Regexp) bool { return !matchesEmpty(sub, holds) })
	}
	return assertions[re.Op]&holds != 0
}

// ProgramSize estimates the instructions of a pattern. A match may run each of them for each byte.
func ProgramSize(re *syntax.Regexp) int {
	size := 1 + len(re.Rune)
	if re.Op == syntax.OpCharClass {
		size = 1
	}
	for _, sub := range re.Sub {
		size += ProgramSize(sub) * max(1, re.Min, re.Max)
	}
	return size
}
