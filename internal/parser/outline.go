package parser

import (
	"strings"
	"unicode"
)

// Outline has the places of some tokens of a script, in ascending order.
type Outline struct {
	Strings    []Span // with their quotes
	Comments   []Span // adjacent comments share a span
	Semicolons []Span
}

// OutlineOf returns the outline of a script that ParseScript has accepted.
func OutlineOf(source string) (o Outline) {
	last := 0
	for _, t := range scan(source) {
		gap := strings.TrimRightFunc(source[last:t.Start], unicode.IsSpace)
		if comment := strings.TrimLeftFunc(gap, unicode.IsSpace); comment != "" {
			end := last + len(gap)
			o.Comments = append(o.Comments, Span{end - len(comment), end})
		}
		if t.kind == text {
			o.Strings = append(o.Strings, t.Span)
		} else if t.key == ";" {
			o.Semicolons = append(o.Semicolons, t.Span)
		}
		last = t.End
	}
	return o
}
