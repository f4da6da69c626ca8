package parser

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"
)

// Error is a mistake at a position in the source text.
type Error struct {
	Source  string
	Offset  int // in bytes
	Message string
	State   State
}

// State is an SQLSTATE, as in appendix A of the PostgreSQL manual.
type State string

// The states of wrong and unsupported statements.
const (
	SyntaxError           State = "42601"
	Unsupported           State = "0A000"
	UndefinedTable        State = "42P01"
	UndefinedColumn       State = "42703"
	UndefinedFunction     State = "42883"
	UndefinedObject       State = "42704"
	UndefinedParameter    State = "42P02"
	AmbiguousColumn       State = "42702"
	DuplicateTable        State = "42P07"
	DuplicateObject       State = "42710"
	DuplicateColumn       State = "42701"
	DuplicateAlias        State = "42712"
	GroupingError         State = "42803"
	WindowingError        State = "42P20"
	DatatypeMismatch      State = "42804"
	InvalidColumnRef      State = "42P10"
	WrongObjectType       State = "42809"
	InsufficientPrivilege State = "42501"
	DependentObjects      State = "2BP01"
	TooComplex            State = "54001"
)

// The states of statements that fail on their data or their environment.
const (
	CardinalityViolation State = "21000"
	DataException        State = "22000"
	OutOfRange           State = "22003"
	DivisionByZero       State = "22012"
	InvalidParameter     State = "22023"
	ReadOnlySetting      State = "55P02"
	TooLong              State = "22001"
	InvalidText          State = "22P02"
	InvalidTime          State = "22007"
	TimeOverflow         State = "22008"
	InvalidRegexp        State = "2201B"
	NegativeLimit        State = "2201W"
	NegativeOffset       State = "2201X"
	NotNullViolation     State = "23502"
	UniqueViolation      State = "23505"
	OutOfMemory          State = "53200"
	SerializationFailure State = "40001"
	QueryCanceled        State = "57014"
	SystemError          State = "58000"
	InternalError        State = "XX000"
)

// IsInvalidInput reports whether the state is that of text which is not a value of its type.
func (s State) IsInvalidInput() bool {
	return s == InvalidText || s == InvalidTime || s == TimeOverflow
}

// reasons classifies the messages of expressions. The first match decides.
var reasons = sync.OnceValue(func() (all []reasonPattern) {
	for _, r := range [][2]string{
		{`\d+-\d+-\d+[\d :.]*"? is not a valid (date|timestamp)`, string(TimeOverflow)},
		{`is not a valid (date|time|interval)`, string(InvalidTime)},
		{`is not a valid|invalid JSON`, string(InvalidText)},
		{`is too long for`, string(TooLong)},
		{`cannot be null|violates the not-null`, string(NotNullViolation)},
		{`violates the check`, "23514"},
		{`division by zero`, string(DivisionByZero)},
		{`more than one row`, string(CardinalityViolation)},
		{`^(sqrt\(|power\(0, -|the square root of|a negative power of)`, "2201F"},
		{`^((ln|log)\(|the logarithm of)`, "2201E"},
		{`does not fit|out of range|overflow`, string(OutOfRange)},
		{`the length of a substring`, "22011"},
		{`the step of a series`, string(InvalidParameter)},
	} {
		all = append(all, reasonPattern{regexp.MustCompile(r[0]), State(r[1])})
	}
	return all
})

type reasonPattern struct {
	*regexp.Regexp
	state State
}

// StateOf classifies the reason for which an expression has rejected a row. Operators pass reasons
// on only as text.
func StateOf(reason string) State {
	for _, r := range reasons() {
		if r.MatchString(reason) {
			return r.state
		}
	}
	return DataException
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
	panic(&Error{source, offset, fmt.Sprintf(format, args...), SyntaxError})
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
