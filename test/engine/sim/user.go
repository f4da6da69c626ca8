package sim

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// user simulates syncs, and administrative commands: savepoints, clones, restores, rescaling, edits and --fresh.
type user struct {
	j          *job
	busy       bool         // inside a call
	wantsFresh bool         // the next coordinator starts the job with --fresh
	wantsEdit  bool         // the next coordinator gives the view a new definition
	started    bool         // the job was started with --fresh; that happens once at most
	restores   int          // number of restores
	copied     *pb.Manifest // copy that was written before its pin, if the rule PinAfterCopy is disabled
	names      int          // number of savepoints
	cloning    *cloning     // clone being created; nil: none
	cloneJob   *job         // the finished clone; nil: none
}

// runStep occasionally issues a random command.
func (p *user) runStep() {
	j := p.j
	if j.synced && j.current != nil && j.oneIn(3) {
		j.requestSync()
		return
	}
	if j.healed || j.scripted || p.busy || j.current == nil || !j.oneIn(12) {
		return
	}
	p.busy = true
	defer func() { p.busy = false }()
	if p.cloning != nil {
		p.finishClone()
		return
	}
	if j.edited && j.oneIn(5) {
		p.wantsEdit = true
		j.startCoordinator()
		return
	}
	switch x := j.intn(9); {
	case x < 3:
		p.rescale(1 + j.intn(12))
	case x < 5:
		p.savepoint()
	case x == 5:
		p.remove()
	case x == 6 && p.j.origin == nil:
		p.clone()
	case x == 7 && p.restores < 2:
		p.restore()
	case x == 8 && !p.started && j.intn(4) == 3:
		p.started, p.wantsFresh = true, true
		j.startCoordinator()
	}
}

func (p *user) rescale(n int) {
	if c := p.j.leader(); c != nil {
		if err := c.m.Rescale(n, c.now()); err == nil {
			p.j.stats["rescales asked for"]++
		}
		c.act()
	}
}

func (p *user) savepoint() {
	j := p.j
	if j.rules[PinAfterCopy] {
		p.pinAfterCopy()
		return
	}
	p.names++
	if c := p.j.leader(); c != nil {
		_ = c.m.Savepoint(j.name(), fmt.Sprint("s", p.names), c.now()) // fails if the coordinator is about to end
		c.act()
		j.stats["savepoints"]++
	}
}

// remove removes a random pin. It removes the pin of a clone only if the clone uses no object of
// the job any more, as the command does.
func (p *user) remove() {
	j := p.j
	if c := j.leader(); c != nil && len(j.current.Pins) > 0 {
		pin := j.current.Pins[j.intn(len(j.current.Pins))]
		if pin.Kind == pb.PinKind_CLONE {
			if p.cloning != nil || p.cloneJob == nil || p.cloneJob.current == nil ||
				len(checkpoint.Foreign(p.cloneJob.current)) > 0 {
				return
			}
			j.stats["pins of clones removed"]++
		}
		_ = c.m.RemovePin(pin.Id, c.now()) // fails if the coordinator's manifest has no such pin
		c.act()
		j.stats["pins removed"]++
	}
}

// restore rolls the job back to a pin. Like the real command, it briefly takes over the job.
func (p *user) restore() {
	j, s := p.j, newStore(p.j)
	manifest, version, err := s.Read(context.Background())
	if err != nil || manifest.FinishedUs != 0 {
		return
	}
	for _, pin := range manifest.Pins {
		if !pin.Written || pin.Kind == pb.PinKind_CLONE {
			continue
		}
		p.restores++
		copied, err := s.ReadCopy(context.Background(), pin)
		if err != nil {
			return
		}
		body, _, err := checkpoint.Restored(manifest, copied, pin)
		if err != nil {
			continue // the pin belongs to an earlier run
		}
		if _, err := checkpoint.EncodeManifest(body); err != nil {
			j.fail("the manifest that restores pin %s is invalid: %v", pin.Id, err)
			return
		}
		j.mutateRestore(body, copied)
		body.Nonce = j.name()
		j.restoring[body.Nonce] = pin.Id
		_, _ = s.Commit(context.Background(), body, version) // the commit may fail, or take effect later
		return
	}
}

// mutateRestore applies the active mutations to a restored manifest.
func (j *job) mutateRestore(body, copied *pb.Manifest) {
	if j.rules[KeepNumbers] {
		for i, o := range body.Outputs {
			o.Number = copied.Outputs[i].Number
		}
	}
	if l := checkpoint.ViewLogOf(j.current, viewTable); l != nil && j.rules[KeepLog] {
		body.ViewLogs = []*pb.ViewLog{{Table: l.Table, Term: l.Term}}
	}
	if j.rules[KeepGeneration] {
		body.Generation = copied.Generation
	}
}

// pinAfterCopy creates a savepoint in the wrong order: it writes the copy first, and in a later
// step pins the objects that still exist.
func (p *user) pinAfterCopy() {
	j, s := p.j, newStore(p.j)
	// Returning between the two steps lets garbage collection delete objects that the copy needs.
	if p.copied == nil {
		c := proto.Clone(j.current).(*pb.Manifest)
		if _, err := checkpoint.AddPin(c, pb.PinKind_SAVEPOINT, j.name(), "late", j.now); err != nil {
			return
		}
		b, err := checkpoint.EncodeManifest(c)
		if err == nil && j.bucket.Put(context.Background(), j.paths.Copy(c.Pins[len(c.Pins)-1]), b) == nil {
			p.copied = c
		}
		return
	}
	manifest, version, err := s.Read(context.Background())
	if err != nil {
		return
	}
	body := checkpoint.TakeOver(manifest)
	pin := proto.Clone(p.copied.Pins[len(p.copied.Pins)-1]).(*pb.Pin)
	// Object indexes change between manifests, so the pin's objects are matched by key.
	held := map[string]bool{}
	for _, i := range pin.Objects {
		held[p.copied.Objects[i].Key] = true
	}
	pin.Objects, pin.Written = nil, true
	for i, o := range body.Objects {
		if held[o.Key] {
			pin.Objects = append(pin.Objects, uint32(i))
		}
	}
	body.Pins = append(body.Pins, pin)
	p.copied = nil
	_, _ = s.Commit(context.Background(), body, version) // the commit may fail, or take effect later
}
