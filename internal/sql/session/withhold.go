package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/secret"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// The error of a connector may have its URL, the addresses and names that it has derived from that,
// and values that no view selects. A client therefore learns only which input has failed, and the
// cause goes to the log.

// inputFailed returns the error for a file or a connector, which input describes.
func (x *execution) inputFailed(input string, err error) error {
	if errors.Is(err, connectors.ErrGaveWay) {
		return errGaveWay(input)
	}
	if x.access.isOwner() || x.outdated { // an outdated statement starts over
		return err
	}
	return problem(sqlstate.SystemError, "%s", x.withhold("cannot read "+input, err))
}

// withhold logs the cause of a failure, and returns the message for the client.
func (x *execution) withhold(what string, cause error) string {
	text := cause.Error()
	if e, ok := cause.(*parser.Error); ok { // omit the position and the excerpt
		text = e.Message
	}
	x.db.opt.Log.Warn(what, "error", secret.Redact(text))
	return what + ": the log of the server has the cause"
}

// finish must be deferred by each entry point. It turns a panic into an error, locates the error, and
// removes what the author of the statement may not see.
func (x *execution) finish(err *error) {
	*err = recovered(recover(), *err)
	defer x.share.Close()
	x.databases.close()
	if source, ok := errors.AsType[*inline.SourceError](*err); ok && errors.Is(source, connectors.ErrGaveWay) {
		*err = errGaveWay(cmp.Or(x.inputs[source.Source], "a table"))
	}
	if base.KindOf(*err) == base.Corrupt {
		for _, job := range x.jobs.OpenedNames() {
			x.db.syncs.ReportDamage(job)
		}
	}
	*err = x.locate(*err)
	x.background.Wait()
	e, failed := errors.AsType[*Error](*err)
	if !failed {
		return
	}
	if !x.access.isOwner() {
		e.Message, e.cause = x.messageForClient(e), nil
	}
	e.Message = x.access.redact(e.Message)
}

func (x *execution) messageForClient(e *Error) string {
	source, fromSource := errors.AsType[*inline.SourceError](e.cause)
	_, fromStatement := errors.AsType[*parser.Error](e.cause)
	memory, outOfMemory := errors.AsType[*inline.MemoryError](e.cause)
	isUnexpected := e.State == sqlstate.SystemError || e.State == sqlstate.InternalError
	switch {
	case len(x.inputs) == 0, e.cause == nil:
		return e.Message
	case fromStatement && e.State != sqlstate.InternalError:
		// This includes the causes of cancellation. The message lacks those of the errors around it.
		return e.Message
	case outOfMemory:
		return memory.Error()
	case errors.Is(e.cause, context.Canceled):
		return "the statement was canceled"
	case fromSource:
		return x.withhold("cannot read "+cmp.Or(x.inputs[source.Source], "an input"), e.cause)
	case x.secretTable != "": // operators and the planner quote the values in expressions
		return x.withhold(fmt.Sprintf("a query over the table %q has failed", x.secretTable), e.cause)
	case isUnexpected:
		return x.withhold("the statement has failed", e.cause)
	}
	return e.Message
}
