package jsonb

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// Step selects a child of a value. It may apply to objects, to arrays or to both.
type Step struct {
	Name            string
	Index           int // zero-based; a negative index counts from the end
	Objects, Arrays bool
	Bracketed       bool // written as [n] in a path
}

// Member returns the step that selects a member of an object.
func Member(name string) Step { return Step{Name: name, Objects: true} }

// Element returns the step that selects an element of an array.
func Element(index int) Step { return Step{Index: index, Arrays: true} }

// Key returns the step that selects a member, or an element if name is an integer.
func Key(name string) Step {
	s := Member(name)
	if name != "" && name[len(name)-1]-'0' < 10 { // Atoi allocates its errors
		index, err := strconv.Atoi(name)
		s.Index, s.Arrays = index, err == nil
	}
	return s
}

// IsPath reports whether s has the form $.a.b[0], as opposed to a member name such as a or $ref.
func IsPath(s string) bool {
	return s == "$" || strings.HasPrefix(s, "$.") || strings.HasPrefix(s, "$[")
}

var pathStep = regexp.MustCompile(`^(?:\.([^.\[\]"]+)|\."([^"]*)"|\[(\d+)\])`)

// ParsePath parses a path such as $.a."b c"[0], or a single name. It has no negative indices.
func ParsePath(path string) (steps []Step, err error) {
	add := func(name string, bracketed bool) {
		s := Key(name)
		s.Arrays, s.Bracketed = s.Arrays && s.Index >= 0, bracketed
		steps = append(steps, s)
	}
	if !IsPath(path) {
		add(path, false)
		return steps, nil
	}
	for rest := path[1:]; rest != ""; {
		m := pathStep.FindStringSubmatch(rest)
		if m == nil {
			return nil, fmt.Errorf("invalid path %q at %q; an example is $.user.emails[0]", path, rest)
		}
		add(m[1]+m[2]+m[3], m[3] != "")
		rest = rest[len(m[0]):]
	}
	return steps, nil
}

// Get returns the part of m at a path, or nil if there is none. m need not be canonical; of
// duplicate members, Get returns the first.
func Get(m []byte, path ...Step) []byte {
	for _, s := range path {
		firstOrLast := s.Index == 0 || s.Index == -1
		if !s.Objects && IsScalar(m) && firstOrLast {
			continue // for an integer operand of ->, PostgreSQL treats a scalar as an array of one
		}
		if _, m = s.find(m); m == nil {
			break
		}
	}
	return m
}

// find returns the position and value of the child that s selects, or -1 and nil.
func (s Step) find(m []byte) (int, []byte) {
	object := m[0] == '{' && s.Objects
	if !object && (m[0] != '[' || !s.Arrays) {
		return -1, nil
	}
	if !object && s.Index < 0 {
		s.Index += Len(m)
	}
	i := 0
	for name, value := range jsontext.Children(m) {
		if (object && string(name) == s.Name) || (!object && i == s.Index) {
			return i, value
		}
		i++
	}
	return -1, nil
}
