package kernel

import (
	"errors"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
)

// stringFunction lifts a string transformation to a scalar function.
func stringFunction(of func(string) string) function {
	return rowFunction(types.String, func(a arguments) (string, error) { return of(a.str(0)), nil }, textParam)
}

// stringPredicate lifts a predicate on two strings to a scalar function.
func stringPredicate(of func(a, b string) bool) function {
	test := func(a arguments) (bool, error) { return of(a.str(0), a.str(1)), nil }
	return rowFunction(types.Boolean, test, textParam, textParam)
}

// trimFunction defines a trim function. Its optional second argument lists the characters to
// remove.
func trimFunction(of func(s, chars string) string) function {
	trim := func(a arguments) (string, error) {
		s, chars := a.str(0), a.strOr(1, " ")
		a.admit("trim", len(s), len(chars))
		return of(s, chars), nil
	}
	return rowFunction(types.String, trim, textParam, textParam).optional(1).bytewise()
}

// bytewise extends a function of strings to binary values, whose bytes it sees as characters.
func (f function) bytewise() function {
	return takes(f.min, f.max, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		if !slices.ContainsFunc(argTypes, isBinary) {
			return f.bind(args, argTypes)
		}
		if err := adoptAll(args[:min(2, len(args))], argTypes, types.Binary); err != nil {
			return nil, nil, err
		}
		for i, t := range argTypes {
			if types.IsString(t) {
				args[i] = rowByRow([]node{args[i]}, types.String, codec(strfunc.FromLatin1).apply)
				argTypes[i] = types.String
			}
		}
		n, t, err := f.bind(args, argTypes)
		if err == nil && types.IsString(t) {
			n, t = rowByRow([]node{n}, types.Binary, codec(strfunc.ToLatin1).apply), types.Binary
		}
		return n, t, err
	})
}

func reversed(s string) string {
	r := []rune(s)
	slices.Reverse(r)
	return string(r)
}

var (
	octetLength = rowFunction(types.Int32, func(a arguments) (int64, error) { return int64(len(a.str(0))), nil }, textParam)
	charLength  = rowFunction(types.Int32, func(a arguments) (int64, error) {
		return int64(utf8.RuneCountInString(a.str(0))), nil
	}, textParam)

	overlayFunction = rowFunction(types.String, overlay, textParam, textParam, intParam, intParam).optional(1)

	substrFunction = overloaded(
		rowFunction(types.String, substringBy(charOffset), textParam, intParam, intParam).optional(1), 0, isBinary,
		rowFunction(types.Binary, substringBy(byteOffset), binaryParam, intParam, intParam).optional(1))
)

// charOffset returns the size in bytes of the first n characters of s, or of all if it has fewer.
func charOffset(s string, n int) int {
	for i := range s {
		if n--; n < 0 {
			return i
		}
	}
	return len(s)
}

func byteOffset(s string, n int) int { return max(0, min(n, len(s))) }

// substringBy implements substring(s, from, count). Positions before the first count towards the
// length, but select nothing.
func substringBy(offset func(s string, n int) int) func(arguments) (string, error) {
	return func(a arguments) (string, error) {
		s, skip := a.str(0), a.int(1)-1
		if a.has(2) {
			if a.int(2) < 0 {
				return "", sqlstate.SubstringError.Errorf("the length of a substring cannot be negative")
			}
			s = s[:offset(s, skip+a.int(2))]
		}
		return s[offset(s, skip):], nil
	}
}

func leftChars(a arguments) (string, error) {
	s, n := a.str(0), a.int(1)
	if n < 0 {
		n += utf8.RuneCountInString(s)
	}
	return s[:charOffset(s, n)], nil
}

func rightChars(a arguments) (string, error) {
	s, skip := a.str(0), -a.int(1)
	if skip <= 0 {
		skip += utf8.RuneCountInString(s)
	}
	return s[charOffset(s, skip):], nil
}

// overlay implements overlay(s, new, from, count).
func overlay(a arguments) (string, error) {
	s, keep, count := a.str(0), a.int(2)-1, utf8.RuneCountInString(a.str(1))
	if keep < 0 {
		return "", sqlstate.SubstringError.Errorf("the position of overlay must be at least 1")
	}
	if a.has(3) {
		count = a.int(3)
	}
	return s[:charOffset(s, keep)] + a.str(1) + s[charOffset(s, keep+count):], nil
}

// searchFunction defines a search of one argument for the other. Positions count from 1, and 0
// means not found.
func searchFunction(haystack, needle int) function {
	return rowFunction(types.Int32, func(a arguments) (int64, error) {
		before, _, found := strings.Cut(a.str(haystack), a.str(needle))
		if !found {
			return 0, nil
		}
		return int64(utf8.RuneCountInString(before) + 1), nil
	}, textParam, textParam)
}

func replaceAll(a arguments) (string, error) {
	s, old, with := a.str(0), a.str(1), a.str(2)
	if old == "" {
		return s, nil
	}
	if more := len(with) - len(old); more*len(s) > maxGrowth && more*strings.Count(s, old) > maxGrowth {
		return "", errTooLong
	} else if more*len(s) > checkEvery {
		a.reserve(more * strings.Count(s, old))
	}
	return strings.ReplaceAll(s, old, with), nil
}

