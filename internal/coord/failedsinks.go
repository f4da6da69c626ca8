package coord

import (
	"errors"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// The job continues beside a sink that cannot publish; see checkpoint.FailedSinks. It must not wait
// for that sink wherever it would otherwise end.

// failedSinks returns the sinks that have failed in the term of a manifest. An earlier failure does
// not count, because its cause may have been fixed since.
func failedSinks(manifest *pb.Manifest) map[string]bool {
	failed := map[string]bool{}
	for sink, failure := range checkpoint.FailedSinks(manifest) {
		if failure.Term == manifest.Term {
			failed[sink] = true
		}
	}
	return failed
}

func (m *Machine) hasFailed(sink string) bool { return m.stats().failedSinks[sink] }

// isPausedByFailure reports whether a failed sink keeps some sources from catching up.
func (m *Machine) isPausedByFailure() bool {
	return len(m.stats().failedSinks) > 0 && slices.ContainsFunc(checkpoint.Congested(m.manifest), m.hasFailed)
}

// onlyFailuresRemain reports whether the job would have finished, but for its failed sinks.
func (m *Machine) onlyFailuresRemain() bool {
	r := m.manifest
	if !r.Ended || len(m.stats().failedSinks) == 0 || m.open != nil {
		return false
	}
	mayBePublished := func(o *pb.Output) bool { return !m.hasFailed(o.Sink) }
	return !slices.ContainsFunc(r.Outputs, mayBePublished) && len(r.DeadSections) == 0 && !checkpoint.SweepDue(r)
}

// endWithFailedSinks ends a job that was to publish all of its outputs.
func (m *Machine) endWithFailedSinks() {
	err := errors.New(strings.Join(checkpoint.SinkWarnings(m.manifest), "\n"))
	m.finish(&End{Err: base.WithKind(base.Invalid, err)}, "a sink has failed")
}
