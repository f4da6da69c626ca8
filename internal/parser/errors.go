package parser

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
)

// Error is a mistake at a position in the source text.
type Error struct {
	Source  string
	Offset  int // in bytes
	Message string
	State   sqlstate.Code
}

// excerptWidth is the number of characters that an error shows on each side of its position.
const excerptWidth = 50

// Error returns the 1-based character position and the message, then the line with a caret below.
func (e *Error) Error() string {
	return fmt.Sprintf("at %d: %s\n%s", utf8.RuneCountInString(e.Source[:e.Offset])+1, e.Message, e.Excerpt())
}

// Excerpt returns the line of the error and a line with a caret, both indented.
func (e *Error) Excerpt() string {
	before := e.Source[:e.Offset]
	after, _, _ := strings.Cut(e.Source[e.Offset:], "\n")
	left := []rune(strings.ReplaceAll(before[strings.LastIndexByte(before, '\n')+1:], "\t", " "))
	left = left[max(0, len(left)-excerptWidth):]
	return fmt.Sprintf("    %s%.*s\n    %*s", string(left), excerptWidth, after, len(left)+1, "^")
}

// Position returns the line and the column of a byte offset. Both count from 1, and the column counts
// characters.
func Position(source string, offset int) (line, column int) {
	before := source[:offset]
	return strings.Count(before, "\n") + 1, utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]) + 1
}

// failAt abandons parsing or lowering. Every exported function recovers with Catch, which spares
// the grammar an error check after each token.
func failAt(source string, offset int, format string, args ...any) {
	panic(&Error{source, offset, fmt.Sprintf(format, args...), sqlstate.SyntaxError})
}

// Catch recovers from a panic with an *Error, and stores it in err. It must be deferred directly.
func Catch(err *error) {
	switch r := recover().(type) {
	case nil:
	case *Error:
		*err = r
	default:
		panic(r)
	}
}