// translate maps the characters of its second argument to those of the third, or deletes them.
func translate(a arguments) (string, error) {
	from, to := []rune(a.str(1)), []rune(a.str(2))
	a.admit("translate", len(a.str(0)), len(from))
	return strings.Map(func(r rune) rune {
		switch i := slices.Index(from, r); {
		case i < 0:
			return r
		case i < len(to):
			return to[i]
		}
		return -1
	}, a.str(0)), nil
}

func repeatString(a arguments) (string, error) { return a.repeat(a.str(0), a.int(1)) }

func (m *meter) repeat(s string, n int) (string, error) {
	if s != "" && n-1 > maxGrowth/len(s) {
		return "", errTooLong
	}
	m.reserve(len(s) * n)
	return strings.Repeat(s, max(n, 0)), nil
}

// padFunction defines lpad or rpad. Both truncate a longer string on the right.
func padFunction(left bool) function {
	return rowFunction(types.String, func(a arguments) (string, error) {
		s, filler := a.str(0), a.strOr(2, " ")
		missing, unit := a.int(1)-utf8.RuneCountInString(s), utf8.RuneCountInString(filler)
		if missing <= 0 || unit == 0 {
			return s[:charOffset(s, a.int(1))], nil
		}
		padding, err := a.repeat(filler, missing/unit)
		padding += filler[:charOffset(filler, missing%unit)]
		if left {
			return padding + s, err
		}
		return s + padding, err
	}, textParam, intParam, textParam).optional(1)
}

func bitLength(a arguments) (int64, error) { return 8 * int64(len(a.str(0))), nil }

func firstCodePoint(a arguments) (int64, error) {
	for _, r := range a.str(0) {
		return int64(r), nil
	}
	return 0, nil
}

func fromCodePoint(a arguments) (string, error) {
	if n := a.int(0); n <= 0 || n > unicode.MaxRune || !utf8.ValidRune(rune(n)) {
		return "", sqlstate.LimitExceeded.Errorf("%d is not the code of a character", a.int64(0))
	}
	return string(rune(a.int(0))), nil
}

// splitPart returns field n of a string, counting from 1, or from the end if n is negative.
func splitPart(a arguments) (string, error) {
	s, separator, n := a.str(0), a.str(1), a.int(2)
	switch {
	case n == 0:
		return "", sqlstate.InvalidParameter.Errorf("the position of split_part cannot be 0: the first field is 1")
	case separator == "" && (n == 1 || n == -1):
		return s, nil
	case n < 0:
		n += strings.Count(s, separator) + 2
	}
	if n < 1 || separator == "" {
		return "", nil
	}
	for range n - 1 {
		_, rest, found := strings.Cut(s, separator)
		if !found {
			return "", nil
		}
		s = rest
	}
	part, _, _ := strings.Cut(s, separator)
	return part, nil
}

// concatOf compiles concat, which casts its arguments to strings and skips nulls.
func concatOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	return concatSeparatedOf(append([]node{&constString{}}, args...), append([]arrow.DataType{types.String}, argTypes...))
}

// concatSeparatedOf compiles concat_ws, whose first argument is the separator.
func concatSeparatedOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	parts, err := outputTexts(args, argTypes)
	return &concatenation{parts}, types.String, errors.Join(err, checkArgs(argTypes[:1], aText))
}

// outputTexts applies outputText to each argument.
func outputTexts(args []node, argTypes []arrow.DataType) (out []node, err error) {
	out = make([]node, len(args))
	for i, t := range argTypes {
		if out[i], err = outputText(args[i], t); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// concatenation joins the non-null values of its arguments, separated by the first argument.
type concatenation struct{ args []node }

func (o *concatenation) eval(f *frame) *result {
	f.holdOperands(o.args)
	var values []*result
	for _, arg := range o.args[1:] {
		values = append(values, arg.eval(f))
	}
	var joined []byte
	return rowByRow(o.args[:1], types.String, func(a arguments) (string, error) {
		separator, before := a.str(0), ""
		joined = joined[:0]
		for _, v := range values {
			if !v.IsNull(a.row) {
				part := v.str(a.row)
				a.reserve(len(joined) + len(before) + len(part))
				joined, before = append(append(joined, before...), part...), separator
			}
		}
		return string(joined), nil
	}).eval(f)
}

// joinOf compiles ||, which returns null if an operand is null.
func joinOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	join := func(a arguments) (string, error) { return a.str(0) + a.str(1), nil }
	if slices.ContainsFunc(argTypes, isBinary) {
		if err := adoptTypes(args, argTypes); err != nil || checkArgs(argTypes, kind{has: isBinary}) == nil {
			return rowByRow(args, types.Binary, join), types.Binary, err
		}
	}
	// Many opaque types have a || of their own.
	parts, err := castToStrings(args, argTypes)
	return rowByRow(parts, types.String, join), types.String, errors.Join(err, checkTransparent(argTypes...))
}

func castToStrings(args []node, argTypes []arrow.DataType) (out []node, err error) {
	out = make([]node, len(args))
	for i, t := range argTypes {
		if out[i], err = convert(args[i], t, types.String); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// splitIndex is Flink's variant of splitPart, which counts from 0 and is null beyond the last field.
func splitIndex(a arguments) (string, error) {
	s, separator, n := a.str(0), a.str(1), a.int(2)
	for ; n != 0; n-- {
		var found bool
		if _, s, found = strings.Cut(s, separator); !found || n < 0 || separator == "" {
			return "", errNullResult
		}
	}
	if separator != "" {
		s, _, _ = strings.Cut(s, separator)
	}
	return s, nil
}
