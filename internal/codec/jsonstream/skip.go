package jsonstream

import (
	"strings"

	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// skipper finds the end of an invalid or oversized value incrementally, without buffering it.
type skipper struct {
	active bool
	err    error // to report at the end; nil for an oversized member outside the array
	nested bool  // the value is inside a document
	object bool  // it starts with a brace
	indent int   // of its first line

	size           int64
	depth          int
	objects, outer int // all objects that have begun, and the objects outside all brackets
	quoted         bool
	pretty         bool // the document continues on further lines
	last           byte // the last byte outside strings, other than white space; 0 at the start
}

func oneOf(c byte, set string) bool { return strings.IndexByte(set, c) >= 0 }

// scan returns how far it got, and whether the value ends there.
func (k *skipper) scan(in window, at int) (end int, done bool) {
	for ; at < len(in.data); at++ {
		c, ok := in.data[at], true
		switch {
		case c == '\n':
			if done, ok = k.endsAtLine(in, at); done && !k.nested {
				at++
			}
		case k.quoted && c == '\\':
			ok = at+1 < len(in.data) || in.atEOF
			if jsontext.HasWord(in.data, at, `\"`) || jsontext.HasWord(in.data, at, `\\`) {
				at++
			}
		case k.quoted && c == '"':
			// A quote counts only where the grammar allows one. Otherwise a single missing quote
			// would invert strings and structure for the rest of the line.
			var next byte
			_, next, ok = in.peek(at+1, " \t\r")
			k.quoted = !ok || !oneOf(next, ",:}]\n ")
		case !k.quoted && !oneOf(c, space):
			done, ok = k.token(in, at)
		}
		if done || !ok {
			return at, done
		}
	}
	return at, false
}

// token handles a byte outside strings, and reports whether the value ends before it.
func (k *skipper) token(in window, at int) (done, ok bool) {
	c := in.data[at]
	inObject := k.nested && k.object && k.depth == 1
	switch {
	case !k.nested && c == '{' && k.last == '}',
		k.nested && k.depth == 0 && (c == ',' || c == ']' || (c == '}' && k.err == nil)):
		return true, true
	case c == ',' && inObject: // if no name follows, the closing brace is missing
		if _, next, ok := in.peek(at+1, space); !ok || next == '{' {
			return ok, ok
		}
	case c == '"':
		k.quoted = oneOf(k.last, "\x00{[,:")
	case c == '{':
		k.objects++
		if k.depth == 0 {
			k.outer++
		}
		k.depth++
	case c == '[':
		k.depth++
	case c == '}' || (c == ']' && !inObject):
		k.depth = max(0, k.depth-1)
	}
	k.last = c
	return false, true
}

// endsAtLine reports whether the value ends at a line feed.
func (k *skipper) endsAtLine(in window, at int) (done, ok bool) {
	open := !k.quoted && oneOf(k.last, "{[,:")
	if !k.nested && !k.pretty && !open {
		return true, true
	}
	start, first, ok := in.peek(at+1, " \t")
	if !ok {
		return false, false
	}
	indent := start - at - 1
	k.quoted = false
	switch {
	case !k.nested && !k.pretty:
		firstElement := k.last == '[' && (indent > k.indent || k.err == ErrTooLong)
		k.pretty = first == '"' || first == ' ' || firstElement
		return !k.pretty, true
	case open && (k.err == nil || k.err == ErrTooLong): // valid so far, so ignore the layout
		return false, true
	case !k.nested && k.last == '}':
		k.last = ']' // two objects on separate lines are not concatenated documents
	}
	startsRecord := indent <= k.indent && oneOf(first, "{[")
	closesArray := k.nested && indent < k.indent && first == ']'
	return startsRecord || closesArray, true
}
