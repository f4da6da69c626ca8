package kernel

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/collation"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/regex"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
)

// operandsCollated returns a string type with the collation of a call's arguments.
func operandsCollated(argTypes []arrow.DataType) arrow.DataType {
	return types.DeriveCollation(types.String, argTypes...)
}

// hasOwnEquality reports whether the collation of a call's arguments may consider different strings equal.
func hasOwnEquality(argTypes []arrow.DataType) bool {
	if !slices.ContainsFunc(argTypes, isCharacter) {
		return false
	}
	t := operandsCollated(argTypes)
	return types.Nondeterministic(t) != nil || types.CheckComparable(t) != nil
}

// nondeterministicFunctions lists the overloads that search text by one of MySQL's collations. As in MySQL,
// replace, trim and split_part compare bytes, and regular expressions ignore case but not accents.
var nondeterministicFunctions = map[string]function{
	"like":     byCollation("like", collatedLike(func(s string) string { return s })),
	"ilike":    byCollation("ilike", collatedLike(strings.ToLower)),
	"position": byCollation("position", collatedSearch(1, 0)),
	"strpos":   byCollation("strpos", collatedSearch(0, 1)),

	"starts_with": byCollation("starts_with", collatedPredicate(strings.HasPrefix)),
	"ends_with":   byCollation("ends_with", collatedPredicate(strings.HasSuffix)),
	"contains":    byCollation("contains", collatedPredicate(strings.Contains)),

	"~":                     collatedRegexp("~"),
	"similar to":            collatedRegexp("similar to"),
	"regexp_like":           collatedRegexp("regexp_like"),
	"regexp_count":          collatedRegexp("regexp_count"),
	"regexp_instr":          collatedRegexp("regexp_instr"),
	"regexp_substr":         collatedRegexp("regexp_substr"),
	"regexp_replace":        collatedRegexp("regexp_replace"),
	"regexp_match":          collatedRegexp("regexp_match"),
	"regexp_match_all":      collatedRegexp("regexp_match_all"),
	"regexp_split_to_array": collatedRegexp("regexp_split_to_array"),
	"regexp_split_to_table": collatedRegexp("regexp_split_to_table"),
}

// byCollation derives an overload from the general function with a name.
func byCollation(name string, of func(*collation.Collation) function) function {
	f := functions[name]
	f.bind = func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		t := operandsCollated(argTypes)
		if err := types.CheckComparable(t); err != nil {
			return nil, nil, err
		}
		if types.Nondeterministic(t) == nil { // the implicit casts of a second attempt have removed it
			return functions[name].bind(args, argTypes)
		}
		args, argTypes = slices.Clone(args), slices.Clone(argTypes)
		asStrings(args, argTypes)
		return of(types.Nondeterministic(t)).bind(args, argTypes)
	}
	return f
}

// collatedLike defines LIKE, which replaces each character of the string and of the pattern by the
// representative of its class.
func collatedLike(prepare func(string) string) func(*collation.Collation) function {
	return func(c *collation.Collation) function {
		fold := func(s string) string { return strings.Map(c.LikeClass, prepare(s)) }
		d := likeDialect
		d.compile = func(m *meter, pattern, escape string, classes regex.Locale) (*matcher, error) {
			if _, err := strfunc.TranslateLike("")(pattern, escape); err != nil {
				return nil, err
			}
			return likeDialect.compile(m, foldPattern(pattern, escape, fold), `\`, classes)
		}
		return patternFunction(types.Boolean, d, func(re *matcher, a arguments) (bool, error) {
			return a.matches(re, fold(a.str(0))), nil
		}, textParam)
	}
}

// foldPattern folds the characters of a valid pattern of LIKE, and escapes each with a backslash. Otherwise
// the full-width percent sign would become a wildcard.
func foldPattern(pattern, escape string, fold func(string) string) string {
	var b strings.Builder
	for pattern != "" {
		rest, escaped := strings.CutPrefix(pattern, escape)
		_, size := utf8.DecodeRuneInString(rest)
		if c := rest[:size]; (escaped && escape != "") || (c != "%" && c != "_") {
			b.WriteString(`\` + fold(c))
		} else {
			b.WriteString(c)
		}
		pattern = rest[size:]
	}
	return b.String()
}

func collatedSearch(haystack, needle int) func(*collation.Collation) function {
	return func(c *collation.Collation) function {
		return rowFunction(types.Int32, func(a arguments) (int64, error) {
			s, sub := a.str(haystack), a.str(needle)
			a.admit("the search", len(s), len(sub))
			return int64(c.Index(s, sub)), nil
		}, textParam, textParam)
	}
}

// collatedPredicate defines a function that matches characters as LIKE does.
func collatedPredicate(of func(s, part string) bool) func(*collation.Collation) function {
	return func(c *collation.Collation) function {
		return stringPredicate(func(s, part string) bool {
			return of(strings.Map(c.LikeClass, s), strings.Map(c.LikeClass, part))
		})
	}
}

// regexpFlags has, for the functions that MySQL has too, the defaults of the optional arguments before
// the flags, which start at the third argument.
var regexpFlags = map[string][]int64{
	"regexp_like": {}, "regexp_count": {1}, "regexp_substr": {1, 1}, "regexp_instr": {1, 1, 0},
	"regexp_match": {}, "regexp_match_all": {}, "regexp_split_to_array": {}, "regexp_split_to_table": {},
}

// collatedRegexp defines a function of a regular expression, which ignores case if the collation does. The
// flag c overrides that.
func collatedRegexp(name string) function {
	f := functions[name]
	f.bind = func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		collationName := types.Collation(operandsCollated(argTypes))
		defaults, hasFlags := regexpFlags[name]
		flagsAt := 2 + len(defaults)
		switch {
		case !strings.Contains(collationName, "_ci"):
			return functions[name].bind(args, argTypes)
		case strings.Contains(collationName, " "):
			return nil, nil, types.CheckComparable(operandsCollated(argTypes))
		case name == "~":
			return functions["~*"].bind(args, argTypes)
		case name == "regexp_replace" && (len(args) == 3 || (len(args) == 4 && types.IsText(argTypes[3]))):
			flagsAt = 3
		case name == "regexp_replace":
			defaults, flagsAt = []int64{0, 1, 1}, 5 // its third argument is never omitted
		case !hasFlags:
			return nil, nil, fmt.Errorf("%w without regard to case, as %s requires: use LIKE or ~", types.ErrNoEquality,
				collationName)
		}
		args, argTypes = slices.Clone(args), slices.Clone(argTypes)
		for len(args) < flagsAt {
			args, argTypes = append(args, &constInt{defaults[len(args)-2]}), append(argTypes, types.Int64)
		}
		return ignoringCase(name, flagsAt, args, argTypes)
	}
	return f
}
