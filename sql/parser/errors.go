package parser

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Error is a mistake at a position in the source text.
type Error struct {
	Source  string
	Offset  int // in bytes
	Message string
}

// excerptWidth is the number of characters that an error shows on each side of its position.
const excerptWidth = 50

// Error returns the 1-based character position and the message, then the line with a caret below.
func (e *Error) Error() string {
	before := e.Source[:e.Offset]
	after, _, _ := strings.Cut(e.Source[e.Offset:], "\n")
	left := []rune(strings.ReplaceAll(before[strings.LastIndexByte(before, '\n')+1:], "\t", " "))
	left = left[max(0, len(left)-excerptWidth):]
	return fmt.Sprintf("at %d: %s\n    %s%.*s\n    %*s", utf8.RuneCountInString(before)+1, e.Message,
		string(left), excerptWidth, after, len(left)+1, "^")
}

// failAt abandons parsing or lowering. Every exported function recovers with catch, which spares
// the grammar an error check after each token.
func failAt(source string, offset int, format string, args ...any) {
	panic(&Error{source, offset, fmt.Sprintf(format, args...)})
}

// catch stores the error of failAt in err. It must be deferred directly.
func catch(err *error) {
	switch r := recover().(type) {
	case nil:
	case *Error:
		*err = r
	default:
		panic(r)
	}
}
