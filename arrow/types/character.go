package types

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/collation"
)

// The character types other than String. Each may have a collation.
var (
	// Varchar is a string, except that its trailing spaces do not count in a comparison with a Char.
	Varchar arrow.DataType = newExtension(&Descriptor{
		Name: "character varying", Textual: true, character: true, Samples: []string{"", "a", "a ", "żółw"},
		parse: parseString, format: formatString,
	}, Extension{})

	// BlankPadded is a Char of any length. It keeps its trailing spaces, but comparisons ignore them.
	BlankPadded arrow.DataType = newExtension(&Descriptor{
		Name: "bpchar", Textual: true, character: true, Samples: []string{"", " a", "a", "żółw"},
		parse: parseString, format: formatString, keyForm: withoutPadding,
	}, Extension{})

	// CIText is a string that compares without regard to case.
	CIText arrow.DataType = newExtension(&Descriptor{
		Name: "citext", Textual: true, character: true, Samples: []string{"", "a", "b", "żółw"},
		parse: parseString, format: formatString, keyForm: inLowerCase,
	}, Extension{})

	// The physical value of a char(n) has no trailing spaces, so that it compares as it is.
	charExample = newExtension(&Descriptor{
		Name: "char(n)", character: true,
		Samples: []string{"    ", " a  ", "a   ", "a b ", "żółw"},
		parse:   parseChar, format: formatChar,
		arguments: func(e *Extension) string { return strconv.Itoa(e.length) }, setArguments: setLength,
	}, Extension{length: 4})

	collatedExample = newExtension(&Descriptor{
		Name: "string" + collatedSuffix, Textual: true, character: true,
		Samples: []string{"", " a", "a", "a, \"quoted\"", "null", "żółw"},
		parse:   parseString, format: formatString,
	}, Extension{}.collated("en-US-x-icu"))
)

// MaxCharLength is the largest n of char(n), as in PostgreSQL.
const MaxCharLength = 10 << 20

// Char returns the type char(n), whose values are padded with spaces to n characters.
func Char(n int) arrow.DataType {
	e := *charExample
	e.length = n
	return &e
}

// CharLength returns the n of char(n), and 0 for any other type.
func CharLength(t arrow.DataType) int { return parametersOf(t).length }

// IsPadded reports whether t is char(n) or bpchar.
func IsPadded(t arrow.DataType) bool { return Is(t, charExample) || Is(t, BlankPadded) }

// IsText reports whether t is String or another character type, all of which convert to String implicitly.
func IsText(t arrow.DataType) bool { return t.ID() == arrow.STRING || Describe(t).character }

// WithCollation returns a character type with a collation. One of PostgreSQL determines only the
// order, but one of MySQL also the equality. The empty name is the default, which is byte order. If package
// collation lacks the name, the type has no order, and for a name of MySQL no equality either.
// WithCollation returns any other type unchanged.
func WithCollation(t arrow.DataType, name string) arrow.DataType {
	if t.ID() == arrow.STRING {
		t = collatedExample
	}
	switch {
	case !IsText(t):
		return t
	case name == "" && Is(t, collatedExample):
		return String
	}
	return new(parametersOf(t).collated(name))
}

func (e Extension) collated(name string) Extension {
	e.collation, e.order, e.explicit = name, nil, false
	e.unknownEquality = slices.ContainsFunc(strings.Split(name, conflictSeparator), collation.IsMySQL)
	if c, err := collation.Named(name); name != "" && err == nil {
		e.collation, e.unknownEquality = c.Name(), false
		if !c.IsByteOrder() {
			e.order = c
		}
	}
	return e
}

// Collation returns the name of t's collation, or "" if it has the default.
func Collation(t arrow.DataType) string { return parametersOf(t).collation }

// Nondeterministic returns the collation of t if it considers some different strings equal, and
// otherwise nil.
func Nondeterministic(t arrow.DataType) *collation.Collation {
	if order := parametersOf(t).order; order != nil && !order.IsDeterministic() {
		return order
	}
	return nil
}

// conflictSeparator joins the names of the collations between which DeriveCollation cannot decide.
const conflictSeparator = " or "

// Explicit returns t with a collation from a COLLATE clause, which overrides those of other operands.
// That fact does not outlive the expression: it has no effect on the type's name or equality.
func Explicit(t arrow.DataType, name string) arrow.DataType {
	e, ok := WithCollation(t, name).(*Extension)
	if !ok || !e.entry.character {
		return WithCollation(t, name)
	}
	e.explicit = true
	return e
}

// DeriveCollation gives the character types in result the collation of an operation's operands, by
// PostgreSQL's rules: an explicit collation overrides an implicit one, which overrides the default.
// If two of the same strength differ, MySQL's rules may choose one. Otherwise the result has no order.
func DeriveCollation(result arrow.DataType, operands ...arrow.DataType) arrow.DataType {
	var name string
	var explicit bool
	for _, t := range operands {
		Contains(t, func(leaf arrow.DataType) bool {
			switch e := parametersOf(leaf); {
			case e.collation == "", explicit && !e.explicit:
			case name == "", e.explicit && !explicit:
				name, explicit = e.collation, e.explicit
			case e.collation != name:
				name = combineCollations(name, e.collation)
			}
			return false
		})
	}
	if name == "" {
		return result
	}
	return MapLeaves(result, func(leaf arrow.DataType) arrow.DataType {
		if explicit {
			return Explicit(leaf, name)
		}
		return WithCollation(leaf, name)
	})
}

func combineCollations(a, b string) string {
	isConflict := strings.Contains(a, conflictSeparator) || strings.Contains(b, conflictSeparator)
	if winner, ok := collation.Combine(a, b); ok && !isConflict {
		return winner
	}
	return min(a, b) + conflictSeparator + max(a, b)
}

func setLength(e *Extension, arguments string) bool {
	if arguments == "" {
		arguments = "1"
	}
	n, err := strconv.Atoi(arguments)
	e.length = n
	return err == nil && n >= 1 && n <= MaxCharLength
}

func parseChar(t arrow.DataType, s string) (Value, bool) {
	s = strings.TrimRight(s, " ")
	return Value{Bytes: s}, utf8.RuneCountInString(s) <= CharLength(t)
}

func formatChar(dst []byte, t arrow.DataType, v Value) []byte {
	dst = append(dst, v.Bytes...)
	for range CharLength(t) - utf8.RuneCountInString(v.Bytes) {
		dst = append(dst, ' ')
	}
	return dst
}

func withoutPadding(dst []byte, _ arrow.DataType, v string) []byte {
	return append(dst, strings.TrimRight(v, " ")...)
}

func inLowerCase(dst []byte, _ arrow.DataType, v string) []byte {
	return append(dst, strings.ToLower(v)...)
}
