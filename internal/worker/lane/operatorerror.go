package lane

import (
	"errors"

	"github.com/sabot-stream/sabot/internal/base"
)

// operatorError attributes an error to an operator. It does not change the text.
type operatorError struct {
	operator string
	error
}

func (e operatorError) Unwrap() error { return e.error }

// InOperator attributes an error of kind Invalid to an operator, unless it already concerns one,
// which is then downstream. It returns any other error, or nil, unchanged.
func InOperator(name string, err error) error {
	if err == nil || base.KindOf(err) != base.Invalid || OperatorOf(err) != "" {
		return err
	}
	return operatorError{name, err}
}

// OperatorOf returns the name or the label of the operator that an error concerns, or "" if it
// concerns the whole job.
func OperatorOf(err error) string {
	if e, ok := errors.AsType[operatorError](err); ok {
		return e.operator
	}
	if e, ok := errors.AsType[*PanicError](err); ok {
		return e.Operator
	}
	if e, ok := errors.AsType[*BadRecordError](err); ok {
		return e.Letter.Operator
	}
	return ""
}
