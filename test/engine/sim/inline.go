package sim

import (
	"context"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// inline makes a pack of a snapshot an inline object if the coordinator allows that. It reports
// whether it has.
func (g *group) inline(f *pendingSnapshot, x *pack) bool {
	if f.inlineRoom == 0 || (x.object.Size > f.inlineRoom && !g.j.rules[IgnoreAllowance]) {
		return false
	}
	x.object.Inline = x.body
	if !g.j.rules[IgnoreAllowance] {
		f.inlineRoom -= x.object.Size
	}
	g.j.stats["inline objects"]++
	return true
}

// commitWith commits body and the pack, which may be nil, to which it has moved inline objects.
func (c *coordinator) commitWith(body *pb.Manifest, p *checkpoint.Pack) (objstore.Version, error) {
	if p == nil {
		return c.commit(body, c.version)
	}
	c.j.stats["moves of inline objects"]++
	if !body.Ended && !c.j.invocations {
		c.j.stats["moves while the job runs on"]++
	}
	if checkpoint.InlineBytes(body) > 0 {
		c.j.stats["moves that spare a compaction"]++
	}
	c.mutateMove(body, p)
	if !c.j.rules[MoveAfterCommit] {
		if err := c.store.WritePack(context.Background(), body, p); err != nil {
			return "", err
		}
	}
	if c.maySweep() && c.j.oneIn(3) { // the Driver sweeps in the background
		c.sweep()
	}
	v, err := c.commit(body, c.version)
	if err == nil && c.j.rules[MoveAfterCommit] {
		err = c.store.WritePack(context.Background(), body, p)
	}
	return v, err
}

// mutateMove applies the mutations of a move to the manifest that names the new pack.
func (c *coordinator) mutateMove(body *pb.Manifest, p *checkpoint.Pack) {
	index := slices.IndexFunc(body.Objects, func(o *pb.Object) bool { return o.Key == p.Key })
	if index < 0 {
		c.j.fail("the manifest does not name %s, to which it has moved its inline objects", p.Key)
		return
	}
	for _, pin := range body.Pins {
		if at := slices.Index(pin.Objects, uint32(index)); at >= 0 {
			c.j.stats["pins of a commit with a move"]++
			if c.j.rules[MoveAfterPin] {
				pin.Objects = slices.Delete(pin.Objects, at, at+1)
			}
		}
	}
	if c.j.rules[MoveBelowFloor] {
		p.Key = c.j.paths.Pack(body.Term, 0, c.j.name())
		body.Objects[index].Key = p.Key
	}
}

// inlineObjects checks that the inline objects are within their bound, and only in the manifest.
func (a auditor) inlineObjects(old *pb.Manifest) {
	bytes := checkpoint.InlineBytes(a.manifest)
	switch {
	case bytes > a.j.inline.Manifest:
		a.j.fail("the manifest has %d inline bytes, and may have %d", bytes, a.j.inline.Manifest)
	case bytes > 0 && a.manifest.FinishedUs != 0:
		a.j.fail("the job has finished with %d inline bytes", bytes)
	case bytes > 0 && (old == nil || a.j.restoring[a.manifest.Nonce] != ""):
		a.j.stats["inline objects restored or cloned"]++
	case bytes > 0 && old.Term != a.manifest.Term:
		a.j.stats["inline objects taken over"]++
	}
}
