package coord

import (
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Replan is the outcome of a term that has ended so that the job can continue with another plan.
type Replan struct {
	Rejections []*pb.Rejection // empty if a mirror has changed, or a request is pending
}

// editTimeout is how long a request waits for the last checkpoint of a term. The
// request may drop the very view that holds up that checkpoint.
const editTimeout = 10 * time.Second

// RequestEdit is RequestReplan for a request of a client or the owner.
func (m *Machine) RequestEdit(now time.Time) {
	m.RequestReplan(now)
	if m.replan != nil && m.editBy.IsZero() {
		m.editBy = now.Add(editTimeout)
	}
}

// editIsOverdue reports whether the term must end without its last checkpoint.
func (m *Machine) editIsOverdue(now time.Time) bool {
	return m.replan != nil && !m.editBy.IsZero() && !now.Before(m.editBy)
}

// RequestReplan stops the job gracefully, but tells the workers to come back. A stop that the user has
// requested takes precedence, since the next start plans anyway.
func (m *Machine) RequestReplan(now time.Time) {
	if m.end != nil || m.stopsOnRequest() {
		return
	}
	if m.replan == nil {
		m.log(false, "stopping for a new plan")
		m.replan, m.draining, m.idleStop = &Replan{}, false, false
	}
	m.beginStop(now, now.Add(m.set.SnapshotTimeout))
}
