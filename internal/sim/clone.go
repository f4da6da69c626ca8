package sim

import (
	"context"
	"maps"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// cloning is the creation of a clone that is under way. The source job must commit a pin before the
// clone's manifest is committed.
type cloning struct {
	of   snap
	pin  string
	body *pb.Manifest
}

// clone starts to clone the job from a pin.
func (p *person) clone() {
	j := p.j
	if p.twin != nil {
		return
	}
	for _, pin := range j.current.Pins {
		c := j.leader()
		if c == nil || !pin.Written || pin.Kind == pb.PinKind_CLONE {
			continue
		}
		copied, err := newStore(j).ReadCopy(context.Background(), pin)
		if err != nil {
			return
		}
		body, err := checkpoint.Cloned(copied, "twin", j.name(), j.now)
		if err != nil {
			j.fail("clone: %v", err)
			return
		}
		p.cloning = &cloning{j.snaps[pin.Id], j.name(), body}
		if j.rules[NoClonePin] {
			return
		}
		if c.over() || c.m.PinClone(pin.Id, p.cloning.pin, "twin", c.now()) != nil {
			p.cloning = nil // the coordinator is about to end, or the pin was removed
			return
		}
		c.act()
		return
	}
}

// cloned commits the clone's manifest once its pin is committed. While the pin is missing it gives up
// at random, because the coordinator that was asked may have died.
func (p *person) cloned() {
	j, c := p.j, p.cloning
	if checkpoint.PinOf(j.current, c.pin) == nil && !j.rules[NoClonePin] {
		if j.oneIn(4) {
			p.cloning = nil
		}
		return
	}
	if p.twin == nil {
		p.twin = j.newJob("twin", 2)
		p.twin.origin, p.twin.run = &c.of, c.body.Run
		p.twin.gone.rows = maps.Clone(c.of.gone)
	}
	p.cloning = nil
	if _, err := newStore(p.twin).Commit(context.Background(), c.body, objstore.Absent); err != nil {
		j.note("the outcome of the clone's first commit is unknown: %v", err)
		return
	}
	j.stats["clones"]++
}
