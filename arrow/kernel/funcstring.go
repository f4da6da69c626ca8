package kernel

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// stringFunction lifts a string transformation to a scalar function.
func stringFunction(of func(string) string) function {
	return function{1, 1, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		return &strict{args, types.Bytes, func(f *frame, a []*result, out *result) {
			materialize(f, out, func(i int) string { return of(a[0].str(i)) })
		}}, types.String, checkArgs(argTypes, aString)
	}}
}

// stringPredicate lifts a predicate on two strings to a scalar function.
func stringPredicate(of func(a, b string) bool) function {
	return function{2, 2, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		return &strict{args, types.Bool, func(f *frame, a []*result, out *result) {
			out.each(f.n, func(i int) { out.Bools[i] = of(a[0].str(i), a[1].str(i)) })
		}}, types.Boolean, checkArgs(argTypes, aString)
	}}
}

// trimFunction defines a trim function. Its optional second argument lists the characters to
// remove.
func trimFunction(of func(s, chars string) string) function {
	return function{1, 2, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		return &strict{args, types.Bytes, func(f *frame, a []*result, out *result) {
			materialize(f, out, func(i int) string {
				chars := " "
				if len(a) == 2 {
					chars = a[1].str(i)
				}
				return of(a[0].str(i), chars)
			})
		}}, types.String, checkArgs(argTypes, aString)
	}}
}

func reversed(s string) string {
	r := []rune(s)
	slices.Reverse(r)
	return string(r)
}

func lengthOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	return &strict{args, types.Int, func(f *frame, a []*result, out *result) {
		out.each(f.n, func(i int) { out.Ints[i] = int64(utf8.RuneCountInString(a[0].str(i))) })
	}}, types.Int64, checkArgs(argTypes, aString)
}

func substringOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	return &strict{args, types.Bytes, func(f *frame, a []*result, out *result) {
		materialize(f, out, func(i int) string {
			s, from := a[0].str(i), clampInt(a[1].Ints[i])
			n := utf8.RuneCountInString(s)
			if from < 0 {
				from += n + 1
			}
			if len(a) == 3 {
				n = clampInt(a[2].Ints[i])
			} else {
				n = max(0, n-from+1)
			}
			return substring(s, from, n)
		})
	}}, types.String, checkArgs(argTypes, aString, anInt)
}

// clampInt clamps x to a range that covers all string lengths and cannot overflow in a sum.
func clampInt(x int64) int { return int(max(-1<<40, min(x, 1<<40))) }

// substring returns n characters of s from the one-based position from, or the -n characters before
// it if n is negative. The range is clipped to the string.
func substring(s string, from, n int) string {
	to := from + n
	if n < 0 {
		from, to = to, from
	}
	if to <= 1 || from >= to {
		return ""
	}
	lo, hi, at := len(s), len(s), 1
	for i := range s {
		if at == max(from, 1) {
			lo = i
		}
		if at == to {
			hi = i
			break
		}
		at++
	}
	return s[lo:hi]
}

// endOf compiles left or right, which take n characters from one end. A negative n drops -n
// characters from the other end instead.
func endOf(of func(s string, n int) string) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		return &strict{args, types.Bytes, func(f *frame, a []*result, out *result) {
			materialize(f, out, func(i int) string {
				s, n := a[0].str(i), clampInt(a[1].Ints[i])
				if n < 0 {
					n += utf8.RuneCountInString(s)
				}
				return of(s, max(0, min(n, utf8.RuneCountInString(s))))
			})
		}}, types.String, checkArgs(argTypes, aString, anInt)
	}
}

func lastChars(s string, n int) string { return substring(s, utf8.RuneCountInString(s)-n+1, n) }

func replaceOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	return &strict{args, types.Bytes, func(f *frame, a []*result, out *result) {
		materialize(f, out, func(i int) string {
			s, old := a[0].str(i), a[1].str(i)
			if old == "" {
				return s
			}
			return strings.ReplaceAll(s, old, a[2].str(i))
		})
	}}, types.String, checkArgs(argTypes, aString)
}

func splitPartOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	return &strict{args, types.Bytes, func(f *frame, a []*result, out *result) {
		materialize(f, out, func(i int) string { return splitPart(a[0].str(i), a[1].str(i), clampInt(a[2].Ints[i])) })
	}}, types.String, checkArgs(argTypes, aString, aString, anInt)
}

// splitPart returns field n of s, counting from 1, or from the end if n is negative. An empty
// separator splits s into characters.
func splitPart(s, separator string, n int) string {
	if n < 0 {
		parts := strings.Count(s, separator) + 1
		if separator == "" {
			parts = utf8.RuneCountInString(s)
		}
		n += parts + 1
	}
	if n < 1 {
		return ""
	}
	if separator == "" {
		return substring(s, n, 1)
	}
	for range n - 1 {
		_, rest, found := strings.Cut(s, separator)
		if !found {
			return ""
		}
		s = rest
	}
	part, _, _ := strings.Cut(s, separator)
	return part
}

