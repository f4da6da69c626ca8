package coord

import (
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// pinning holds pending changes to the pins of the manifest.
type pinning struct {
	wanted   []pinRequest
	unwanted []string        // ids of pins to remove
	copying  map[string]bool // pins whose copies are being written
	written  []string        // pins whose copies exist, but are not marked as written in a manifest yet
	retained time.Time       // when a checkpoint was last retained
}

// pinRequest is a pin that has been requested.
type pinRequest struct {
	kind     pb.PinKind
	id, name string
	of       string // clones only: the pin from which the clone starts
	last     bool   // pin the last manifest of the job, after a stop
}

// Copy is a copy of a committed manifest that must be written for one of its pins.
type Copy struct {
	Manifest *pb.Manifest
	Pin      *pb.Pin
}

// Savepoint creates a savepoint of the next committed manifest, which holds the latest complete
// checkpoint. The savepoint can be used once the manifest marks it as written. Repeating a request
// with the same id has no effect.
func (m *Machine) Savepoint(id, name string, now time.Time) error {
	return m.requestPin(pinRequest{kind: pb.PinKind_SAVEPOINT, id: id, name: name}, now)
}

// PinClone creates a pin that keeps the objects of an existing one for the clone of the given name.
// Repeating a request with the same id has no effect.
func (m *Machine) PinClone(of, id, job string, now time.Time) error {
	if checkpoint.PinOf(m.manifest, of) == nil {
		return base.WithKind(base.Invalid, fmt.Errorf("job %s has no savepoint with id %s", m.manifest.Job, of))
	}
	return m.requestPin(pinRequest{kind: pb.PinKind_CLONE, id: id, name: job, of: of}, now)
}

// StopWithSavepoint stops the job like RequestStop, or RequestDrain, and creates a savepoint of its
// last manifest.
func (m *Machine) StopWithSavepoint(id, name string, drain bool, now, deadline time.Time) error {
	if err := m.requestPin(pinRequest{kind: pb.PinKind_SAVEPOINT, id: id, name: name, last: true}, now); err != nil {
		return err
	}
	m.draining = drain
	m.RequestStop(now, deadline)
	return nil
}

// requestPin validates a request and queues it for the next manifest.
func (m *Machine) requestPin(r pinRequest, now time.Time) error {
	if err := checkpoint.CheckPinID(r.id); err != nil {
		return err
	}
	if err := checkpoint.CheckPinName(r.name); err != nil {
		return err
	}
	// Check the id before the name, or a retried request would conflict with itself.
	if checkpoint.PinOf(m.manifest, r.id) != nil ||
		slices.ContainsFunc(m.pins.wanted, func(x pinRequest) bool { return x.id == r.id }) {
		return nil
	}
	taken := slices.ContainsFunc(m.manifest.Pins, func(p *pb.Pin) bool {
		return p.Kind == r.kind && p.Name == r.name
	}) ||
		slices.ContainsFunc(m.pins.wanted, func(x pinRequest) bool { return x.kind == r.kind && x.name == r.name })
	switch {
	case taken:
		return base.WithKind(base.Invalid, fmt.Errorf(
			"job %s already has a %s %q; choose another name or remove it",
			m.manifest.Job, checkpoint.KindName(r.kind), r.name))
	case m.end != nil || m.stopping:
		return base.WithKind(base.Retry, fmt.Errorf(
			"job %s is about to end; try again when it has stopped", m.manifest.Job))
	}
	m.pins.wanted = append(m.pins.wanted, r)
	m.advance(now)
	return nil
}

// RemovePin removes a pin. The objects that only this pin keeps are deleted.
func (m *Machine) RemovePin(id string, now time.Time) error {
	switch {
	case checkpoint.PinOf(m.manifest, id) == nil:
		return base.WithKind(base.Invalid, fmt.Errorf("job %s has no savepoint with id %s", m.manifest.Job, id))
	case m.end != nil:
		return base.WithKind(base.Retry, fmt.Errorf("job %s has just ended; try again", m.manifest.Job))
	}
	m.pins.unwanted = append(m.pins.unwanted, id)
	m.advance(now)
	return nil
}

// CopyDone must be called when a copy requested by Ready has been written, or cannot be written. In
// the latter case, the savepoint is removed.
func (m *Machine) CopyDone(id string, err error, now time.Time) {
	delete(m.pins.copying, id)
	if m.end != nil {
		return
	}
	if err != nil {
		m.log(true, "cannot create savepoint", "id", id, "error", err)
		m.pins.unwanted = append(m.pins.unwanted, id)
	} else {
		m.pins.written = append(m.pins.written, id)
	}
	m.advance(now)
}

// pinsDue reports whether pin changes need their own commit. Retained checkpoints piggyback on the
// next regular commit instead.
func (m *Machine) pinsDue() bool {
	if len(m.pins.unwanted) > 0 || slices.ContainsFunc(m.pins.wanted, m.mayPin) {
		return true
	}
	return slices.ContainsFunc(m.pins.written, func(id string) bool {
		p := checkpoint.PinOf(m.manifest, id)
		return p != nil && (p.Kind == pb.PinKind_SAVEPOINT || m.stopping)
	})
}

// mayPin reports whether the next manifest may have a requested pin. A savepoint closes the outputs
// that are merging, so it waits for an open checkpoint, which may append to them.
func (m *Machine) mayPin(r pinRequest) bool {
	closesOutputs := r.kind == pb.PinKind_SAVEPOINT && slices.ContainsFunc(m.manifest.Outputs, checkpoint.Merging)
	return !r.last && (m.open == nil || !closesOutputs)
}

// pin applies the pending changes of pins to body and reports whether there were any. It adds the
// new pins to c, so that their copies are written after the commit.
func (m *Machine) pin(body *pb.Manifest, c *commitInFlight, now time.Time) (changed bool) {
	for _, id := range m.pins.written {
		changed = checkpoint.MarkWritten(body, id) || changed
	}
	m.pins.written = nil
	// Remove pins before adding any, so that a clone cannot start from a pin that is being removed.
	changed = checkpoint.DropPins(body, func(p *pb.Pin) bool {
		return slices.Contains(m.pins.unwanted, p.Id)
	}) || changed
	m.pins.unwanted = nil
	var later []pinRequest
	for _, r := range m.pins.wanted {
		if !m.mayPin(r) {
			later = append(later, r)
			continue
		}
		p, err := m.addPin(body, r, now)
		if err != nil {
			m.log(true, "cannot create savepoint", "id", r.id, "error", err)
			continue
		}
		changed = true
		if r.kind != pb.PinKind_CLONE {
			c.pins = append(c.pins, p.Id)
		}
	}
	m.pins.wanted = later
	// Without a new checkpoint, retaining would displace an older one but capture no progress.
	if c.applied {
		changed = m.retain(body, c, now) || changed
	}
	return changed
}

// addPin adds a pin to body.
func (m *Machine) addPin(body *pb.Manifest, r pinRequest, now time.Time) (*pb.Pin, error) {
	if r.kind == pb.PinKind_CLONE {
		return checkpoint.AddClone(body, r.of, r.id, r.name, now)
	}
	return checkpoint.AddPin(body, r.kind, r.id, r.name, now)
}

// retain periodically pins body and drops the oldest retained checkpoint. body must contain a new
// checkpoint, whose number makes the pin's id unique.
func (m *Machine) retain(body *pb.Manifest, c *commitInFlight, now time.Time) (changed bool) {
	if m.set.Retain <= 0 || now.Sub(m.pins.retained) < m.set.RetainEvery {
		return false
	}
	m.pins.retained = now
	changed = checkpoint.Retain(body, m.set.Retain-1)
	p, err := m.addPin(body, pinRequest{
		kind: pb.PinKind_RETAINED,
		id:   fmt.Sprintf("t%de%d", body.Term, body.Epoch),
	}, now)
	if err != nil {
		m.log(true, "cannot retain checkpoint", "error", err)
		return changed
	}
	c.pins = append(c.pins, p.Id)
	return true
}

// lastRetained returns when the current interval between retained checkpoints began: at the newest
// of them, or else at the start of the run. Only the manifest can tell, because a term may be much
// shorter than the interval. Times in the future stem from a wrong clock, and are ignored.
func lastRetained(manifest *pb.Manifest, now time.Time) (at time.Time) {
	if started := time.UnixMicro(manifest.StartedUs); started.Sub(now) <= checkpoint.ClockTolerance {
		at = started
	}
	for _, p := range manifest.Pins {
		if t := time.UnixMicro(p.CreatedUs); p.Kind == pb.PinKind_RETAINED && t.After(at) && !t.After(now) {
			at = t
		}
	}
	return at
}

// pinsOpen reports whether an incomplete savepoint keeps the job from finishing.
func (m *Machine) pinsOpen(body *pb.Manifest) bool {
	return len(m.pins.wanted) > 0 || slices.ContainsFunc(body.Pins, func(p *pb.Pin) bool {
		return p.Kind == pb.PinKind_SAVEPOINT && !p.Written
	})
}

// copies requests the copies of the committed manifest for its new pins.
func (m *Machine) copies(ids []string) {
	for _, id := range ids {
		if p := checkpoint.PinOf(m.manifest, id); p != nil {
			m.pins.copying[id] = true
			m.ready.Copies = append(m.ready.Copies, Copy{m.manifest, p})
		}
	}
}
