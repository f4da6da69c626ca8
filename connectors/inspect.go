package connectors

import (
	"context"
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
)

// Inspector is a Sink or ImmediateSink that can report what is at its destination.
type Inspector interface {
	// Inspect returns the facts that the request asks for. A sink leaves out those that it cannot establish,
	// because the zero value of each is the cautious answer. It returns an error from Changed for a change that
	// Identity cannot express, and one of kind Retry if the destination is unreachable. An existing job
	// resumes anyway, because its outputs are durable and Publish is retried until it succeeds.
	//
	// Without InspectRequest.Schema, Inspect changes nothing, and the destination need not exist. Such a call
	// may come first, or at the same time as Publish.
	Inspect(context.Context, InspectRequest) (Inspection, error)
}

// Facts is a set of questions about a destination. Some answers are expensive.
type Facts uint8

// The facts that a request can ask for.
const (
	// WantIdentity asks the sink of a mirrored table for Inspection.Identity, with the run's last output. The
	// engine uses it to notice the loss of a destination whose table never changes.
	WantIdentity Facts = 1 << iota
	// WantEmpty asks a sink with a key for Inspection.Empty. Unless the destination was empty when the run
	// began, the engine needs the user's consent to truncate it.
	WantEmpty
	// WantForeignRows asks a sink that truncates for Inspection.OnlyOwnRows and ForeignRows. Unless all rows are
	// the run's own, an edit needs the user's consent to replace them.
	WantForeignRows
	// WantOtherWriter asks the sink of a mirrored table for Inspection.HasOtherWriter. Such a sink keeps no
	// list of owners. If WantEmpty is set too, the answer matters only for an empty destination.
	WantOtherWriter
	// WantHighestOutput asks the sink of a mirrored table for Inspection.HighestOutput. The engine uses it to notice
	// that its bucket is older than the destinations.
	WantHighestOutput
)

// InspectRequest is the argument of Inspector.Inspect.
type InspectRequest struct {
	Env
	Sink string // the name in OutputID
	Want Facts
	// Identity is the engine's record. It is zero at the first start, and if the user has accepted a change.
	Identity    Identity
	EarlierRuns []string // the job's runs before Env.Run, which do not count as other writers

	// Schema describes the rows that the sink will get. It is set before a job starts, and whenever it resumes.
	// The sink must then validate its options, and fail unless the destination can hold the rows. Except in a
	// dry run, it may create or alter the destination, but only after Identity.Compare, so that it never adds
	// back a dropped column. It returns the identity that the destination has afterwards.
	//
	// The remaining fields apply only with a schema.
	Schema *arrow.Schema
	// Published is set if the run has already published rows to this sink, and will not rewrite them.
	Published      bool
	Moved          bool     // this start gives the sink another destination
	ChangedColumns []string // the columns that this start adds to the sink or retypes
	// Mirror is set for the sink of a mirrored table, which must fail if the mirror would read its destination.
	Mirror *MirrorInput
}

// Wants reports whether the request asks for any of some facts.
func (r InspectRequest) Wants(facts Facts) bool { return r.Want&facts != 0 }

// Runs returns Env.Run and the earlier runs.
func (r InspectRequest) Runs() []string { return append([]string{r.Run}, r.EarlierRuns...) }

// Inspection is the result of Inspector.Inspect.
type Inspection struct {
	// Identity describes the destination. In a dry run, a destination that has a record must be described as
	// at a start.
	Identity Identity
	Empty    bool // it is certain to have no rows
	// OnlyOwnRows means that all rows are certain to have been written by sinks of the run. A sink that reports
	// this, or fails when asked for it, must obey Output.Guarded.
	OnlyOwnRows bool
	ForeignRows int64 // an estimate of the other rows, or 0 if there is none
	// HasOtherWriter means that another run has published to the destination, which is then in use even if it
	// is empty.
	HasOtherWriter bool
	// HighestOutput is the highest OutputID.Number of the run that the destination's schema has recorded for any
	// sink. It is 0 if the sink keeps no such record.
	HighestOutput uint64

	// The sink of a copied view sets the other fields if the request has a schema, even with an error.

	// InSource is the name of the destination, if that is a table in the database of the mirror.
	InSource TableName
	// HandedOver means that the owner of that table has agreed that the job replaces its rows.
	HandedOver bool
}

// Inspect calls the method of an Inspector. For any other sink, it returns no facts.
func Inspect(ctx context.Context, sink any, req InspectRequest) (Inspection, error) {
	if s, ok := sink.(Inspector); ok {
		return s.Inspect(ctx, req)
	}
	return Inspection{}, nil
}

// Judge returns nil if the facts that were requested let the run treat the destination as its own. Otherwise
// it returns an error as from Changed, a *ForeignRowsError, ErrNotEmpty or ErrOtherWriter. It does no I/O.
func (r InspectRequest) Judge(found Inspection) error {
	if err := r.Identity.Compare(found.Identity, r.Schema); err != nil {
		return err
	}
	switch {
	case r.Wants(WantEmpty) && !found.Empty && !found.HandedOver:
		return ErrNotEmpty
	case r.Wants(WantForeignRows) && !found.OnlyOwnRows:
		return &ForeignRowsError{Rows: found.ForeignRows}
	case r.Wants(WantOtherWriter) && found.HasOtherWriter:
		return ErrOtherWriter
	}
	return nil
}

// Verdicts of InspectRequest.Judge.
var (
	ErrNotEmpty    = errors.New("the destination has rows")
	ErrOtherWriter = errors.New("another run has published to the destination")
)

// ForeignRowsError means that a destination may have rows that a run has not written.
type ForeignRowsError struct {
	Rows int64 // an estimate of their number, or 0 if there is none
}

func (e *ForeignRowsError) Error() string {
	switch e.Rows {
	case 0:
		return "it may have rows that others have written"
	case 1:
		return "it has 1 row that the job has no record of writing"
	}
	return fmt.Sprintf("it has %d rows that the job has no record of writing", e.Rows)
}

// SetAudit sets OnlyOwnRows and ForeignRows from the result of a search for foreign rows, which is nil or a
// *ForeignRowsError if it has succeeded. It returns any other error.
func (i *Inspection) SetAudit(result error) error {
	if foreign, ok := errors.AsType[*ForeignRowsError](result); ok {
		i.ForeignRows = foreign.Rows
		return nil
	}
	i.OnlyOwnRows = result == nil
	return result
}
