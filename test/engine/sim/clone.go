package sim

import (
	"context"
	"maps"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// cloning is a clone operation in progress. The source job's pin must be committed before the
// clone's manifest.
type cloning struct {
	of   pinState
	pin  string
	body *pb.Manifest
}

// clone starts to clone the job from a pin.
func (p *user) clone() {
	j := p.j
	if p.cloneJob != nil {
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
		p.cloning = &cloning{j.pinStates[pin.Id], j.name(), body}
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

// finishClone commits the clone's manifest once its pin is committed. Until then it may give up at
// random, because the coordinator may have crashed.
func (p *user) finishClone() {
	j, c := p.j, p.cloning
	if checkpoint.PinOf(j.current, c.pin) == nil && !j.rules[NoClonePin] {
		if j.oneIn(4) {
			p.cloning = nil
		}
		return
	}
	if p.cloneJob == nil {
		p.cloneJob = j.newJob("twin", 2)
		p.cloneJob.origin, p.cloneJob.run = &c.of, c.body.Run
		p.cloneJob.gone.rows = maps.Clone(c.of.gone)
	}
	p.cloning = nil
	if _, err := newStore(p.cloneJob).Commit(context.Background(), c.body, objstore.Absent); err != nil {
		j.tracef("the outcome of the clone's first commit is unknown: %v", err)
		return
	}
	j.stats["clones"]++
}
