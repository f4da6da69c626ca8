// Package sqlstate classifies errors with the codes in appendix A of the PostgreSQL manual.
//
// The code that detects a fault chooses its class, and all callers pass the error on as a value:
//
//	err := sqlstate.OutOfRange.Errorf("%d does not fit into smallint", n)
//	code := sqlstate.Of(fmt.Errorf("abs: %w", err), sqlstate.DataException) // OutOfRange
package sqlstate

import (
	"errors"
	"fmt"
)

// Code is an SQLSTATE. Its first two characters are its class.
type Code string

// The codes of wrong and unsupported statements.
const (
	SyntaxError           Code = "42601"
	Unsupported           Code = "0A000"
	UndefinedTable        Code = "42P01"
	UndefinedColumn       Code = "42703"
	UndefinedFunction     Code = "42883"
	UndefinedObject       Code = "42704"
	UndefinedParameter    Code = "42P02"
	AmbiguousColumn       Code = "42702"
	AmbiguousFunction     Code = "42725"
	DuplicateFunction     Code = "42723"
	InvalidFunction       Code = "42P13"
	DuplicateSchema       Code = "42P06"
	DuplicateTable        Code = "42P07"
	DuplicateObject       Code = "42710"
	DuplicateColumn       Code = "42701"
	DuplicateAlias        Code = "42712"
	GroupingError         Code = "42803"
	WindowingError        Code = "42P20"
	InvalidRecursion      Code = "42P19"
	DatatypeMismatch      Code = "42804"
	CannotCast            Code = "42846"
	InvalidColumnRef      Code = "42P10"
	WrongObjectType       Code = "42809"
	InsufficientPrivilege Code = "42501"
	DependentObjects      Code = "2BP01"
	TooComplex            Code = "54001"
)

// The codes of statements that fail on their data or their environment.
const (
	CardinalityViolation Code = "21000"
	DataException        Code = "22000"
	OutOfRange           Code = "22003"
	DivisionByZero       Code = "22012"
	InvalidParameter     Code = "22023"
	WrongState           Code = "55000"
	InUse                Code = "55006"
	ReadOnlySetting      Code = "55P02"
	TooLong              Code = "22001"
	InvalidEscape        Code = "22025"
	InvalidEncoding      Code = "22021"
	InvalidText          Code = "22P02"
	Untranslatable       Code = "22P05"
	InvalidTime          Code = "22007"
	TimeOverflow         Code = "22008"
	InvalidRegexp        Code = "2201B"
	SubstringError       Code = "22011"
	InvalidLogarithm     Code = "2201E"
	InvalidPower         Code = "2201F"
	InvalidBuckets       Code = "2201G"
	NullNotAllowed       Code = "22004"
	ArraySubscript       Code = "2202E"
	CheckViolation       Code = "23514"
	LimitExceeded        Code = "54000"
	InvalidFrameOffset   Code = "22013"
	InvalidTiles         Code = "22014"
	InvalidNthValue      Code = "22016"
	NegativeLimit        Code = "2201W"
	NegativeOffset       Code = "2201X"
	NotNullViolation     Code = "23502"
	UniqueViolation      Code = "23505"
	OutOfMemory          Code = "53200"
	SerializationFailure Code = "40001"
	CompletionUnknown    Code = "40003"
	QueryCanceled        Code = "57014"
	SystemError          Code = "58000"
	InternalError        Code = "XX000"
)

// The errors of SQL/JSON paths.
const (
	InvalidJSONDatetime  Code = "22031"
	InvalidJSONSubscript Code = "22033"
	NonNumericJSONItem   Code = "22036"
	SingleJSONItemNeeded Code = "22038"
	JSONArrayNotFound    Code = "22039"
	JSONMemberNotFound   Code = "2203A"
	JSONNumberNotFound   Code = "2203B"
	JSONObjectNotFound   Code = "2203C"
)

// IsInvalidInput reports whether c is the code for text that is not a value of its type.
func (c Code) IsInvalidInput() bool {
	return c == InvalidText || c == InvalidTime || c == TimeOverflow
}

// Errorf is like fmt.Errorf, but the error has the code c.
func (c Code) Errorf(format string, args ...any) error {
	return c.Wrap(fmt.Errorf(format, args...))
}

// Wrap gives err the code c, in place of any other. It returns nil if err is nil.
func (c Code) Wrap(err error) error {
	if err == nil {
		return nil
	}
	return &coded{err, c}
}

type coded struct {
	error
	code Code
}

func (e *coded) Unwrap() error { return e.error }

// Of returns the outermost code in the chain of err, or otherwise if there is none.
func Of(err error, otherwise Code) Code {
	if e, ok := errors.AsType[*coded](err); ok {
		return e.code
	}
	return otherwise
}
