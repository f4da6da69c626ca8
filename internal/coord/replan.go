package coord

import (
	"errors"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Replan is the outcome of a term that has ended so that the job can continue with another plan.
type Replan struct {
	Rejections []*pb.Rejection // at most one for each operator
}

// RequestReplan stops the job gracefully, but tells the workers to come back. A stop that the user has
// requested takes precedence, since the next start plans anyway.
func (m *Machine) RequestReplan(now time.Time, rejections ...*pb.Rejection) {
	if m.end != nil {
		return
	}
	if m.stopsOnRequest() {
		if m.draining && len(rejections) > 0 { // it would wait for that output in vain
			m.finish(&End{Err: base.WithKind(base.Invalid, errors.New(rejections[0].Error))}, "an output is rejected")
		}
		return
	}
	if m.replan == nil {
		m.log(false, "a mirror has changed, stopping for a new plan")
		m.replan, m.draining, m.idleStop = &Replan{}, false, false
	}
	for _, r := range rejections {
		if !slices.ContainsFunc(m.replan.Rejections, func(known *pb.Rejection) bool { return known.Operator == r.Operator }) {
			m.replan.Rejections = append(m.replan.Rejections, r)
		}
	}
	m.beginStop(now, now.Add(m.set.SnapshotTimeout))
}
