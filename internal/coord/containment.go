package coord

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Containment knows the plan of a job. Its methods take the name or the label of an operator that
// has an error. They run on the machine's goroutine, and must not block.
type Containment interface {
	// ResultsOf returns the operators of the views and sinks that the error fails.
	ResultsOf(operator string) []string
	// CanSetAside reports whether the job can continue from a manifest without these results.
	CanSetAside(manifest *pb.Manifest, operator string) bool
}

// operatorError is a permanent error that concerns only the results of one operator.
type operatorError struct {
	operator string
	error
}

func (e operatorError) Unwrap() error { return e.error }

// fail ends the term with an error, or for a new plan if the job can do without the results that it
// concerns. The groups cannot take a last checkpoint, since it would have the effects of the error.
func (m *Machine) fail(err error, why string) {
	failed, ok := errors.AsType[operatorError](err)
	if !ok || !m.canSetAside(failed.operator) {
		m.finish(&End{Err: err}, why)
		return
	}
	m.log(true, "an operator has failed, planning the job without its results", "operator",
		checkpoint.LabelOf(m.manifest, failed.operator))
	if m.replan == nil {
		m.replan = &Replan{}
	}
	rejection := checkpoint.NewRejection(failed.operator, pb.Rejection_OPERATOR, err.Error())
	m.replan.Rejections = append(m.replan.Rejections, rejection)
	m.finish(&End{Replan: m.replan}, why)
}

func (m *Machine) canSetAside(operator string) bool {
	if m.set.Containment == nil || operator == "" || m.stopsOnRequest() {
		return false
	}
	if m.commit != nil { // it may end a build, and the next start follows it
		return m.set.Containment.CanSetAside(m.commit.body, operator)
	}
	return m.set.Containment.CanSetAside(m.manifest, operator)
}

// stopsOnRequest reports whether the user has asked the job to stop, so that no further term may
// follow.
func (m *Machine) stopsOnRequest() bool { return m.stopping && !m.idleStop && m.replan == nil }

// hiddenResultsOf returns the results of an operator if all of them are being built, and otherwise
// nil.
func (m *Machine) hiddenResultsOf(operator string) []string {
	if m.set.Containment == nil || m.manifest.Build == nil {
		return nil
	}
	results := m.set.Containment.ResultsOf(operator)
	for _, name := range results {
		if !checkpoint.Building(m.manifest, name) {
			return nil
		}
	}
	return results
}

// endsBuild reports whether the next manifest shows any of some results that are being built.
func endsBuild(next *pb.Manifest, results []string) bool {
	isShown := func(name string) bool { return !checkpoint.Building(next, name) }
	return slices.ContainsFunc(results, isShown)
}

// failsOnlyBuild reports whether an error can be settled by setting aside results that are being
// built.
func (m *Machine) failsOnlyBuild(err error) bool {
	failed, ok := errors.AsType[operatorError](err)
	return ok && m.hiddenResultsOf(failed.operator) != nil && m.canSetAside(failed.operator)
}