// concatOf compiles concat, which casts its arguments to strings and skips nulls.
func concatOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	parts, err := castToStrings(args, argTypes)
	for i := range parts {
		parts[i] = &coalesce{[]node{parts[i], &constString{""}}, types.Bytes}
	}
	return joined(parts), types.String, err
}

// joinOf compiles ||, which returns null if an operand is null.
func joinOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	parts, err := castToStrings(args, argTypes)
	return joined(parts), types.String, err
}

func castToStrings(args []node, argTypes []arrow.DataType) (out []node, err error) {
	out = make([]node, len(args))
	for i, t := range argTypes {
		if out[i], _, err = castOf(args[i], t, "utf8"); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func joined(args []node) node {
	return &strict{args, types.Bytes, func(f *frame, a []*result, out *result) {
		materialize(f, out, func(i int) string {
			var b strings.Builder
			for _, v := range a {
				b.WriteString(v.str(i))
			}
			return b.String()
		})
	}}
}

// pattern caches a compiled regular expression. A non-constant pattern is recompiled whenever it
// differs from the previous row's.
type pattern struct {
	constant *regexp.Regexp
	compile  func(string) (*regexp.Regexp, error)
	last     string
	compiled *regexp.Regexp
	err      error
}

func newPattern(n node, compile func(string) (*regexp.Regexp, error)) (*pattern, error) {
	p := &pattern{compile: compile}
	if c, ok := n.(*constString); ok {
		var err error
		if p.constant, err = compile(c.v); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// at returns the regular expression of row i.
func (p *pattern) at(v *result, i int) (*regexp.Regexp, error) {
	if p.constant != nil {
		return p.constant, nil
	}
	if text := v.str(i); p.compiled == nil && p.err == nil || text != p.last {
		p.last = strings.Clone(text) // the batch's memory may be reused
		p.compiled, p.err = p.compile(p.last)
	}
	return p.compiled, p.err
}

// likeOf compiles LIKE, or ILIKE if ignoreCase is set, to a regular expression.
func likeOf(ignoreCase bool) binder {
	return matches(func(text string) (*regexp.Regexp, error) {
		expr := regexp.QuoteMeta(text)
		expr = strings.ReplaceAll(strings.ReplaceAll(expr, "%", ".*"), "_", ".")
		if ignoreCase {
			expr = "(?i)" + expr
		}
		return regexp.Compile("(?s)^(?:" + expr + ")$")
	})
}

var regexpMatchesOf = matches(regexp.Compile)

func matches(compile func(string) (*regexp.Regexp, error)) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		p, err := newPattern(args[1], compile)
		return &strict{args, types.Bool, func(f *frame, a []*result, out *result) {
			out.each(f.n, func(i int) {
				re, err := p.at(a[1], i)
				if err != nil {
					f.fail(i, err.Error())
					return
				}
				out.Bools[i] = re.MatchString(a[0].str(i))
			})
		}}, types.Boolean, errors.Join(checkArgs(argTypes, aString), err)
	}
}

func regexpExtractOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	return withPattern(args, errors.Join(checkArgs(argTypes, aString, aString, anInt)),
		func(re *regexp.Regexp, a []*result, i int) (string, error) {
			group := 0
			if len(a) == 3 {
				group = clampInt(a[2].Ints[i])
			}
			if group < 0 || group > re.NumSubexp() {
				return "", fmt.Errorf("the pattern has no group %d", group)
			}
			if m := re.FindStringSubmatch(a[0].str(i)); m != nil {
				return m[group], nil
			}
			return "", nil
		})
}

// regexpReplaceOf replaces all matches. In the replacement, $1 stands for the first group.
func regexpReplaceOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	var last, braced string // the previous row's replacement, before and after translation
	return withPattern(args, checkArgs(argTypes, aString), func(re *regexp.Regexp, a []*result, i int) (string, error) {
		if text := a[2].str(i); text != last {
			last = strings.Clone(text)
			braced = groupNumber.ReplaceAllStringFunc(last, func(s string) string {
				if s == "$$" {
					return s
				}
				return "${" + s[1:] + "}"
			})
		}
		return re.ReplaceAllString(a[0].str(i), braced), nil
	})
}

// groupNumber matches $$ and group references. References need braces, because package regexp would
// read $1st as a group named "1st".
var groupNumber = regexp.MustCompile(`\$(\$|[0-9]+)`)

// withPattern compiles a string function whose second argument is a regular expression.
func withPattern(args []node, wrong error, of func(re *regexp.Regexp, a []*result, i int) (string, error)) (node,
	arrow.DataType, error) {
	p, err := newPattern(args[1], regexp.Compile)
	return &strict{args, types.Bytes, func(f *frame, a []*result, out *result) {
		materialize(f, out, func(i int) string {
			re, err := p.at(a[1], i)
			if err != nil {
				f.fail(i, err.Error())
				return ""
			}
			s, err := of(re, a, i)
			if err != nil {
				f.fail(i, err.Error())
			}
			return s
		})
	}}, types.String, errors.Join(wrong, err)
}
