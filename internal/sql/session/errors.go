package session

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// Error is the failure of a statement.
type Error struct {
	File    string // the name of the script
	Source  string // its text
	Offset  int    // in bytes; the start of the statement if no part of it is to blame
	Message string
	State   sqlstate.Code
	cause   error // may be nil
}

// Error returns FILE:LINE:COLUMN and the message, and then the line with a caret below.
func (e *Error) Error() string {
	line, column := parser.Position(e.Source, e.Offset)
	at := parser.Error{Source: e.Source, Offset: e.Offset}
	return fmt.Sprintf("%s:%d:%d: %s\n%s", e.File, line, column, e.Message, at.Excerpt())
}

func (e *Error) Unwrap() error { return e.cause }

// WrongStatement reports whether the statement is invalid or unsupported, as opposed to having
// failed on its data or its environment.
func (e *Error) WrongStatement() bool {
	class := string(e.State[:2])
	return strings.Contains("0A 2B 42 54", class)
}

// problem returns an error without a position. The statement or the binder adds one.
func problem(state sqlstate.Code, format string, args ...any) error {
	return &parser.Error{Message: fmt.Sprintf(format, args...), State: state}
}

// errorAt returns an error at a part of a statement.
func (s Statement) errorAt(at interface{ Pos() *parser.Span }, state sqlstate.Code, format string, args ...any) error {
	return &Error{File: s.File, Source: s.Source, Offset: at.Pos().Start, Message: fmt.Sprintf(format, args...),
		State: state}
}

// abort is the panic with which a limit ends the planning of a statement.
type abort struct{ err error }

// recovered returns the error for a value of recover, or err if that is nil. No statement may end
// a server.
func recovered(panicked any, err error) error {
	switch p := panicked.(type) {
	case nil:
		return err
	case abort:
		return p.err
	case *parser.Error:
		return p
	}
	return problem(sqlstate.InternalError, "internal error: %v", panicked)
}

// locate converts any error of a statement to an *Error.
func (s Statement) locate(err error) error {
	if _, done := errors.AsType[*Error](err); done || err == nil {
		return err
	}
	e := &Error{File: s.File, Source: s.Source, Message: err.Error(), State: sqlstate.SystemError, cause: err}
	if s.Tree != nil {
		e.Offset = s.Tree.Pos().Start
	}
	if located, ok := errors.AsType[*parser.Error](err); ok {
		e.Message, e.State = located.Message, located.State
		if located.Source != "" {
			e.Source, e.Offset = located.Source, located.Offset
		}
	} else if row, ok := errors.AsType[*inline.RowError](err); ok {
		e.State = row.State
	} else if _, ok := errors.AsType[*inline.MemoryError](err); ok {
		e.State = sqlstate.OutOfMemory
	} else if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		e.State = sqlstate.QueryCanceled
	} else if errors.Is(err, kernel.ErrTooCostly) {
		e.State = sqlstate.TooComplex
	} else if sabot.KindOf(err) == sabot.Invalid {
		e.State = sqlstate.Unsupported
	}
	return e
}

// at moves an error without a position to a part of the statement.
func (s Statement) at(part interface{ Pos() *parser.Span }, err error) error {
	if e, ok := errors.AsType[*parser.Error](err); ok && e.Source == "" {
		return s.errorAt(part, e.State, "%s", e.Message)
	}
	return err
}
