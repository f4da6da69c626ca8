package kernel

import (
	"errors"
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/strfunc"
	"github.com/sabot-stream/sabot/arrow/types"
)

// dialect translates the second argument of a function to RE2's syntax.
type dialect struct {
	translate func(pattern, option string) (string, error)
	optionAt  int    // index of the optional argument with flags or an escape character
	option    string // its default
}

var (
	likeDialect    = dialect{strfunc.TranslateLike("(?s)"), 2, `\`}
	ilikeDialect   = dialect{strfunc.TranslateLike("(?is)"), 2, `\`}
	similarDialect = dialect{strfunc.TranslateSimilar, 2, `\`}
	regexpDialect  = dialect{strfunc.ApplyFlags, 2, ""}
	foldedDialect  = dialect{strfunc.ApplyFlags, 2, "i"}
	re2Dialect     = dialect{strfunc.ApplyFlags, many, "p"} // for DuckDB's functions: . excludes line breaks
	replaceDialect = dialect{func(pattern, flags string) (string, error) {
		return strfunc.ApplyFlags(pattern, strings.ReplaceAll(flags, "g", ""))
	}, 3, ""}
)

func (d dialect) compile(m *meter, pattern, option string) (*matcher, error) {
	expr, err := d.translate(pattern, option)
	if err != nil {
		return nil, err
	}
	return m.newMatcher(expr)
}

// constant compiles the pattern if it and its option are literals, and otherwise returns nil.
func (d dialect) constant(m *meter, args []node) (*matcher, error) {
	pattern, _ := args[1].(*constString)
	option := &constString{d.option}
	if d.optionAt < len(args) {
		option, _ = args[d.optionAt].(*constString)
	}
	if pattern == nil || option == nil {
		return nil, nil
	}
	return d.compile(m, pattern.v, option.v)
}

// patternFunction defines a function of a string, a pattern and more parameters, of which the last
// is optional. A pattern that is not constant is recompiled whenever it differs from the last one.
func patternFunction[T string | int64 | bool](returns arrow.DataType, d dialect,
	of func(*matcher, arguments) (T, error), more ...parameter) function {
	params := append([]parameter{textParam, textParam}, more...)
	bind := func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		var re *matcher
		varies, pattern, option := true, "", ""
		n, t, err := rowFunction(returns, func(a arguments) (none T, err error) {
			if varies && (re == nil || a.str(1) != pattern || a.strOr(d.optionAt, d.option) != option) {
				// The batch's memory may be reused.
				pattern, option = strings.Clone(a.str(1)), strings.Clone(a.strOr(d.optionAt, d.option))
				if re, err = d.compile(a.meter, pattern, option); err != nil {
					re = nil
					return none, err
				}
			}
			return of(re, a)
		}, params...).bind(args, argTypes)
		return &unprepared{n, func(m *meter) (err error) {
			re, err = d.constant(m, args)
			varies = re == nil
			return err
		}}, t, err
	}
	return function{max(2, len(params)-1), len(params), bind}
}

// substringOf compiles substring, which takes positions, a regular expression, or a pattern of
// SIMILAR TO and its escape character.
func substringOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	switch {
	case isBinary(argTypes[0]) || !types.IsString(argTypes[1]) || (len(args) == 3 && !types.IsString(argTypes[2])):
		return substrFunction.bind(args, argTypes)
	case len(args) == 2:
		return patternFunction(types.String, regexpDialect, firstGroup).bind(args, argTypes)
	}
	return patternFunction(types.String, similarDialect, firstGroup, textParam).bind(args, argTypes)
}

// likeFunction defines LIKE. A constant pattern whose only wildcard is % needs just a search for its parts,
// which is many times faster than a regular expression.
func likeFunction() function {
	general := patternFunction(types.Boolean, likeDialect, matchesPattern, textParam)
	return function{general.min, general.max, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		pattern, _ := args[1].(*constString)
		if len(args) > 2 || pattern == nil || strings.ContainsAny(pattern.v, `_\`) || !strings.Contains(pattern.v, "%") {
			return general.bind(args, argTypes)
		}
		parts := strings.Split(pattern.v, "%")
		matches := func(a arguments) (bool, error) { return consistsOf(a.str(0), parts), nil }
		return rowFunction(types.Boolean, matches, textParam, textParam).bind(args, argTypes)
	}}
}

// consistsOf reports whether s is two or more parts in order, with anything between them.
func consistsOf(s string, parts []string) bool {
	s, ok := strings.CutPrefix(s, parts[0])
	for i := 1; ok && i < len(parts)-1; i++ {
		_, s, ok = strings.Cut(s, parts[i])
	}
	return ok && strings.HasSuffix(s, parts[len(parts)-1])
}

func matchesPattern(re *matcher, a arguments) (bool, error) {
	return a.matches(re, a.str(0)), nil
}

func countMatches(re *matcher, a arguments) (int64, error) {
	return int64(len(a.allMatches(re, a.str(0), -1))), nil
}

// extractGroup implements regexp_extract, which returns an empty string without a match.
func extractGroup(re *matcher, a arguments) (string, error) {
	group := 0
	if a.has(2) {
		group = a.int(2)
	}
	if group < 0 || group > re.NumSubexp() {
		return "", fmt.Errorf("the pattern has no group %d", group)
	}
	s := a.str(0)
	text, _ := captured(s, a.find(re, s), group)
	return text, nil
}

// captured returns a group of a match in s, or errNullResult if it did not take part in the match.
func captured(s string, match []int, group int) (string, error) {
	if 2*group >= len(match) || match[2*group] < 0 {
		return "", errNullResult
	}
	return s[match[2*group]:match[2*group+1]], nil
}

func wholeMatch(re *matcher, a arguments) (string, error) {
	return captured(a.str(0), a.find(re, a.str(0)), 0)
}

// firstGroup returns the first group, or the whole match if the pattern has no groups.
func firstGroup(re *matcher, a arguments) (string, error) {
	return captured(a.str(0), a.find(re, a.str(0)), min(1, re.NumSubexp()))
}

// capturedGroups returns the groups of the first match as the value of a list or, if only named
// groups count, of a struct.
func capturedGroups(onlyNamed bool) func(*matcher, arguments) (string, error) {
	return func(re *matcher, a arguments) (string, error) {
		s := a.str(0)
		match := a.find(re, s)
		if match == nil {
			return "", errNullResult
		}
		return a.groupList(re, s, match, onlyNamed), nil
	}
}

func groupsOfAll(re *matcher, a arguments) (string, error) {
	var out []byte
	for _, match := range a.allMatches(re, a.str(0), -1) {
		groups := types.Value{Bytes: a.groupList(re, a.str(0), match, false)}
		out = types.AppendElement(out, types.ListOf(types.String), groups)
		a.reserve(len(out))
	}
	return string(out), nil
}

// groupList may have a copy of s for each of the nested groups.
func (m *meter) groupList(re *matcher, s string, match []int, onlyNamed bool) string {
	out := make([]byte, 0, 256)
	for group := min(1, re.NumSubexp()); group <= re.NumSubexp(); group++ {
		switch text, err := captured(s, match, group); {
		case onlyNamed && re.SubexpNames()[group] == "":
		case err != nil:
			out = types.AppendNullElement(out)
		default:
			m.reserve(len(out) + len(text))
			out = types.AppendElement(out, types.String, types.Value{Bytes: text})
		}
	}
	return string(out)
}

// maxGroupsPatternBytes bounds the memory for compiling the pattern of regexp_groups.
const maxGroupsPatternBytes = 64 << 20

// regexpGroupsOf compiles regexp_groups, whose result has one field for each named group.
func regexpGroupsOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	// The type of the result depends on the pattern, so this cannot wait for the compiler's meter.
	re, err := regexpDialect.constant(newMeter(AtMost(maxGroupsPatternBytes)), args)
	if err != nil {
		return nil, nil, err
	}
	if re == nil {
		return nil, nil, errors.New("the pattern and its flags must be string literals")
	}
	var fields []arrow.Field
	for i, name := range re.SubexpNames() {
		if name == "" {
			continue
		}
		if re.SubexpIndex(name) != i {
			return nil, nil, fmt.Errorf("the pattern has two groups named %q", name)
		}
		fields = append(fields, arrow.Field{Name: name, Type: types.String})
	}
	if fields == nil {
		return nil, nil, errors.New(`the pattern needs a named group, as in (?P<status>\d+)`)
	}
	return patternFunction(types.StructOf(fields...), regexpDialect, capturedGroups(true), textParam).bind(args, argTypes)
}

// splitByPattern ignores empty matches at either end and directly after another match.
func splitByPattern(re *matcher, a arguments) (string, error) {
	s, from := a.str(0), 0
	var out []byte
	for _, m := range a.findAll(re, s) {
		if m[0] < len(s) && m[1] > from {
			out, from = types.AppendElement(out, types.String, types.Value{Bytes: s[from:m[0]]}), m[1]
		}
	}
	return string(types.AppendElement(out, types.String, types.Value{Bytes: s[from:]})), nil
}

// allMatches returns the first match if limit is 1, or all if it is -1.
func (a arguments) allMatches(re *matcher, s string, limit int) [][]int {
	if limit != 1 {
		return strfunc.WithEmptyMatches(re.Regexp, s, a.findAll(re, s))
	}
	if match := a.find(re, s); match != nil {
		return [][]int{match}
	}
	return nil
}

// replaceMatches replaces the first match, or with the flag g all matches.
func replaceMatches(re *matcher, a arguments) (string, error) {
	s, limit, from := a.str(0), 1, 0
	if strings.Contains(a.strOr(3, ""), "g") {
		limit = -1
	}
	var out []byte
	for _, m := range a.allMatches(re, s, limit) {
		if out = appendReplacement(append(out, s[from:m[0]]...), a.str(2), s, m); len(out) > len(s)+maxGrowth {
			return "", errTooLong
		}
		from = m[1]
		a.reserve(len(out))
	}
	return string(out) + s[from:], nil
}

// appendReplacement expands \1 to \9, \& for the whole match, and \\. It stops at the size limit.
func appendReplacement(out []byte, template, s string, match []int) []byte {
	for i := 0; i < len(template) && len(out) <= len(s)+maxGrowth; i++ {
		text := template[i : i+1]
		if text == `\` && i+1 < len(template) {
			if group := strings.IndexByte("&123456789", template[i+1]); group >= 0 {
				text, _ = captured(s, match, group) // a missing group is empty
				i++
			} else if template[i+1] == '\\' {
				i++
			}
		}
		out = append(out, text...)
	}
	return out
}
