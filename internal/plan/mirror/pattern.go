package mirror

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// pattern matches a dotted name. In a part without double quotes, case is ignored and * matches any text.
type pattern struct {
	text  string
	parts []*regexp.Regexp
}

// firstPart matches a quoted or plain part of a pattern, and the dot after it.
var firstPart = regexp.MustCompile(`^(?:"((?:[^"]|"")+)"|([^".]+))(\.|$)`)

func parsePattern(text string) (pattern, error) {
	p := pattern{text: text}
	for rest, more := text, true; more; {
		found := firstPart.FindStringSubmatch(rest)
		if found == nil {
			return p, errors.New("it has an empty part, or a misplaced double quote")
		}
		expression := regexp.QuoteMeta(strings.ReplaceAll(found[1], `""`, `"`))
		if found[2] != "" {
			expression = "(?is)" + strings.ReplaceAll(regexp.QuoteMeta(found[2]), `\*`, ".*")
		}
		part, err := regexp.Compile("^(?:" + expression + ")$")
		if err != nil {
			return p, err
		}
		p.parts, rest, more = append(p.parts, part), rest[len(found[0]):], found[3] != ""
	}
	return p, nil
}

// parsePatterns returns the patterns of an option, which have from two to maxParts parts.
func parsePatterns(option string, texts []string, maxParts int, example string) (all []pattern, err error) {
	for _, text := range texts {
		p, err := parsePattern(text)
		if err == nil && (len(p.parts) < 2 || len(p.parts) > maxParts) {
			err = errors.New("write it as " + example)
		}
		if err != nil {
			return nil, fmt.Errorf("the pattern %q in %s is invalid: %w", text, option, err)
		}
		all = append(all, p)
	}
	return all, nil
}

// matches reports whether the pattern has a part for each name, and all of them match.
func (p pattern) matches(names ...string) bool {
	return slices.EqualFunc(p.parts, names, (*regexp.Regexp).MatchString)
}
