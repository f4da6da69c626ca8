package lane

import (
	"errors"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/expr/kernel"
)

// rejectedError is an error that concerns only some results. It does not change the text.
type rejectedError struct {
	rejections []*pb.Rejection
	error
}

func (e rejectedError) Unwrap() error { return e.error }

// Rejected returns err with the kind Invalid, and lets the job continue if it can do without the
// results that the rejections concern.
func Rejected(err error, rejections ...*pb.Rejection) error {
	return rejectedError{rejections, base.WithKind(base.Invalid, err)}
}

// InOperator attributes an error of kind Invalid to an operator, unless it already concerns one,
// which is then downstream. It returns any other error, or nil, unchanged.
func InOperator(name string, err error) error {
	if errors.Is(err, kernel.ErrTooCostly) { // see expressionLimit
		err = base.WithKind(base.Invalid, err)
	}
	if err == nil || base.KindOf(err) != base.Invalid || RejectionsOf(err) != nil {
		return err
	}
	return Rejected(err, checkpoint.NewRejection(name, pb.Rejection_OPERATOR, err.Error()))
}

// CallError is a transient failure of an operator's call to a function or a lookup table. It does
// not change the text or the kind of Err.
type CallError struct {
	Operator     string
	IsForClients bool      // only client views need the operator
	Began        time.Time // of the call
	Err          error
}

func (e *CallError) Error() string { return e.Err.Error() }
func (e *CallError) Unwrap() error { return e.Err }

// inSources is like InOperator for the error of a reader.
func inSources(err error, sources ...string) error {
	if err == nil || base.KindOf(err) != base.Invalid || RejectionsOf(err) != nil {
		return err
	}
	var all []*pb.Rejection
	for _, name := range sources {
		all = append(all, checkpoint.NewRejection(name, pb.Rejection_SOURCE, err.Error()))
	}
	return Rejected(err, all...)
}

// RejectionsOf returns the rejections of an error, or nil if it concerns the whole job.
func RejectionsOf(err error) []*pb.Rejection {
	if e, ok := errors.AsType[rejectedError](err); ok {
		return e.rejections
	}
	operator := ""
	if e, ok := errors.AsType[*PanicError](err); ok {
		operator = e.Operator
	} else if e, ok := errors.AsType[*BadRecordError](err); ok {
		operator = e.Letter.Operator
	}
	if operator == "" || base.KindOf(err) != base.Invalid {
		return nil
	}
	return []*pb.Rejection{checkpoint.NewRejection(operator, pb.Rejection_OPERATOR, err.Error())}
}
