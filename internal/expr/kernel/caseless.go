package kernel

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/regex"
)

func isCaseless(t arrow.DataType) bool { return types.Is(t, types.CIText) }

// caselessFunctions lists the overloads for citext, which ignore case.
var caselessFunctions = map[string]function{
	"like":       caseless("like", 1, functions["ilike"].bind),
	"~":          caseless("~", 1, functions["~*"].bind),
	"similar to": caseless("similar to", 1, foldedSimilarOf),

	"regexp_match":          caselessRegexp("regexp_match", 2),
	"regexp_match_all":      caselessRegexp("regexp_match_all", 2),
	"regexp_replace":        caselessRegexp("regexp_replace", 3),
	"regexp_split_to_array": caselessRegexp("regexp_split_to_array", 2),
	"regexp_split_to_table": caselessRegexp("regexp_split_to_table", 2),
	"regexp_matches": caseless("regexp_matches", 2, func([]node, []arrow.DataType) (node, arrow.DataType, error) {
		return nil, nil, errors.New("as a condition, it cannot ignore the case of a citext: use the operator ~")
	}),

	"replace":    caseless("replace", 3, foldedReplaceOf),
	"split_part": caseless("split_part", 2, foldedSplitPartOf),
	"strpos":     caseless("strpos", 2, foldedSearchOf),
	"translate":  caseless("translate", 2, foldedTranslateOf),
}

// caseless derives an overload from the general function with a name. As in PostgreSQL, it applies
// only if each of the leading arguments is a citext or a literal: a text among them makes case
// matter again.
func caseless(name string, leading int, folded binder) function {
	general := functions[name]
	f := general
	f.bind = func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		applies := slices.ContainsFunc(argTypes[:max(leading, 2)], isCaseless)
		for k, t := range argTypes[:leading] {
			_, literal := args[k].(*constString)
			applies = applies && (literal || isCaseless(t))
		}
		if !applies {
			return general.bind(args, argTypes)
		}
		return folded(args, argTypes)
	}
	return f
}

func caselessRegexp(name string, flagsAt int) function {
	return caseless(name, 2, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		return ignoringCase(name, flagsAt, args, argTypes)
	})
}

// ignoringCase puts the flag i before the flags in the given argument, so that c can override it.
func ignoringCase(name string, flagsAt int, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	switch {
	case len(args) == flagsAt:
		return withFlags(name, "i", args, argTypes)
	case types.IsText(argTypes[flagsAt]):
		prefixed := func(a arguments) (string, error) { return "i" + a.str(0), nil }
		args[flagsAt] = rowByRow([]node{args[flagsAt]}, types.String, prefixed)
	}
	return functions[name].bind(args, argTypes)
}

func withFlags(name, flags string, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args, argTypes = append(slices.Clip(args), &constString{flags}), append(slices.Clip(argTypes), types.String)
	return functions[name].bind(args, argTypes)
}

// foldedSimilarOf compiles SIMILAR TO, for which only the type of the string matters.
func foldedSimilarOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	d := similarDialect
	if isCaseless(argTypes[0]) {
		d.compile = func(m *meter, pattern, escape string, classes regex.Locale) (*regex.Regexp, error) {
			translated, err := regex.FromSimilar(pattern, escape)
			if err != nil {
				return nil, err
			}
			return compileRegexp(m, translated, "i", classes)
		}
	}
	return patternFunction(types.Boolean, d, matchesRegexp, textParam).bind(args, argTypes)
}

func foldedReplaceOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	return withFlags("regexp_replace", "giq", args, argTypes)
}

// foldedSplitPartOf is null for a part that does not exist, unlike the general function.
func foldedSplitPartOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	parts, t, err := withFlags("regexp_split_to_array", "iq", args[:2], argTypes[:2])
	if err != nil {
		return nil, nil, err
	}
	index, indexType, err := adoptType(args[2], argTypes[2], types.Int64)
	if err != nil {
		return nil, nil, err
	}
	argTypes[2] = indexType
	return listElement(parts, t, index), types.String, checkArgs(argTypes, aText, aText, anInt)
}

func foldedSearchOf(args []node, argTypes []arrow.DataType) (_ node, _ arrow.DataType, err error) {
	for k := range args {
		if args[k], argTypes[k], err = functions["lower"].bind(args[k:k+1], argTypes[k:k+1]); err != nil {
			return nil, nil, err
		}
	}
	return functions["strpos"].bind(args, argTypes)
}

// foldedTranslateOf translates the lower case of the characters, and then their upper case.
func foldedTranslateOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	args[1], args[2] = shared(args[1], argTypes[1]), shared(args[2], argTypes[2])
	s, t := args[0], argTypes[0]
	for _, name := range [...]string{"lower", "upper"} {
		from, fromType, err := functions[name].bind([]node{args[1]}, []arrow.DataType{argTypes[1]})
		if err != nil {
			return nil, nil, err
		}
		s, t, err = functions["translate"].bindImplicitly(nil, []node{s, from, args[2]},
			[]arrow.DataType{t, fromType, argTypes[2]})
		if err != nil {
			return nil, nil, err
		}
	}
	return s, t, nil
}
