package declared

import (
	"fmt"
	"regexp"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
)

var reference = regexp.MustCompile(`\$\{([^}]*)\}`)

// Expand replaces ${NAME} in a string. Its error is a *parser.Error without a position.
func Expand(s string, lookup func(name string) (string, bool)) (_ string, err error) {
	s = reference.ReplaceAllStringFunc(s, func(ref string) string {
		name := ref[2 : len(ref)-1]
		value, ok := lookup(name)
		if !ok && err == nil {
			err = &parser.Error{State: sqlstate.UndefinedParameter, Message: fmt.Sprintf(
				"parameter %q is not defined: set the environment variable, or in a job pass --param %[1]s=VALUE "+
					"or add SET params.%[1]s = 'VALUE'", name)}
		}
		return value
	})
	return s, err
}

// Variables returns the name in each ${NAME} of a string.
func Variables(s string) (names []string) {
	for _, match := range reference.FindAllStringSubmatch(s, -1) {
		names = append(names, match[1])
	}
	return names
}

// HasVariables reports whether a string in a syntax tree, which may be nil, has a ${NAME}.
func HasVariables(tree parser.Statement) (found bool) {
	_ = parser.Walk(tree, func(node parser.Statement, _ int) error { // the visitor never fails
		if l, ok := node.(*parser.Literal); ok && reference.MatchString(l.Text) {
			found = true
		}
		return nil
	})
	return found
}

// Substitute replaces ${NAME} in the strings of a syntax tree. Since that follows parsing, a value cannot
// change the structure of a statement.
func Substitute(text string, tree parser.Statement, lookup func(name string) (string, bool)) error {
	o := &Options{Source: text}
	seen := map[*string]bool{} // nodes may be shared, and a value must not be expanded again
	expand := func(at parser.Span, s *string) {
		if seen[s] {
			return
		}
		seen[s] = true
		var err error
		if *s, err = Expand(*s, lookup); err != nil {
			o.Fail(at.Start, "%s", err.(*parser.Error).Message)
		}
	}
	_ = parser.Walk(tree, func(node parser.Statement, _ int) error { // o keeps the error
		switch n := node.(type) {
		case *parser.Literal:
			expand(n.Span, &n.Text)
		case *parser.FileRef:
			expand(n.Span, &n.URL)
		case *parser.Set:
			for i := range n.Values {
				expand(n.Span, &n.Values[i])
			}
		}
		return nil
	})
	return o.Err
}
