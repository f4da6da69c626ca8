package jsonstream

import (
	"bytes"
	"strings"

	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

const space = " \t\r\n"

// window is the buffered input. Its methods ask for more data if that could change their result.
type window struct {
	data  []byte
	atEOF bool
}

// skipSeparators returns the length of the leading white space and commas, up to maxSpace.
func (w window) skipSeparators(commas bool) int {
	data := w.data[:min(len(w.data), maxSpace)]
	at := jsontext.SkipSpace(data, 0)
	for commas && at < len(data) && data[at] == ',' {
		at = jsontext.SkipSpace(data, at+1)
	}
	return at
}

// peek returns the index and value of the next byte that is not in blanks. The value is a space at
// the end of the input and after maxSpace blanks. If more data is needed, ok is false.
func (w window) peek(from int, blanks string) (at int, c byte, ok bool) {
	for at = from; at < len(w.data) && at-from < maxSpace; at++ {
		if c = w.data[at]; c > ' ' || strings.IndexByte(blanks, c) < 0 {
			return at, c, true
		}
	}
	return at, ' ', w.atEOF || at-from == maxSpace
}

// extent locates a value and the byte that follows it.
type extent struct {
	end, after int
	next       byte
	incomplete bool // more data is needed
	err        error
}

// errorContext is the number of bytes that must follow a syntax error before it is final. It
// exceeds the longest token, and the excerpt in the message.
const errorContext = 32

// value scans the value at a position. After any blanks, one of the followers must come next.
func (w window) value(at int, blanks, followers string) extent {
	data := w.data[:min(len(w.data), at+MaxRecord)]
	full := len(data)-at == MaxRecord
	end := jsontext.SkipValue(data, at, 0)
	if end >= 0 {
		after, next, ok := w.peek(end, blanks)
		if !ok || next == ' ' || strings.IndexByte(followers, next) >= 0 {
			return extent{end: end, after: after, next: next, incomplete: !ok}
		}
		end = ^min(after, len(data))
	}
	if rest := data[^end:]; len(rest) < errorContext && bytes.IndexByte(rest, '\n') < 0 {
		if full {
			return extent{err: ErrTooLong}
		}
		if !w.atEOF {
			return extent{incomplete: true}
		}
	}
	return extent{err: jsontext.SyntaxError(data[at:], ^end-at)}
}

// startsArray distinguishes an array from a line of text such as "[INFO] started".
func (w window) startsArray(at int) (array, ok bool) {
	at, first, ok := w.peek(at+1, space)
	if !ok || first == '{' || first == ']' || first == ' ' {
		return true, ok
	}
	v := w.value(at, space, ",]")
	return v.err == nil, !v.incomplete
}
